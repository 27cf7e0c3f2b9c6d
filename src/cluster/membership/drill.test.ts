/** Tests `trivet drill`, which simulates a leader failure: its safety check, write measurement and replica outages. */
import assert from "node:assert/strict";
import { after, before, describe, test } from "node:test";
import type { Backend, Transaction } from "#lib/backend/backend.ts";
import { putTransaction } from "#lib/backend/put.test-support.ts";
import { StatusError } from "#lib/base/errors.ts";
import { MemoryBackend } from "#lib/backend/memory-backend.ts";
import { until } from "#lib/testing/until.test-support.ts";
import { TestCluster } from "#datastore/replica/cluster.test-support.ts";
import type { DrillView } from "./drill.ts";
import { drillPrefix, findDrillBlocker, measureWrites, handleDrillRequest } from "./drill.ts";

function view(change: Partial<DrillView["members"][number]>[] = [], failuresToQuorumLoss = 1): DrillView {
  const members = ["n1", "n2", "n3"].map((name, index) => ({
    name,
    role: "voter",
    online: true,
    lagEntries: 0,
    isLeader: index === 0,
    ...change[index],
  }));
  return { members, failuresToQuorumLoss };
}

test("reports why a cluster would not survive a drill", () => {
  assert.equal(findDrillBlocker(view()), undefined);
  assert.match(findDrillBlocker(view([{ isLeader: false }])) ?? "", /no leader/);
  assert.match(findDrillBlocker(view([{}, {}, { role: "standby" }])) ?? "", /it has 2 voters/);
  assert.match(findDrillBlocker(view([{}, { online: false }])) ?? "", /not all voters are online: n2/);
  assert.match(findDrillBlocker(view([{}, {}, { lagEntries: 5000 }])) ?? "", /caught up: n3/);
  assert.match(findDrillBlocker(view([], 0)) ?? "", /cannot currently tolerate a node failure/);
  assert.match(findDrillBlocker({ ...view(), external: {} }) ?? "", /the datastore is external/);
});

test("measures the longest gap between writes and deletes the test key", async () => {
  const backend = new MemoryBackend();
  let isFirst = true;
  const slow: Backend = Object.assign(Object.create(backend) as Backend, {
    async transact(transaction: Transaction) {
      if (!isFirst) return backend.transact(transaction);
      isFirst = false;
      await new Promise((resolve) => setTimeout(resolve, 200));
      throw new StatusError("ServiceUnavailable", "no leader");
    },
  });
  const { refused, longestGapMs } = await measureWrites(slow, `${drillPrefix}a`, 300);
  assert.equal(refused, 1);
  assert.ok(longestGapMs >= 199, `${longestGapMs} ms`);
  assert.deepEqual((await backend.range({ key: drillPrefix, end: `${drillPrefix}~` })).kvs, []);
  await backend.close();
});

const put = (key: string) => putTransaction(key, new Uint8Array(1));

describe("an outage", () => {
  let cluster: TestCluster;
  before(async () => {
    cluster = await TestCluster.start(3);
    for (const index of [0, 1, 2]) await cluster.until(({ highlyAvailable }) => highlyAvailable, [index]);
  });
  after(() => cluster.close());

  const call = (index: number, name: string, body: object) =>
    handleDrillRequest(
      name,
      cluster.handle(index).backend,
      {
        status: () => cluster.handle(index).status(),
        outage: (durationMs) => cluster.handle(index).outage(durationMs),
        transferLeadership: () => cluster.handle(index).transferLeadership(),
        logError: () => undefined,
      },
      body,
    );

  test("is rejected on a follower, or with an invalid duration", async () => {
    const leader = await cluster.leader();
    await assert.rejects(call((leader + 1) % 3, "outage", { durationMs: 1000 }), /the leader has changed/);
    await assert.rejects(call(leader, "outage", { durationMs: 1e9 }), /the drill duration must be between/);
    await assert.rejects(call(leader, "writes", { durationMs: 1e9 }), /the drill duration must be between/);
  });

  test("of the leader makes it reject requests and notifies subscribers, while the others keep writing", async () => {
    const oldLeader = await cluster.leader();
    const other = (oldLeader + 1) % 3;
    const watchEnd = new Promise<Error | undefined>((resolve) => {
      cluster.handle(oldLeader).backend.watch({ key: "/a" }, { onEvents: () => undefined, onEnd: resolve });
    });
    const leadership: boolean[] = [];
    cluster.handle(oldLeader).backend.onLeadership(({ leading }) => leadership.push(leading));
    const statuses: string[] = [];
    cluster.handle(other).onStatus(({ leaderId, members }) => {
      statuses.push(
        `${leaderId === cluster.handle(oldLeader).memberId} ${members.filter((m) => m.online).length}`,
      );
    });
    await until(() => statuses.at(-1) === "true 3", "a status with three members online");
    // The outage lasts a minute, so that the following checks run during it even on a busy host.
    await call(oldLeader, "outage", { durationMs: 60_000 });
    await cluster.handle(other).backend.transact(put("/others"));
    await assert.rejects(cluster.handle(oldLeader).backend.range({ key: "/a" }), {
      reason: "ServiceUnavailable",
    });
    assert.ok((await watchEnd) !== undefined, "the old leader's watches end with an error");
    await until(() => leadership.length > 1, "a leadership change on the old leader");
    assert.deepEqual(leadership, [true, false], "the old leader reports the loss of leadership");
    await until(() => statuses.at(-1) === "false 2", "a status with the old leader offline");
    await cluster.handle(oldLeader).kill();
    await cluster.restart(oldLeader);
    await until(() => statuses.at(-1) === "false 3", "a status with the old leader online");
  });

  test("ends automatically, and the node catches up", async () => {
    await cluster.until((status) => findDrillBlocker(status) === undefined);
    const oldLeader = await cluster.leader();
    const { backend } = cluster.handle(oldLeader);
    await call(oldLeader, "outage", { durationMs: 1000 });
    await assert.rejects(backend.range({ key: "/others" }), { reason: "ServiceUnavailable" });
    const found = await until(
      () => backend.range({ key: "/others" }).catch(() => undefined),
      "the replica to restart",
    );
    assert.equal(found.kvs.length, 1);
  });

  test("transfers leadership if it is graceful", async () => {
    await cluster.until((status) => findDrillBlocker(status) === undefined);
    const oldLeader = await cluster.leader();
    await call(oldLeader, "outage", { graceful: true });
    assert.notEqual((await cluster.handle(oldLeader).status()).leaderId, cluster.handle(oldLeader).memberId);
    await cluster.handle(oldLeader).backend.transact(put("/after"));
  });
});
