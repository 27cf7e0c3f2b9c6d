/**
 * Tests how three real replicas on loopback survive stops and crashes. replica-node.test.ts covers roles and network
 * faults.
 */

import assert from "node:assert/strict";
import { readdirSync, truncateSync } from "node:fs";
import { join } from "node:path";
import { after, before, describe, test } from "node:test";
import type { Backend } from "#lib/backend/backend.ts";
import { WatchRecorder } from "#lib/backend/backend-conformance.test-support.ts";
import { putTransaction } from "#lib/backend/put.test-support.ts";
import { StatusError } from "#lib/base/errors.ts";
import { until } from "#lib/testing/until.test-support.ts";
import { createPeerTls } from "./peers/certificates.test-support.ts";
import { TestCluster, testLogger } from "./cluster.test-support.ts";
import { startReplica } from "./start-replica.ts";

const encoder = new TextEncoder();

async function put(backend: Backend, key: string, value = "x"): Promise<number> {
  const { revision } = await backend.transact(putTransaction(key, encoder.encode(value)));
  return revision;
}

/** Writes continuously and records the acknowledged keys. */
class Writer {
  readonly acknowledged: string[] = [];
  readonly #stopped = new AbortController();
  readonly #ended: Promise<void>;

  constructor(backend: () => Backend, prefix: string) {
    this.#ended = this.#run(backend, prefix);
  }

  async stop(): Promise<void> {
    this.#stopped.abort();
    await this.#ended;
  }

  async #run(backend: () => Backend, prefix: string): Promise<void> {
    for (let at = 0; !this.#stopped.signal.aborted; at++) {
      const key = `${prefix}${String(at).padStart(6, "0")}`;
      try {
        await put(backend(), key);
        this.acknowledged.push(key);
      } catch (error) {
        assert.ok(error instanceof StatusError, String(error));
        await new Promise((resolve) => setTimeout(resolve, 5));
      }
    }
  }
}

async function assertAllPresent(backend: Backend, prefix: string, acknowledged: string[]): Promise<void> {
  const { kvs } = await backend.range({ key: prefix, end: `${prefix}~`, keysOnly: true });
  const found = new Set(kvs.map((kv) => kv.key));
  assert.deepEqual(
    acknowledged.filter((key) => !found.has(key)),
    [],
    "every acknowledged write is there",
  );
}

