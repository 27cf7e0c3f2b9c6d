import assert from "node:assert/strict";
import { test } from "node:test";
import type { TestContext } from "node:test";
import { testServer } from "#apiserver/server/server.test-support.ts";
import { createClient } from "#kube/client/client.ts";
import { capabilityAnnotation } from "#kube/contracts/node-capability.ts";
import { ownCapability } from "#lib/base/capability.ts";
import type { NodeStatus } from "#kube/kinds/types/core-v1.d.ts";
import { mayRollBackAnnotation } from "#kube/contracts/rollback.ts";
import { nodes } from "#kube/kinds/resources.ts";
import { silentLogger } from "#lib/testing/silent-logger.test-support.ts";
import { until } from "#lib/testing/until.test-support.ts";
import { systemClock } from "#lib/async/system-clock.ts";
import { isNodeReady } from "../plan/node-status.ts";
import type { Node } from "../types.ts";
import { Registration } from "./registration.ts";

async function setUp(t: TestContext, status: NodeStatus = {}, mayRollBack = () => false) {
  const api = testServer();
  await api.ready();
  const client = createClient({
    transport: api.handler,
    userAgent: "test",
    user: { name: "admin", groups: ["system:masters"] },
  });
  const registration = new Registration({
    client,
    clock: systemClock,
    logger: silentLogger,
    nodeName: "n1",
    labels: { os: "linux", role: "", removed: "" },
    leaseDurationSeconds: 40,
    leaseRenewMs: 10_000,
    statusIntervalMs: 10_000,
    status: async () => status,
    onStatus() {},
    mayRollBack,
  });
  t.after(async () => {
    registration.close();
    await api.close();
  });
  return { client, registration };
}

test("a restart restores the kubelet's labels, but keeps the value of a role label", async (t) => {
  const { client, registration } = await setUp(t);
  await client.create(nodes, { metadata: { name: "n1", labels: { os: "other", role: "true" } } });
  await registration.refreshStatus();
  assert.deepEqual(registration.node?.metadata.labels, { os: "linux", role: "true", removed: "" });
});

test("a Node that already exists is handed to the attach/detach controller", async (t) => {
  const { client, registration } = await setUp(t);
  await client.create(nodes, { metadata: { name: "n1" } });
  await registration.refreshStatus();
  const { metadata } = await client.get(nodes, undefined, "n1");
  assert.equal(metadata.annotations?.["volumes.kubernetes.io/controller-managed-attach-detach"], "true");
});

test("a node advertises its capability with its status, in place of that of the release before", async (t) => {
  const { client, registration } = await setUp(t);
  const annotations = {
    [capabilityAnnotation]: "99",
    "volumes.kubernetes.io/controller-managed-attach-detach": "true",
    other: "kept",
  };
  await client.create(nodes, { metadata: { name: "n1", annotations } });
  await registration.refreshStatus();
  const { metadata } = await client.get(nodes, undefined, "n1");
  assert.deepEqual(metadata.annotations, { ...annotations, [capabilityAnnotation]: String(ownCapability) });
});

test("a Node is annotated for as long as it can roll back, even if its status does not change", async (t) => {
  let mayRollBack = true;
  const { registration } = await setUp(t, {}, () => mayRollBack);
  await registration.refreshStatus();
  assert.equal(registration.node?.metadata.annotations?.[mayRollBackAnnotation], "true");
  mayRollBack = false;
  await registration.refreshStatus();
  assert.equal(registration.node?.metadata.annotations?.[mayRollBackAnnotation], undefined);
});

test("an extended resource that an administrator puts in the capacity is allocatable until it is removed", async (t) => {
  const [dongle, gpu] = ["example.com/dongle", "example.com/gpu"];
  const { client, registration } = await setUp(t, { capacity: { [gpu]: "2" }, allocatable: { [gpu]: "1" } });
  registration.start();
  await registration.refreshStatus();
  for (const amount of ["4", "3", undefined]) {
    const status = { capacity: { [dongle]: amount ?? null } };
    await client.patch(nodes, undefined, "n1", "merge", { status }, { subresource: "status" });
    await until(() => registration.node?.status?.capacity?.[dongle] === amount, "the capacity");
    await registration.refreshStatus();
    assert.deepEqual(registration.node?.status?.allocatable, {
      [gpu]: "1",
      ...(amount && { [dongle]: amount }),
    });
  }
});

test("a node that is marked unreachable while the response to its status is delayed reports again", async (t) => {
  const ready = (status: string) => ({ conditions: [{ type: "Ready", status }] });
  const { client, registration } = await setUp(t, ready("True"));
  const patch = client.patch.bind(client);
  t.mock.method(client, "patch").mock.mockImplementationOnce((async (...args: Parameters<typeof patch>) => {
    const response = await patch(...args);
    await patch(nodes, undefined, "n1", "merge", { status: ready("Unknown") }, { subresource: "status" });
    await until(() => registration.watchedNode?.status?.conditions?.[0]?.status === "Unknown", "the watch");
    return response;
  }) as typeof patch);
  registration.start();
  await registration.refreshStatus();
  await registration.refreshStatus();
  assert.ok(isNodeReady((await client.get<Node>(nodes, undefined, "n1")).status));
});
