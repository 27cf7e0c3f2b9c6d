import assert from "node:assert/strict";
import { mkdirSync, utimesSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import type { TestContext } from "node:test";
import { createAuthorities } from "#cluster/pki/authorities.ts";
import { initialPosition } from "#cluster/pki/phases.ts";
import type { Phase } from "#cluster/pki/phases.ts";
import { settledState, trustOf } from "#cluster/pki/trust.ts";
import { silentLogger } from "#lib/testing/silent-logger.test-support.ts";
import { temporaryDirectory } from "#lib/testing/temporary-directory.test-support.ts";
import { DailyBackups } from "./daily.ts";
import { listBackups, openStorage } from "./destination.ts";
import { localDestination } from "./policy.ts";
import { formatBackupStatus } from "./status-lines.ts";
import type { BackupJob } from "./take.ts";
import { storeBackup } from "./take.ts";

const keys = await createAuthorities();
const ignore = (): void => undefined;
const timeOf = (dayAndHour: string): number => Date.parse(`2030-01-${dayAndHour}:00:00Z`);

test("a laptop gets one backup on each day of use, and keeps three however long it was off", async (t) => {
  const { start, checkAt, stored, node } = setUp(t);
  for (const time of ["01T16", "02T09", "02T16", "03T08", "20T12"]) await checkAt(start(), time);
  assert.equal(node.jobs.length, 4);
  assert.deepEqual(await stored(), ["02T09", "03T08", "20T12"]);
});

test("a backup that a wrong clock dated in the future does not suppress later ones", async (t) => {
  const { start, checkAt, stored } = setUp(t);
  await checkAt(start(), "30T00", "01T09", "01T10");
  assert.deepEqual(await stored(), ["01T09", "30T00"]);
});

test("a node backs up the new keys when it finishes a rotation, even if its clock is behind", async (t) => {
  const { start, checkAt, stored, rotate, node } = setUp(t);
  const daily = start();
  await checkAt(daily, "01T09");
  rotate("30T00");
  node.nowMs = timeOf("01T10");
  await daily.check({ onlyAfterRotation: true });
  await checkAt(daily, "01T11");
  assert.deepEqual(await stored(), ["01T09", "01T10"]);
});

test("a backup from the middle of a rotation is followed by another, also after a restart", async (t) => {
  const { start, checkAt, stored, rotate } = setUp(t);
  rotate("01T08", "sign");
  await checkAt(start(), "01T09", "01T10");
  rotate("01T11");
  await checkAt(start(), "01T12", "01T13");
  assert.deepEqual(await stored(), ["01T09", "01T12"]);
});

test("rotations cost no daily backup, and their own backups expire too", async (t) => {
  const { start, checkAt, stored, rotate, node } = setUp(t);
  const daily = start();
  await checkAt(daily, "01T09", "02T09", "03T09");
  for (const time of ["03T10", "03T11", "04T08"]) {
    rotate(time);
    node.nowMs = timeOf(time);
    await daily.check({ onlyAfterRotation: true });
  }
  assert.deepEqual(await stored(), ["01T09", "02T09", "03T09", "03T10", "03T11", "04T08"]);
  await checkAt(daily, "04T09");
  assert.deepEqual(await stored(), ["02T09", "03T09", "03T10", "03T11", "04T08", "04T09"]);
  await checkAt(daily, "05T09", "06T09");
  assert.deepEqual(await stored(), ["04T09", "05T09", "06T09"]);
});

test("moving the node key off the disk replaces the backups that contain the data keys", async (t) => {
  const { start, checkAt, stored, rotate, node } = setUp(t);
  rotate("01T10");
  await checkAt(start(), "01T09", "01T11", "02T09");
  await checkAt(start({ hasExternalKey: true }), "02T10");
  assert.deepEqual(await stored(), ["02T10"]);
  assert.equal(node.jobs.at(-1)?.omitsDataKeys, true);
});

test("failures keep the earlier backups, are retried less and less often, and appear in the status", async (t) => {
  const { start, checkAt, stored, statusOf, node } = setUp(t);
  const daily = start();
  assert.match(statusOf(daily), /no recent backup; the node takes one within ten minutes/);
  await checkAt(daily, "01T09");
  node.isFull = true;
  await checkAt(daily, "02T09", "04T09");
  assert.deepEqual(await stored(), ["01T09"]);
  assert.match(statusOf(daily), /^note: the daily backup failed: full\nnote: there is no recent backup$/m);
  assert.match(daily.metrics(), /^trivet_backup_daily_failing 1$/m);
  assert.ok(daily.metrics().includes(`success_timestamp_seconds ${timeOf("01T09") / 1000}\n`));
  node.isFull = false;
  await checkAt(daily, "04T10");
  assert.match(daily.metrics(), /^trivet_backup_daily_failing 0$/m);
  assert.deepEqual(node.delaysMinutes, [10, 10, 20, 40, 10]);
  assert.match(statusOf(daily), /^last backup: 0s ago, .*\nnote: no automatic backup leaves the machine/m);
});

test("nothing is taken while daily backups are off, not even for a rotation", async (t) => {
  const { start, statusOf, rotate, node } = setUp(t);
  const daily = start({ isEnabled: () => false });
  rotate("01T00");
  await daily.check({ onlyAfterRotation: true });
  assert.deepEqual(node.jobs, []);
  assert.equal(daily.metrics(), "");
  assert.match(statusOf(daily), /^note: no recent backup is known, and none is scheduled/);
});

function setUp(t: TestContext) {
  const dataDir = temporaryDirectory(t);
  const storage = openStorage(localDestination, dataDir);
  const node = {
    position: initialPosition,
    nowMs: 0,
    isFull: false,
    jobs: [] as BackupJob[],
    delaysMinutes: [] as number[],
  };
  const start = (overrides = {}): DailyBackups =>
    new DailyBackups({
      dataDir,
      hasExternalKey: false,
      clock: {
        nowMs: () => node.nowMs,
        monotonicMs: () => 0,
        setTimer(delayMs) {
          node.delaysMinutes.push(delayMs / 60_000);
          return { cancel: ignore };
        },
      },
      logger: silentLogger,
      isEnabled: () => true,
      clusterId: async () => "1111111111111111",
      trust: () => ({ ...trustOf(settledState(keys)), position: node.position }),
      run: (job) =>
        storeBackup(storage, job, async () => {
          node.jobs.push(job);
          if (node.isFull) throw new Error("full");
          return { sizeBytes: 0 };
        }),
      ...overrides,
    });
  const checkAt = async (daily: DailyBackups, ...times: string[]): Promise<void> => {
    for (const time of times) {
      node.nowMs = timeOf(time);
      await daily.check();
    }
  };
  const rotate = (time: string, phase: Phase = "done"): void => {
    const generation = node.position.generation + (node.position.phase === "done" ? 1 : 0);
    node.position = { generation, phase, isImmediate: true };
    mkdirSync(join(dataDir, "pki"), { recursive: true });
    writeFileSync(join(dataDir, "pki/keys.json"), "");
    utimesSync(join(dataDir, "pki/keys.json"), 0, new Date(timeOf(time)));
  };
  const stored = async () =>
    (await listBackups(storage)).map(({ timeMs }) => new Date(timeMs).toISOString().slice(8, 13));
  const statusOf = (daily: DailyBackups) =>
    formatBackupStatus({ dailyBackups: daily.status() }, node.nowMs).join("\n");
  return { start, checkAt, rotate, stored, statusOf, node };
}