describe("three replicas", () => {
  let cluster: TestCluster;
  before(async () => {
    cluster = await TestCluster.start(3);
  });
  after(async () => {
    await cluster.close();
  });

  test("status reports the voters, the fault tolerance and the role decisions", async () => {
    await cluster.until(
      ({ members, failuresToQuorumLoss, highlyAvailable }) =>
        members.every((member) => member.role === "voter" && member.online) &&
        failuresToQuorumLoss === 1 &&
        highlyAvailable,
      [1],
    );
    // The decision is recorded in a separate log entry after the change.
    await cluster.until(({ decisions }) => decisions.some(({ reason }) => reason === "StandbyPromoted"), [1]);
  });

  test("a write on one node is immediately readable on every node", async () => {
    for (let at = 0; at < 3; at++) {
      const revision = await put(cluster.handle(at).backend, "/everywhere", String(at));
      for (const { backend } of cluster.handles) {
        assert.equal((await backend.range({ key: "/everywhere" })).kvs[0]?.modRevision, revision);
      }
    }
  });

  test("writes continue while the leader stops gracefully, and the node rejoins after a restart", async () => {
    const leader = await cluster.leader();
    const other = (leader + 1) % 3;
    const writer = new Writer(() => cluster.handle(other).backend, "/handover/");
    await until(async () => writer.acknowledged.length > 20, "some writes");
    await cluster.handle(leader).stop();
    const count = writer.acknowledged.length;
    await until(async () => writer.acknowledged.length > count + 20, "writes after the handover");
    await writer.stop();
    await assertAllPresent(cluster.handle(other).backend, "/handover/", writer.acknowledged);
    await cluster.restart(leader);
    await cluster.until((status) => status.failuresToQuorumLoss === 1, [other]);
  });

  test("writes continue after the leader is killed, and watches miss no event", async () => {
    const leader = await cluster.leader();
    const other = (leader + 1) % 3;
    const { backend } = cluster.handle(other);
    const watch = new WatchRecorder(backend, "/kill/");
    await watch.started();
    const writer = new Writer(() => backend, "/kill/");
    await until(async () => writer.acknowledged.length > 20, "some writes");
    await cluster.handle(leader).kill();
    const count = writer.acknowledged.length;
    await until(async () => writer.acknowledged.length > count + 20, "writes after the kill");
    await writer.stop();
    await assertAllPresent(backend, "/kill/", writer.acknowledged);
    const { revision } = await backend.range({ key: "/kill/" });
    await watch.upTo(revision);
    const seen = new Set(watch.events.map((event) => event.kv.key));
    assert.deepEqual(
      writer.acknowledged.filter((key) => !seen.has(key)),
      [],
    );
    watch.cancel();
    await cluster.restart(leader);
    await assertAllPresent(cluster.handle(leader).backend, "/kill/", writer.acknowledged);
  });

  test("no write is lost when all nodes are killed at the same time", async () => {
    const { backend } = cluster.handle(0);
    await Promise.all(Array.from({ length: 50 }, (_, at) => put(backend, `/all/${at}`)));
    await Promise.all(cluster.handles.map((handle) => handle.kill()));
    await Promise.all([0, 1, 2].map((at) => cluster.restart(at)));
    await cluster.leader();
    for (const { backend: each } of cluster.handles) {
      assert.equal((await each.range({ key: "/all/", end: "/all0", countOnly: true })).count, 50);
    }
  });

  test("rejects a duplicate member name and the ID of a removed member", async () => {
    const duplicate = cluster
      .handle(1)
      .addMember({ name: "node0", address: "127.0.0.1:1", apiAddress: "", failureDomain: "" });
    await assert.rejects(duplicate, /a member named "node0" already exists/);
    const joined = await cluster.join();
    await cluster.handle(1).removeMember(joined.memberId);
    await cluster.handle(1).removeMember(joined.memberId);
    await joined.kill();
    cluster.handles.pop();
    await cluster.until((status) => status.members.length === 3);
    const again = cluster.handle(0).addMember({
      id: joined.memberId,
      name: "again",
      address: "127.0.0.1:1",
      apiAddress: "",
      failureDomain: "",
    });
    await assert.rejects(again, /was removed/);
  });
});

test("rejects a node whose certificate is from another CA", async () => {
  const cluster = await TestCluster.start(1);
  const foreignTls = await createPeerTls();
  try {
    const grant = await cluster.handle(0).addMember({
      name: "stranger",
      address: "127.0.0.1:1",
      apiAddress: "",
      failureDomain: "",
    });
    const handle = await startReplica({
      dataDir: cluster.dataDir(9),
      listen: { host: "127.0.0.1", port: 0 },
      tls: { ...foreignTls },
      logger: testLogger("stranger"),
      mode: { type: "join", grant },
    });
    await assert.rejects(handle.backend.range({ key: "/a" }), /lost|no leader|timed out/);
    await handle.kill();
  } finally {
    await cluster.close();
  }
});

test("a replica with a corrupt log automatically rejoins as a new member", async () => {
  const cluster = await TestCluster.start(3);
  try {
    await put(cluster.handle(0).backend, "/before");
    await cluster.lead(1);
    const { memberId: old } = cluster.handle(0);
    await cluster.handle(0).kill();
    const log = join(cluster.dataDir(0), "log");
    for (const name of readdirSync(log)) truncateSync(join(log, name), 0);
    await put(cluster.handle(1).backend, "/meanwhile");

    const handle = await cluster.restart(0);
    assert.notEqual(handle.memberId, old);
    await cluster.until(
      ({ members }) =>
        members.length === 3 &&
        members.every(({ role, id }) => role === "voter" && id !== old) &&
        members.some(({ id }) => id === handle.memberId),
      [1],
    );
    await until(async () => (await handle.status()).ready, "the new copy");
    const { kvs } = await handle.backend.range({ key: "/", end: "0", keysOnly: true });
    assert.deepEqual(
      kvs.map(({ key }) => key),
      ["/before", "/meanwhile"],
    );
  } finally {
    await cluster.close();
  }
});
