import assert from "node:assert/strict";
import { existsSync, mkdtempDisposableSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { runAbort, runPhases } from "./state-machine.ts";
import { migrationPaths, phases, readState, saveState } from "./state.ts";
import type { Phase } from "./state.ts";

const working = phases.filter((phase) => phase !== "done");
const interruption = new Error("interrupted");

/** A data directory with a migration. Each run starts from the saved state, and returns the steps that it began. */
function migrationIn(phase: Phase) {
  const directory = mkdtempDisposableSync(join(tmpdir(), "trivet-phases-"));
  const dataDir = directory.path;
  const source = { kubeconfig: "old", sourceId: "old", distribution: "k3s", isSameMachine: false } as const;
  saveState({
    dataDir,
    state: { id: "1", phase, ...source, options: {}, volumes: [], images: [], serving: [] },
  });
  const load = () => ({ dataDir, state: readState(dataDir)! });

  async function record(
    failing: string | undefined,
    run: (step: (name: string) => () => Promise<void>) => Promise<unknown>,
  ): Promise<string[]> {
    const begun: string[] = [];
    await run((name) => async () => {
      begun.push(name);
      if (name === failing) throw interruption;
    }).catch((error: unknown) => assert.equal(error, interruption));
    return begun;
  }

  return {
    dataDir,
    migrate: (failing?: string) =>
      record(failing, (step) =>
        runPhases(
          load(),
          Object.fromEntries(working.map((name) => [name, step(name)])) as Record<Phase, () => Promise<void>>,
        ),
      ),
    abort: (failing?: string, isReachable = true) =>
      record(failing, (step) =>
        runAbort(load(), {
          confirm: step("confirm"),
          stopTarget: () => step("stopTarget")().then(() => isReachable),
          resumeSource: step("resumeSource"),
          cleanUp: step("cleanUp"),
        }),
      ),
    [Symbol.dispose]: () => directory.remove(),
  };
}

test("a later run repeats the interrupted phase, and no earlier one", async () => {
  for (const [index, phase] of working.entries()) {
    using migration = migrationIn("copy");
    assert.deepEqual(await migration.migrate(phase), working.slice(0, index + 1));
    assert.deepEqual(await migration.migrate(), working.slice(index));
    assert.deepEqual(await migration.migrate(), []);
  }
});

test("an abort asks only if Trivet may have newer data, and resumes only a source that was stopped", async () => {
  for (const [phase, expected] of [
    ["copy", "stopTarget cleanUp"],
    ["stop", "stopTarget resumeSource cleanUp"],
    ["start", "stopTarget resumeSource cleanUp"],
    ["write", "confirm stopTarget resumeSource cleanUp"],
    ["compare", "confirm stopTarget resumeSource cleanUp"],
    ["done", "confirm stopTarget resumeSource cleanUp"],
  ] as const) {
    using migration = migrationIn(phase);
    assert.equal((await migration.abort()).join(" "), expected, phase);
  }
});

test("a declined abort changes nothing", async () => {
  using migration = migrationIn("write");
  const [before, { snapshot }] = [readState(migration.dataDir), migrationPaths(migration.dataDir)];
  writeFileSync(snapshot, "");
  assert.deepEqual(await migration.abort("confirm"), ["confirm"]);
  assert.deepEqual(readState(migration.dataDir), before);
  assert.ok(existsSync(snapshot));
});

test("an interrupted abort resumes the source only after Trivet's pods have stopped", async () => {
  using migration = migrationIn("done");
  assert.deepEqual(await migration.abort("stopTarget"), ["confirm", "stopTarget"]);
  assert.deepEqual(await migration.abort("resumeSource"), ["stopTarget", "resumeSource"]);
  assert.deepEqual(await migration.abort(), ["resumeSource", "cleanUp"]);
});

test("an abort without Trivet resumes the source, and a later one removes the objects", async () => {
  using migration = migrationIn("done");
  assert.deepEqual(await migration.abort(undefined, false), ["confirm", "stopTarget", "resumeSource"]);
  assert.deepEqual(await migration.abort(), ["stopTarget", "resumeSource", "cleanUp"]);
});
