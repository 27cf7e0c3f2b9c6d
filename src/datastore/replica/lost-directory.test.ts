/** Tests a member of three whose whole directory is gone, on real replicas. */

import assert from "node:assert/strict";
import { mkdirSync, rmSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import type { NodeIdentity } from "#cluster/state/identity.ts";
import { createMembershipRecorder, restartMode } from "#cluster/state/last-membership.ts";
import { until } from "#lib/testing/until.test-support.ts";
import { TestCluster, testLogger } from "./cluster.test-support.ts";
import { parseMemberId } from "./member-id.ts";
import { createHello, exchangeHellos } from "./peers/succession.ts";

test("the first node loses its directory, waits for the others, and replaces its former member", async (t) => {
  const cluster = await TestCluster.start(3);
  t.after(() => cluster.close());
  const nodeDir = join(cluster.directory, "node");
  mkdirSync(nodeDir);
  const record = createMembershipRecorder(nodeDir, testLogger("node0"));
  const { memberId: formerId, clusterId, backend } = cluster.handle(0);
  record(await cluster.handle(0).status());
  const put = { type: "put", key: "/key", value: Buffer.from("value") } as const;
  await backend.transact({ compare: [], success: [put], failure: [] });
  await cluster.until(({ members }) => members.every(({ lagEntries }) => lagEntries === 0));
  await Promise.all(cluster.handles.map((handle) => handle.kill()));

  // The second loss comes before the cluster has added the new member.
  for (const state of ["ready", "creating"] as const) {
    await cluster.handle(0).kill();
    rmSync(cluster.dataDir(0), { recursive: true });
    const replica = await cluster.restart(0, {
      mode: restartMode(nodeDir, { name: "node0", state } as NodeIdentity)!,
    });
    record(await replica.status());
    assert.equal(replica.clusterId, clusterId);
    assert.notEqual(replica.memberId, formerId);
  }
  const hello = createHello(parseMemberId(cluster.handle(1).memberId), clusterId);
  const tls = await cluster.issue("node1");
  const hasLeader = async () =>
    (await exchangeHellos(`127.0.0.1:${cluster.handle(0).port}`, hello, tls, 10_000))?.hasLeader;
  assert.equal(await hasLeader(), false);

  await Promise.all([cluster.restart(1), cluster.restart(2)]);
  const { memberId } = cluster.handle(0);
  await cluster.until(
    ({ members }) => members.some(({ id, role }) => id === memberId && role === "voter"),
    [1],
  );
  assert.equal((await cluster.handle(1).members()).length, 3);
  const { kvs } = await until(() => cluster.handle(0).backend.range({ key: put.key }), "a read");
  assert.equal(Buffer.from(kvs[0]!.value).toString(), "value");
  await until(hasLeader, "the hello to report a leader");
});
