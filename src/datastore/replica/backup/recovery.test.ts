/** Tests backup, restore and quorum recovery with real replicas on loopback. */

import assert from "node:assert/strict";
import { existsSync, readdirSync, readFileSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import type { Backend } from "#lib/backend/backend.ts";
import { WatchRecorder } from "#lib/backend/backend-conformance.test-support.ts";
import { putTransaction } from "#lib/backend/put.test-support.ts";
import { StatusError } from "#lib/base/errors.ts";
import { until } from "#lib/testing/until.test-support.ts";
import { writeBackup } from "./backup-file.ts";
import { TestCluster, testLogger } from "../cluster.test-support.ts";
import { restoreReplica } from "./restore.ts";
import { recoverIfRequested, requestRecovery, surveyDirectory } from "./recover.ts";
import type { ReplicaHandle, ReplicaSurvey } from "../types.ts";

async function put(backend: Backend, key: string, value = "x"): Promise<number> {
  const { revision } = await backend.transact(putTransaction(key, Buffer.from(value)));
  return revision;
}

async function keys(backend: Backend): Promise<string[]> {
  return (await backend.range({ key: "/", end: "0" })).kvs.map(({ key }) => key);
}

/** Returns the keys, or the error message while the node is still switching clusters and rejects reads. */
async function keysOrError(backend: Backend): Promise<string> {
  try {
    return (await keys(backend)).join();
  } catch (error) {
    if (error instanceof StatusError) return error.message;
    throw error;
  }
}

async function backupOf(handle: ReplicaHandle, unconfirmed = false): Promise<Buffer> {
  const { info, chunks } = await handle.backup(unconfirmed);
  const header = { ...info, trivet: "test", node: "test", timeMs: Date.now(), settings: {} };
  const pieces: Uint8Array[] = [];
  for await (const piece of writeBackup(header, { secret: 1 }, chunks)) pieces.push(piece);
  return Buffer.concat(pieces);
}

async function* streamOf<T>(item: T): AsyncGenerator<T> {
  yield item;
}

const member = { name: "node0", address: "127.0.0.1:1", apiAddress: "", failureDomain: "", witness: false };
const restoreOptions = { member, takeOver: false, nowMs: 0 };

/** Picks the survivor with the most up-to-date log, like `trivet recover`. */
async function pickSurvivor(cluster: TestCluster, alive: number[]): Promise<{ at: number; term: number }> {
  const surveys: [number, ReplicaSurvey][] = [];
  for (const at of alive) surveys.push([at, await cluster.handle(at).survey()]);
  const [first] = surveys.toSorted(([, a], [, b]) => b.lastTerm - a.lastTerm || b.lastIndex - a.lastIndex);
  assert.ok(first !== undefined);
  return { at: first[0], term: Math.max(...surveys.map(([, { term }]) => term)) + 1 };
}

async function recover(cluster: TestCluster, alive: number[], lost: number[]): Promise<number> {
  const { at, term } = await pickSurvivor(cluster, alive);
  await cluster.handle(at).recover({ term, lost: lost.map((each) => `node${each}`) });
  await until(async () => (await cluster.handle(at).status()).ready, "the survivor to lead");
  return at;
}

test("a backup from a follower is consistent during writes and while another node is down", async () => {
  const cluster = await TestCluster.start(3);
  try {
    const leader = await cluster.leader();
    const other = (leader + 1) % 3;
    const down = (leader + 2) % 3;
    await cluster.handle(down).stop();
    for (let at = 0; at < 50; at++) await put(cluster.handle(leader).backend, `/k${at}`, "x".repeat(20_000));
    let writing = true;
    const writer = (async () => {
      // Both keys are written in one transaction: they are equal at every revision.
      for (let at = 0; writing; at++) {
        const value = Buffer.from(String(at));
        await cluster.handle(leader).backend.transact({
          compare: [],
          success: [
            { type: "put", key: "/one", value },
            { type: "put", key: "/two", value },
          ],
          failure: [],
        });
      }
    })();
    await until(async () => (await keys(cluster.handle(leader).backend)).includes("/two"), "the first write");
    const acknowledged = await put(cluster.handle(leader).backend, "/acknowledged");
    const bytes = await backupOf(cluster.handle(other));
    writing = false;
    await writer;
    const directory = join(cluster.directory, "restored");
    const restored = await restoreReplica(directory, streamOf(bytes), restoreOptions);
    assert.ok(restored.content >= acknowledged, "the backup contains all acknowledged writes");
    assert.deepEqual(restored.secrets, { secret: 1 });
    const single = await cluster.open(directory, "node0");
    try {
      await until(async () => (await single.status()).ready, "the restored replica to lead");
      assert.notEqual(single.clusterId, cluster.handle(leader).clusterId);
      const { kvs } = await single.backend.range({ key: "/one", end: "/twp" });
      assert.equal(String(kvs[0]?.value), String(kvs[1]?.value));
      assert.equal((await keys(single.backend)).length, 53);
      await assert.rejects(
        single.backend.range({ key: "/one", revision: restored.content }),
        (error: unknown) => error instanceof StatusError && error.reason === "Expired",
      );
      const watch = new WatchRecorder(single.backend, "/one", restored.content + 1);
      await until(async () => watch.ended, "the end of a watch from before the restore");
      assert.match(String(watch.error?.message), /compacted/);
      assert.ok((await put(single.backend, "/new")) > restored.revision);
    } finally {
      await single.stop();
    }
  } finally {
    await cluster.close();
  }
});

test("a spare proxies a backup from a member that has the data", async () => {
  const cluster = await TestCluster.start(3, { targets: { voters: 3, standbys: 0 } });
  try {
    const spare = await cluster.join();
    await put(cluster.handle(0).backend, "/here", "x".repeat(600_000));
    await until(
      async () => (await spare.status()).members.find(({ id }) => id === spare.memberId)?.role === "spare",
      "a spare",
    );
    const directory = join(cluster.directory, "from-spare");
    const restored = await restoreReplica(directory, streamOf(await backupOf(spare)), restoreOptions);
    assert.equal(restored.header.members.length, 4);
  } finally {
    await cluster.close();
  }
});

test("a truncated or corrupt backup restores nothing", async () => {
  const cluster = await TestCluster.start(1);
  try {
    await put(cluster.handle(0).backend, "/k", "x".repeat(300_000));
    const bytes = await backupOf(cluster.handle(0));
    const directory = join(cluster.directory, "refused");
    const changed = Buffer.from(bytes);
    changed[100_000] = 1;
    for (const bad of [bytes.subarray(0, 200_000), bytes.subarray(0, -1), changed]) {
      await assert.rejects(restoreReplica(directory, streamOf(bad), restoreOptions), /invalid backup/);
      assert.equal(existsSync(directory), false);
    }
    await assert.rejects(
      restoreReplica(directory, streamOf(bytes), { ...restoreOptions, at: { revision: 1_000_000 } }),
      /is outside the retained history/,
    );
    assert.equal(existsSync(directory), false);
  } finally {
    await cluster.close();
  }
});

test("a restore reuses no revision of an earlier restore, on its machine or an hour later on another", async (t) => {
  const cluster = await TestCluster.start(1);
  t.after(() => cluster.close());
  const bytes = await backupOf(cluster.handle(0));
  const nowMs = Date.UTC(2027, 0);
  const restore = async (name: string, options: object) =>
    (
      await restoreReplica(join(cluster.directory, name), streamOf(bytes), {
        ...restoreOptions,
        nowMs,
        ...options,
      })
    ).revision;
  const first = await restore("first", {});
  const replacedDir = join(cluster.directory, "first");
  for (const [name, options] of Object.entries({
    same: { replacedDir },
    "same, with a wrong clock": { replacedDir, nowMs: 0 },
    other: { nowMs: nowMs + 3_600_000 },
  }))
    assert.equal(await restore(name, options), first + 1_000_000_000, name);
});

test("after two of three nodes are lost, the survivor recovers, and the lost nodes rejoin and vote again", async () => {
  const cluster = await TestCluster.start(3);
  try {
    await put(cluster.handle(0).backend, "/before");
    const survivor = ((await cluster.leader()) + 1) % 3;
    const lost = [0, 1, 2].filter((at) => at !== survivor);
    await assert.rejects(cluster.handle(survivor).recover({ term: 99, lost: [] }), /nothing to recover/);
    const former = cluster.handle(survivor).clusterId;
    const watch = new WatchRecorder(cluster.handle(survivor).backend, "/");
    for (const at of lost) await cluster.handle(at).kill();
    await until(async () => !(await cluster.handle(survivor).status()).ready, "quorum loss");
    await recover(cluster, [survivor], lost);
    await until(async () => watch.ended, "the end of a watch of the old cluster");
    const after = await put(cluster.handle(survivor).backend, "/after");
    assert.ok(after > 1_000_000_000, `revisions were skipped: ${after}`);
    // The lost nodes return together, so they would be a quorum of the old configuration.
    const returned = await Promise.all(lost.map((at) => cluster.restart(at)));
    for (const handle of returned) assert.notEqual(handle.clusterId, former);
    await cluster.until(
      (status) => status.members.filter(({ role }) => role === "voter").length === 3,
      [survivor],
    );
    for (const at of [0, 1, 2]) {
      await until(
        async () => (await keysOrError(cluster.handle(at).backend)).split(",").length === 2,
        `the copy of node${at}`,
      );
    }
    await put(cluster.handle(lost[0] as number).backend, "/together");
    // Their old data is preserved.
    for (const at of lost)
      assert.ok(readdirSync(join(cluster.dataDir(at), `superseded-${former}`)).includes("state.db"));
    const { decisions } = await cluster.handle(survivor).status();
    assert.ok(decisions.some(({ reason, text }) => reason === "Recovered" && /is the only voter/.test(text)));
    // The recovered cluster tolerates a leader failure again.
    const leader = await cluster.leader();
    await cluster.handle(leader).kill();
    await put(cluster.handle((leader + 1) % 3).backend, "/survives");
    await cluster.restart(leader);
  } finally {
    await cluster.close();
  }
});

test("after three of five nodes are lost, the most up-to-date survivor recovers and the other joins it", async () => {
  const cluster = await TestCluster.start(5, { targets: { voters: 5, standbys: 3 } });
  try {
    await cluster.until(({ members }) => members.filter(({ role }) => role === "voter").length === 5);
    const leader = await cluster.leader();
    const [behind = 0, ahead = 0, ...rest] = [0, 1, 2, 3, 4].filter((at) => at !== leader);
    const lost = [leader, ...rest];
    await cluster.handle(behind).kill();
    for (let at = 0; at < 20; at++) await put(cluster.handle(ahead).backend, `/k${at}`);
    for (const at of lost) await cluster.handle(at).kill();
    await cluster.restart(behind);
    await until(async () => !(await cluster.handle(ahead).status()).ready, "quorum loss");
    const chosen = await recover(cluster, [behind, ahead], lost);
    assert.equal(chosen, ahead, "the survivor with the longer log is chosen");
    await until(
      async () => cluster.handle(behind).clusterId === cluster.handle(ahead).clusterId,
      "the other survivor to follow",
    );
    await until(
      async () => (await keysOrError(cluster.handle(behind).backend)).split(",").length === 20,
      "its copy",
    );
    await Promise.all(lost.map((at) => cluster.restart(at)));
    await cluster.until(
      ({ members }) => members.filter(({ role }) => role === "voter").length === 5,
      [ahead],
    );
    await put(cluster.handle(leader).backend, "/all");
  } finally {
    await cluster.close();
  }
});

test("a stopped survivor recovers at its next start, once", async () => {
  const cluster = await TestCluster.start(3);
  try {
    for (let at = 0; at < 10; at++) await put(cluster.handle(1).backend, `/k${at}`);
    for (const at of [0, 1, 2]) await cluster.handle(at).kill();
    const survey = surveyDirectory(cluster.dataDir(1));
    assert.equal(survey?.voters.length, 3);
    assert.equal(survey.lastIndex > 10, true);
    const { clusterId } = requestRecovery(cluster.dataDir(1), {
      term: survey.term + 1,
      timeMs: 0,
      lost: ["node0", "node2"],
    });
    await cluster.restart(1);
    assert.equal(cluster.handle(1).clusterId, clusterId);
    await until(async () => (await cluster.handle(1).status()).ready, "the survivor to lead");
    assert.equal((await keys(cluster.handle(1).backend)).length, 10);
    // The next start does not recover again.
    await cluster.handle(1).kill();
    await cluster.restart(1);
    await put(cluster.handle(1).backend, "/again");
    assert.equal(cluster.handle(1).clusterId, clusterId);
  } finally {
    await cluster.close();
  }
});

test("a recovery resumes after a crash", async () => {
  const cluster = await TestCluster.start(3);
  try {
    for (let at = 0; at < 10; at++) await put(cluster.handle(1).backend, `/k${at}`);
    for (const handle of cluster.handles) await handle.kill();
    const directory = cluster.dataDir(1);
    const file = (name: string) => join(directory, name);
    const identity = readFileSync(file("replica.json"));
    const { term = 0 } = surveyDirectory(directory) ?? {};
    const { clusterId } = requestRecovery(directory, { term: term + 1, timeMs: 0, lost: [] });
    const marker = readFileSync(file("recover.json"));
    recoverIfRequested(directory, testLogger("node1"));
    const once = surveyDirectory(directory);
    assert.equal(existsSync(file("recover.json")), false);
    // Simulate a crash before the identity was written, and then a crash before the old log was moved aside.
    for (const logStays of [false, true]) {
      writeFileSync(file("replica.json"), identity);
      writeFileSync(file("recover.json"), marker);
      if (logStays) {
        rmSync(file("log"), { recursive: true, force: true });
        renameSync(file(`before-recovery-${clusterId}/log`), file("log"));
      }
      recoverIfRequested(directory, testLogger("node1"));
      assert.equal(existsSync(file("recover.json")), false);
      assert.deepEqual(surveyDirectory(directory), once, "nothing is done twice");
    }
    await cluster.restart(1);
    await until(async () => (await cluster.handle(1).status()).ready, "the survivor to lead");
    assert.equal((await keys(cluster.handle(1).backend)).length, 10);
    assert.equal(cluster.handle(1).clusterId, clusterId);
  } finally {
    await cluster.close();
  }
});

test("an old quorum keeps running until it reaches the recovered cluster, and then joins it", async () => {
  const cluster = await TestCluster.start(3);
  try {
    await put(cluster.handle(0).backend, "/before");
    const survivor = ((await cluster.leader()) + 1) % 3;
    const former = cluster.handle(survivor).clusterId;
    const others = [0, 1, 2].filter((at) => at !== survivor);
    for (const at of others) await cluster.handle(at).kill();
    await until(async () => !(await cluster.handle(survivor).status()).ready, "quorum loss");
    await recover(cluster, [survivor], others);
    await put(cluster.handle(survivor).backend, "/recovered");
    await cluster.handle(survivor).stop();
    // The survivor is down, so the other two nodes cannot learn of the recovery.
    for (const at of others) await cluster.restart(at);
    const [first = 0] = others;
    await until(async () => (await cluster.handle(first).status()).ready, "the old quorum to elect a leader");
    assert.equal(cluster.handle(first).clusterId, former);
    await put(cluster.handle(first).backend, "/branch");
    await cluster.restart(survivor);
    for (const at of others) {
      await until(async () => cluster.handle(at).clusterId !== former, `node${at} to rejoin`);
      await until(
        async () => (await keysOrError(cluster.handle(at).backend)) === "/before,/recovered",
        `the recovered state on node${at}`,
      );
      assert.ok(existsSync(join(cluster.dataDir(at), `superseded-${former}`, "state.db")));
    }
    await cluster.until(
      ({ members }) => members.filter(({ role }) => role === "voter").length === 3,
      [survivor],
    );
  } finally {
    await cluster.close();
  }
});

test("the running members of the old cluster join a restored cluster that takes over", async () => {
  const cluster = await TestCluster.start(3);
  try {
    await put(cluster.handle(1).backend, "/kept");
    const bytes = await backupOf(cluster.handle(1));
    await put(cluster.handle(1).backend, "/undone");
    const { port } = cluster.handle(0);
    await cluster.handle(0).stop();
    renameSync(cluster.dataDir(0), join(cluster.directory, "aside"));
    const address = `127.0.0.1:${port}`;
    await restoreReplica(cluster.dataDir(0), streamOf(bytes), {
      ...restoreOptions,
      member: { ...member, address },
      takeOver: true,
    });
    await cluster.restart(0);
    for (const at of [1, 2]) {
      await until(
        async () => cluster.handle(at).clusterId === cluster.handle(0).clusterId,
        `node${at} to be taken over`,
      );
      await until(
        async () => (await keysOrError(cluster.handle(at).backend)) === "/kept",
        "the restored state",
      );
    }
    await cluster.until(({ members }) => members.filter(({ role }) => role === "voter").length === 3);
  } finally {
    await cluster.close();
  }
});
