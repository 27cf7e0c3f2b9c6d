import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "#lib/testing/fast-check.test-support.ts";
import { DataMigrations } from "./data-migrations.ts";
import type { DataMigration } from "./data-migrations.ts";

type Stage = "start" | "runtime";
type Form = "old" | "both" | "new";

/** Each migration converts its own records. The old release reads "old" and "both", and today's code "both" and "new". */
class Disk {
  finished = 0;
  readonly records: Form[][];
  /** The power fails in place of the write that finds this at 0. */
  writesLeft = Infinity;
  writes = 0;
  runs = 0;

  constructor(migrations: number) {
    this.records = Array.from({ length: migrations }, () => ["old", "old"]);
  }

  write(change: () => void): void {
    if (this.writesLeft-- <= 0) throw new Error("power cut");
    this.writes++;
    change();
  }
}

function open(disk: Disk, stages: readonly (Stage | "final")[]): DataMigrations<Disk, Stage> {
  const list = stages.map((stage, index): DataMigration<Disk, Stage> => ({
    name: `convert table ${index}`,
    stage,
    async run({ records }) {
      disk.runs++;
      const table = records[index]!;
      if (stage === "final") assert.equal(disk.finished, index, "the earlier migrations are finished");
      for (const [at, form] of table.entries())
        if (form === "old") disk.write(() => (table[at] = stage === "final" ? "new" : "both"));
    },
  }));
  return new DataMigrations(list, {
    subject: "the disk",
    finished: disk.finished,
    record: async (finished) => disk.write(() => (disk.finished = finished)),
    context: () => disk,
    logger: { info: () => undefined },
  });
}

/** Starts a node, which loses power after `writes` writes. Returns whether it got to the end. */
async function boot(
  disk: Disk,
  stages: readonly (Stage | "final")[],
  { writes = Infinity, isFinal = true, whileRunning = (): void => undefined },
): Promise<boolean> {
  disk.writesLeft = writes;
  const migrations = open(disk, stages);
  try {
    await migrations.run("start");
    await migrations.run("runtime");
    for (const [index, stage] of stages.entries())
      if (stage !== "final") assert.ok(!disk.records[index]!.includes("old"), "components read no old form");
    whileRunning();
    if (isFinal) await migrations.finish();
    return true;
  } catch (error) {
    assert.match(String(error), /power cut$/);
    return false;
  }
}

const anyStages = fc.array(fc.constantFrom("start", "runtime", "final"), { maxLength: 5 });

function writeOldForms(disk: Disk): void {
  for (const table of disk.records) table.push("old");
}

test("all data is converted after trials, rollbacks and a power cut at any step", async () => {
  const trials = fc.array(fc.nat(12), { maxLength: 3 });
  await fc.assert(
    fc.asyncProperty(anyStages, trials, async (stages, trialWrites) => {
      for (let writes = 0, isComplete = false; !isComplete; writes++) {
        const disk = new Disk(stages.length);
        for (const each of trialWrites) {
          await boot(disk, stages, { writes: each, isFinal: false });
          assert.ok(!disk.records.flat().includes("new"), "the old release reads everything");
          writeOldForms(disk);
        }
        // A peer on the old release writes until the upgrade is final.
        isComplete = await boot(disk, stages, { writes, whileRunning: () => writeOldForms(disk) });
        assert.ok(await boot(disk, stages, {}));
        assert.equal(disk.finished, stages.length);
        assert.ok(!disk.records.flat().includes("old"));
      }
    }),
  );
});

test("a start after the last migration runs and writes nothing", async () => {
  const stages = ["start", "final", "runtime"] as const;
  const disk = new Disk(stages.length);
  assert.ok(!open(disk, stages).isFinished);
  await boot(disk, stages, {});
  const { runs, writes } = disk;
  assert.ok(open(disk, stages).isFinished);
  await boot(disk, stages, {});
  assert.deepEqual([disk.runs, disk.writes], [runs, writes]);
});

test("a node without a stage finishes without that stage's migrations", async () => {
  const disk = new Disk(2);
  const migrations = open(disk, ["runtime", "start"]);
  await migrations.run("start");
  await migrations.finish();
  assert.deepEqual([disk.finished, disk.records.flat()], [2, ["old", "old", "both", "both"]]);
});

test("a failure names the migration", async () => {
  const disk = Object.assign(new Disk(1), { writesLeft: 0 });
  await assert.rejects(open(disk, ["start"]).run("start"), {
    message: "failed to convert table 0: power cut",
  });
});

test("data that a newer release has migrated is refused", () => {
  const disk = Object.assign(new Disk(1), { finished: 2 });
  assert.throws(
    () => open(disk, ["start"]),
    /a newer release of Trivet has migrated the disk.*restore a backup/,
  );
});
