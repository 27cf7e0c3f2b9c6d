/** Tests that a snapshot always ends its own freeze of the volume's file system, and never another. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { mkdtempSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { describe, test } from "node:test";
import type { TestContext } from "node:test";
import { systemClock } from "#lib/async/system-clock.ts";
import { findExecutable } from "#lib/host/paths.ts";
import { startProcess } from "#lib/host/subprocess.ts";
import { needs } from "#lib/testing/needs.test-support.ts";
import { silentLogger } from "#lib/testing/silent-logger.test-support.ts";
import { storeOf, thawVolumes } from "#storage/local/node/removal.ts";
import { VolumeStore } from "#storage/local/node/store.ts";
import { hostTools } from "#storage/local/node/tools.ts";
import type { Tools } from "#storage/local/node/tools.ts";
import { mebibyte } from "#storage/local/plan/placement.ts";
import { must, run, skipUnlessRoot, waitFor } from "../harness/harness.ts";
import { removeWithMounts, waitForLoopDevices } from "./loop-mounts.ts";

const skip = skipUnlessRoot || (!findExecutable("mkfs.ext4") && needs.debianPackages);

/** Opens the volume "source". `copy` replaces the command that copies it. */
async function setUp(t: TestContext, copy: Tools["run"] = hostTools.run) {
  const dataDir = mkdtempSync("/var/lib/volume-freezing-");
  const cleanup = new AsyncDisposableStack();
  t.after(() => cleanup.disposeAsync());
  cleanup.defer(() => removeWithMounts(dataDir));
  const store = new VolumeStore({
    directory: join(dataDir, "storage"),
    clock: systemClock,
    logger: silentLogger,
    tools: {
      ...hostTools,
      run: (argv, options) => (argv.includes("cp") ? copy : hostTools.run)(argv, options),
    },
  });
  await store.start();
  const placement = { enforcement: "image", fsType: "ext4", overcommit: 2 } as const;
  const volume = { owner: "a/b", placement, sizeBytes: 16 * mebibyte, isBlock: false };
  await store.create({ ...volume, id: "source" });
  const path = await store.open("source", false, []);
  async function isThawed(): Promise<boolean> {
    // Freezing fails if the file system is already frozen.
    if ((await run("fsfreeze", ["--freeze", path])).code !== 0) return false;
    await must("fsfreeze", ["--unfreeze", path]);
    return true;
  }
  return { dataDir, cleanup, store, volume, path, isThawed };
}

/** Starts a snapshot whose copy never ends. As if its process had died, the store learns nothing until `fail` is called. */
async function freeze(t: TestContext, { isFrozenByUser = false } = {}) {
  const [requested, result] = [Promise.withResolvers<string[]>(), Promise.withResolvers<string>()];
  const { dataDir, cleanup, store, path, isThawed } = await setUp(t, (argv, options) => {
    requested.resolve([options!.lock!, ...argv.slice(0, argv.indexOf("cp"))]);
    return result.promise;
  });
  if (isFrozenByUser) await must("fsfreeze", ["--freeze", path]);
  const snapshot = store.snapshot({ id: "snapshot", owner: "a/b", source: "source" });
  const argv = ["--no-fork", ...(await requested.promise), "sh", "-c", "echo $$; exec sleep 300"];
  const shell = await startProcess("flock", argv, { detached: true });
  const exited = once(shell, "exit");
  /** A negative id selects the shell together with the copy. */
  async function kill(signal: NodeJS.Signals, pid = -shell.pid!): Promise<void> {
    if ((shell.exitCode ?? shell.signalCode) === null) process.kill(pid, signal);
    await exited;
  }
  cleanup.defer(() => kill("SIGKILL"));
  const copyPid = Number(String(await once(shell.stdout, "data")));
  shell.stderr.destroy();
  assert.ok(!(await isThawed()));
  return { dataDir, snapshot, copyPid, kill, isThawed, fail: result.reject };
}

describe("a frozen volume is thawed", { skip }, () => {
  test("if the node and then the copy are killed", async (t) => {
    const { kill, copyPid, isThawed } = await freeze(t);
    await kill("SIGKILL", copyPid);
    assert.ok(await isThawed());
  });

  for (const signal of ["SIGTERM", "SIGHUP"] as const)
    test(`if all processes receive ${signal}`, async (t) => {
      const { kill, isThawed } = await freeze(t);
      await kill(signal);
      assert.ok(await isThawed());
    });

  test("by the node, if only the copy's processes are killed", async (t) => {
    const { kill, fail, snapshot, isThawed } = await freeze(t);
    await kill("SIGKILL");
    fail(new Error("killed"));
    await assert.rejects(snapshot, /killed/);
    assert.ok(await isThawed());
  });

  test("before pods are stopped, if all processes were killed", async (t) => {
    const { dataDir, kill, isThawed } = await freeze(t);
    await kill("SIGKILL");
    await thawVolumes(dataDir);
    assert.ok(await isThawed());
  });

  test("before it is unmounted, if all processes were killed", async (t) => {
    const { dataDir, kill } = await freeze(t);
    await kill("SIGKILL");
    await storeOf(dataDir).closeAll(() => true);
    await waitForLoopDevices(dataDir);
  });

  test("at the next start, without waiting for the abandoned copy", async (t) => {
    const { dataDir, kill, isThawed } = await freeze(t);
    const restarted = storeOf(dataDir);
    await restarted.start();
    await waitFor("the thaw", isThawed);
    await kill("SIGKILL");
    for (const id of ["source", "snapshot"]) await restarted.close(id);
    assert.equal(await restarted.inspect("snapshot"), null);
  });
});

describe("another process's freeze", { skip }, () => {
  test("is used for a copy, and outlasts it", async (t) => {
    const { store, volume, path, isThawed } = await setUp(t);
    writeFileSync(join(path, "file"), "content");
    await must("fsfreeze", ["--freeze", path]);
    await store.create({ ...volume, id: "clone", source: "source" });
    assert.ok(!(await isThawed()));
    assert.equal(readFileSync(join(await store.open("clone", false, []), "file"), "utf8"), "content");
  });

  test("outlasts the cleanup after a crash", async (t) => {
    const { dataDir, kill, fail, snapshot, isThawed } = await freeze(t, { isFrozenByUser: true });
    await kill("SIGKILL");
    await thawVolumes(dataDir);
    fail(new Error("killed"));
    await assert.rejects(snapshot, /killed/);
    assert.ok(!(await isThawed()));
  });
});

test("a snapshot fails if another process thaws the volume during the copy", { skip }, async (t) => {
  const write = 'fsfreeze --unfreeze "$0"; date >"$0/file"; sync --file-system "$0"';
  const { store, path, isThawed } = await setUp(t, (argv, options): Promise<string> =>
    hostTools.run([...argv.slice(0, argv.indexOf("cp")), "sh", "-ec", write, path], options),
  );
  await assert.rejects(
    store.snapshot({ id: "snapshot", owner: "a/b", source: "source" }),
    /another process thawed/,
  );
  assert.ok(await isThawed());
});
