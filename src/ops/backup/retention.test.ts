import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "#lib/testing/fast-check.test-support.ts";
import type { BackupName } from "./names.ts";
import { nameBackup, rotatedLabel } from "./names.ts";
import { findExpiredBackups, parseRetention } from "./retention.ts";

test("a rule that is applied after each backup keeps the newest of each period", () => {
  const rule = parseRetention("2, daily=3,weekly=3,monthly=3,yearly=2");
  let kept: BackupName[] = [];
  for (let timeMs = Date.UTC(2025, 11, 1); timeMs <= Date.UTC(2026, 2, 19, 12); timeMs += 12 * 3_600_000) {
    const latest = nameBackup("scheduled", timeMs, "11111111");
    const removed = findExpiredBackups(kept, latest, rule);
    kept = [...kept.filter((each) => !removed.includes(each)), latest];
  }
  assert.equal(
    kept.map(({ name }) => name.slice(14, 21)).join(" "),
    "1231T12 0131T12 0228T12 0308T12 0315T12 0317T12 0318T12 0319T00 0319T12",
  );
});

test("backups of other clusters, with other labels or with future dates are neither removed nor counted", () => {
  const own = [1000, 2000, 5000, 9000].map((timeMs) => nameBackup("scheduled", timeMs, "11111111"));
  const all = [...own, nameBackup("scheduled", 3000, "22222222"), nameBackup("manual", 0, "11111111")];
  assert.deepEqual(findExpiredBackups(all, own[2]!, { last: 2 }), [own[0]]);
});

test("any number of rotations removes no backup that would otherwise be kept", async () => {
  const count = fc.nat(3);
  const rules = fc.record({
    last: fc.integer({ min: 1, max: 3 }),
    hourly: count,
    daily: count,
    weekly: count,
  });
  const steps = fc.array(
    fc.record({ minutes: fc.integer({ min: 1, max: 3000 }), isRotation: fc.boolean() }),
    {
      size: "medium",
      maxLength: 40,
    },
  );
  await fc.assert(
    fc.property(rules, steps, fc.nat(), (rule, history, pick) => {
      const keptAfter = (backups: BackupName[]) =>
        backups.reduce<BackupName[]>((kept, latest) => {
          const removed = latest.label === "scheduled" ? findExpiredBackups(kept, latest, rule) : [];
          return [...kept.filter((each) => !removed.includes(each)), latest];
        }, []);
      let timeMs = 0;
      const all = history.map(({ minutes, isRotation }) =>
        nameBackup(isRotation ? rotatedLabel("scheduled") : "scheduled", (timeMs += minutes * 60_000), "1"),
      );
      const rotations = all.filter(({ label }) => label !== "scheduled");
      const omitted = rotations[pick % rotations.length];
      assert.deepEqual(
        keptAfter(all).filter((each) => each !== omitted),
        keptAfter(all.filter((each) => each !== omitted)),
      );
      const later = [1, 2, 3].map((weeks) => nameBackup("scheduled", timeMs + weeks * 7 * 86_400_000, "1"));
      assert.ok(keptAfter([...all, ...later]).every((each) => later.includes(each)));
    }),
  );
});

test("rejects rules that are malformed or keep nothing", () => {
  for (const text of ["", "0", "daily=0", "-1", "1.5", "7d", "dayly=7", "daily=1,daily=2", "constructor=1"])
    assert.throws(() => parseRetention(text), RangeError, text);
});
