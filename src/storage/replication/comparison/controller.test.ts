/** Tests comparisons and their commands against the real API server and controllers. */
import assert from "node:assert/strict";
import { test } from "node:test";
import type { TestContext } from "node:test";
import { formatExposition } from "#lib/base/exposition.ts";
import { writeSetting } from "#kube/client/cluster-settings.ts";
import { clusterSettings } from "#kube/contracts/cluster-settings.ts";
import { nodeShutdownMessage } from "#kube/contracts/conditions.ts";
import { nodes, persistentVolumes, pods } from "#kube/kinds/resources.ts";
import { differingCopyProblems } from "#ops/diagnostics/replication.ts";
import { readClaimedVolume } from "../admin/claims.ts";
import {
  requestComparison,
  resolveDifference,
  switchToDifferingCopy,
  waitForComparison,
} from "../admin/compare.ts";
import { requestMove } from "../admin/move.ts";
import { ReplicationTestCluster } from "../cluster.test-support.ts";
import { replicationMetrics } from "../metrics.ts";
import { replicatedVolumes } from "../plan/resources.ts";
import { hasLastCopy } from "../protocol/last-copy.ts";
import { rechecks } from "./scan.ts";

const longAgo = "2020-01-01T00:00:00Z";

async function setUp(t: TestContext) {
  const cluster = await ReplicationTestCluster.of(t, 2);
  const client = cluster.clientWithNodes;
  const id = await cluster.provision("data");
  const volume = await readClaimedVolume(client, { namespace: "default", name: "data" });
  const patchStatus = (status: object) =>
    client.patch(replicatedVolumes, undefined, id, "merge", { status }, { subresource: "status" });
  const result = () => waitForComparison(client, volume, { timeoutMs: 60_000, report() {} });
  const keep = (node: string, confirm = async () => {}) => resolveDifference(client, volume, node, confirm);
  return { cluster, client, id, volume, patchStatus, result, keep };
}

test("a difference is reported, and stays until the administrator chooses a copy", async (t) => {
  const { cluster, client, id, volume, patchStatus, result, keep } = await setUp(t);
  await assert.rejects(keep("n1"), /not known to differ/);
  cluster.node("n2").volumes.get(id)!.corruptBlock = 1500;
  await requestComparison(client, volume);
  await cluster.waitFor(replicatedVolumes, id, ({ status }) => status?.comparison?.suspects.length);
  await patchStatus({ comparison: { rechecks: rechecks.count - 1, updateTime: longAgo } });
  assert.equal(await result(), "the copies on n1 and n2 differ in 1 of 2048 blocks (byte offsets: 6144000)");
  await cluster.waitForEvent("data", "CopiesDiffer");
  const object = await cluster.waitFor(replicatedVolumes, id);
  assert.match(formatExposition(replicationMetrics([object])), /_copies_differ\{.*\} 1$/m);
  assert.match(differingCopyProblems(object)[0]!.nextStep, /volumes resolve data -n default/);

  await assert.rejects(requestMove(client, volume, "n2"), /may be the correct one/);
  await assert.rejects(keep("n3"), /no copy on node "n3"/);
  await assert.rejects(keep("n2"), /volumes promote data -n default --node n2/);
  await assert.rejects(
    keep("n1", () => Promise.reject(new Error("cancelled"))),
    /cancelled/,
  );
  await assert.rejects(
    keep("n1", async () => {
      await patchStatus({ epoch: 100 });
    }),
    /have just changed/,
  );
  assert.equal(cluster.node("n2").volumes.get(id)?.corruptBlock, 1500);
  await keep("n1");
  assert.equal(await result(), undefined);
  await cluster.waitForState(id, /^Healthy n1,n2:/);
});

