import assert from "node:assert/strict";
import { test } from "node:test";
import type { RevisionTime } from "#datastore/store/revision-times.ts";
import { PeriodicCompactor } from "./periodic-compactor.ts";

/** Writes one revision per second, with a new leader process every 20 s. Returns how many seconds of history remain. */
function retainedAfter(seconds: number, wallClockMs: (second: number) => number): number {
  const samples: RevisionTime[] = [];
  const store = {
    revision: 0,
    compactRevision: 0,
    historyBytes: 0,
    revisionTimes: () => samples.filter(({ revision }) => revision >= store.compactRevision),
  };
  while (store.revision < seconds) {
    let uptimeMs = 0;
    const ports = { clock: { monotonicMs: () => uptimeMs } };
    const compact = (revision: number) => Promise.resolve((store.compactRevision = revision));
    const leader = new PeriodicCompactor({ store, ports, compact } as never, 300_000);
    for (; uptimeMs < 20_000; uptimeMs += 1000) {
      samples.push({ revision: ++store.revision, timeMs: wallClockMs(store.revision) });
      leader.tick(Infinity);
    }
  }
  return store.revision - store.compactRevision;
}

test("history is compacted even if no leader lasts as long as the retention period", () => {
  const retained = retainedAfter(1000, (second) => second * 1000);
  assert.ok(retained >= 300 && retained <= 330, `${retained} s`);
});

test("a jump of the wall clock does not expire recent history", () => {
  assert.equal(
    retainedAfter(200, (second) => second * 1000 + (second > 100 ? 86_400_000 : 0)),
    200,
  );
});
