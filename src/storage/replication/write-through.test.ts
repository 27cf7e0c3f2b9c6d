import assert from "node:assert/strict";
import { test } from "node:test";
import { writeSetting } from "#kube/client/cluster-settings.ts";
import { clusterSettings } from "#kube/contracts/cluster-settings.ts";
import { storageClasses } from "#kube/kinds/resources.ts";
import { findCondition } from "#control-plane/controllers/conditions.ts";
import { parsePlacement } from "#storage/local/plan/placement.ts";
import { localClassFields } from "#storage/local/plan/setup.ts";
import { ReplicationTestCluster } from "./cluster.test-support.ts";
import { supportsWriteThrough } from "./node/write-through.ts";
import { replicatedVolumes } from "./plan/resources.ts";
import { hasLastCopy } from "./protocol/last-copy.ts";
import { initialStatus } from "./protocol/verification.ts";

test("a volume takes write-through from its class, and names a copy that lacks it", async (t) => {
  const cluster = await ReplicationTestCluster.of(t, 2);
  const parameters = { replicas: "2", writeThrough: "true" };
  await cluster.client.create(storageClasses, {
    metadata: { name: "durable" },
    ...localClassFields,
    parameters,
  });
  cluster.node("n1").report = { writeThrough: true };
  const id = await cluster.provision("data", "n1", "durable");
  const waitForCondition = (expected: RegExp) =>
    cluster.waitFor(replicatedVolumes, id, ({ status }) => {
      const condition = findCondition(status?.conditions, "WriteThrough");
      return expected.test(condition ? `${condition.status}: ${condition.message}` : "absent");
    });
  await waitForCondition(/^False: the copy on node "n2"/);
  cluster.node("n2").report = { writeThrough: true };
  await waitForCondition(/^True/);
  await cluster.patch(replicatedVolumes, id, { spec: { writeThrough: false } });
  await waitForCondition(/^absent/);
});

test("the cluster's setting applies to new volumes whose class does not decide", async (t) => {
  const cluster = await ReplicationTestCluster.of(t, 2);
  const parameters = { replicas: "2", writeThrough: "false" };
  await cluster.client.create(storageClasses, {
    metadata: { name: "cached" },
    ...localClassFields,
    parameters,
  });
  const valueFor = async (claim: string, className?: string) =>
    (await cluster.waitFor(replicatedVolumes, await cluster.request(claim, "n1", className))).spec
      .writeThrough;
  await writeSetting(cluster.client, clusterSettings.volumeWriteThrough, false);
  assert.equal(await valueFor("earlier"), undefined);
  await writeSetting(cluster.client, clusterSettings.volumeWriteThrough, undefined);
  assert.equal(await valueFor("later"), true);
  assert.equal(await valueFor("exempt", "cached"), undefined);
});

test("a lost primary can be removed while its rebooted write-through secondary waits", () => {
  const spec = { claim: "default/data", storageClassName: "durable", origin: "n1" };
  for (const writeThrough of [true, false]) {
    const copies = [{ node: "n2", state: "Idle" as const, epoch: 0, writeThrough }];
    const status = { ...initialStatus("n1"), current: ["n1", "n2"], copies };
    assert.equal(
      hasLastCopy({ metadata: { name: "web", uid: "1" }, spec, status }, "n1", () => true),
      !writeThrough,
    );
  }
});

test("the class parameter is true or false", () => {
  assert.equal(parsePlacement({ writeThrough: "yes" }), 'writeThrough must be true or false, not "yes"');
});

test("write-through needs a kernel and a file system that honour the attribute", () => {
  const [ext4, zfs] = [0xef53, 0x2fc12fc1];
  for (const release of ["6.1.0-28-amd64", "6.12.47+rpt-rpi-2712", "7.0.0"])
    assert.ok(supportsWriteThrough(release, ext4), release);
  assert.ok(!supportsWriteThrough("5.15.0-160-generic", ext4));
  assert.ok(!supportsWriteThrough("6.8.0-85-generic", zfs));
});