test("while the copies differ, neither a drain nor a shutdown moves the volume, but an administrator can", async (t) => {
  const { cluster, client, id, volume, patchStatus } = await setUp(t);
  await patchStatus({ conditions: [{ type: "CopiesMatch", status: "False", reason: "CopiesDiffer" }] });
  await cluster.waitFor(
    persistentVolumes,
    id,
    ({ spec }) => !JSON.stringify(spec.nodeAffinity).includes("n2"),
  );
  await cluster.patch(replicatedVolumes, id, { spec: { moveFrom: "n2" } });
  const { conditions } = await cluster.waitForState(id, /^Healthy n1,n2: the move waits/);
  assert.equal(conditions?.find(({ type }) => type === "FailoverReady")?.reason, "CopiesDiffer");

  await cluster.delete(pods, "data");
  await cluster.createPod("data", { nodeName: "n2" });
  await cluster.waitForMessage("data", /VolumeCopyFailed: .* differ, so only node "n1" serves it/);
  await cluster.waitFor(pods, "data", ({ metadata }) => metadata.deletionTimestamp);
  await cluster.waitForState(id, /^Healthy n1,n2:/);

  const switchCopies = () => switchToDifferingCopy(client, volume, "n2", { timeoutMs: 60_000, report() {} });
  await assert.rejects(switchCopies(), /stop these pods first/);
  await cluster.delete(pods, "data");
  await cluster.patch(nodes, "n1", { spec: { unschedulable: true } });
  const object = await cluster.waitFor(replicatedVolumes, id);
  for (const node of ["n1", "n2"]) assert.ok(hasLastCopy(object, node, () => true));
  const status = { conditions: [{ type: "Ready", status: "False", message: nodeShutdownMessage }] };
  await client.patch(nodes, undefined, "n1", "merge", { status }, { subresource: "status" });
  assert.equal(
    (await cluster.waitForState(id, /^Degraded n1,n2: node "n1" is not ready/)).desiredPrimary,
    undefined,
  );
  await cluster.setPower("n1", true);
  assert.equal((await cluster.waitForState(id, /^Healthy n1,n2:/)).desiredPrimary, undefined);

  assert.ok(await switchCopies());
  await cluster.createPod("data");
  await cluster.waitFor(pods, "data", ({ spec }) => spec.nodeName === "n2");
  await cluster.patch(replicatedVolumes, id, { spec: { moveFrom: null } });
  await cluster.setPower("n1", false, Date.parse(longAgo));
  await cluster.waitForState(id, /^Degraded n2: .* replaced only by "trivet volumes move"$/);
});

test("a scheduled comparison waits for a failed node, and finds an unreadable copy", async (t) => {
  const { cluster, client, id, volume, patchStatus, result, keep } = await setUp(t);
  cluster.node("n2").errors.set("checksumCopy", "not connected");
  await patchStatus({ lastComparisonTime: longAgo });
  await writeSetting(client, clusterSettings.volumeComparison, "7d");
  await cluster.waitFor(replicatedVolumes, id, ({ status }) => status?.comparison?.error);
  await cluster.setPower("n2", false);
  await cluster.waitForState(id, /^Degraded n1:/);
  await assert.rejects(requestComparison(client, volume), /needs two current copies/);

  cluster.node("n1").volumes.get(id)!.readError = "EIO";
  cluster.node("n2").errors.clear();
  await cluster.setPower("n2", true);
  assert.equal(await result(), 'node "n1": EIO');
  await assert.rejects(keep("n1"), /cannot be read/);
});

test("a discarded copy stays until the primary has saved that it is alone", async (t) => {
  const { cluster, id, patchStatus } = await setUp(t);
  const { epoch } = (await cluster.waitFor(replicatedVolumes, id)).status!;
  const copy = cluster.node("n2").volumes.get(id);
  cluster.node("n1").report = { epoch };
  await patchStatus({ secondary: null });
  await cluster.waitFor(replicatedVolumes, id, ({ status }) => status!.epoch > epoch);
  // The controller corrects the message at the end of a run.
  await patchStatus({ message: "outdated" });
  await cluster.waitFor(replicatedVolumes, id, ({ status }) => status!.message !== "outdated");
  assert.equal(cluster.node("n2").volumes.get(id), copy);

  cluster.node("n1").report = {};
  await cluster.waitFor(replicatedVolumes, id, ({ status }) => status!.current.length === 2);
  assert.notEqual(cluster.node("n2").volumes.get(id), copy);
});
