/** Tests the scheduler's ResourceClaim writes against a real API server, with lost and delayed requests. */
import assert from "node:assert/strict";
import { test } from "node:test";
import type { TestContext } from "node:test";
import { testServer } from "#apiserver/server/server.test-support.ts";
import { StatusError } from "#lib/base/errors.ts";
import type { HttpHandler, HttpRequest } from "#lib/base/http.ts";
import { until } from "#lib/testing/until.test-support.ts";
import { createClient } from "#kube/client/client.ts";
import {
  deviceClasses,
  deviceTaintRules,
  nodes,
  pods,
  resourceClaims,
  resourceSlices,
  serviceAccounts,
} from "#kube/kinds/resources.ts";
import type { Resource } from "#kube/kinds/object.ts";
import { systemClock, systemRandom } from "#lib/async/system-clock.ts";
import { podCondition } from "#control-plane/controllers/pod.ts";
import { SchedulerLoop } from "./scheduler-loop.ts";
import { SharedView } from "./shared-view.ts";

const logger = { debug() {}, info() {}, warn() {}, error: assert.fail };
const namespace = "default";

/** Starts a cluster with one node and one device. A request that matches `shouldDrop` times out undelivered. */
async function cluster(context: TestContext, device: object, shouldDrop = (_request: HttpRequest) => false) {
  const api = testServer();
  await api.ready();
  const send: HttpHandler = (request) => {
    const { "trivet-fence-term": _, ...headers } = request.headers;
    return api.handler({ ...request, headers, user: { name: "admin", groups: ["system:masters"] } });
  };
  const client = createClient({
    userAgent: "test",
    transport: (request) =>
      shouldDrop(request) ? Promise.reject(new StatusError("Timeout", "request timed out")) : send(request),
  });
  const create = (resource: Resource, name: string, rest: object) =>
    client.create(resource, { metadata: { name, ...(resource.namespaced && { namespace }) }, ...rest });
  await create(serviceAccounts, "default", {});
  await create(nodes, "a", { status: { capacity: { pods: "10" } } });
  await create(deviceClasses, "gpu", { spec: {} });
  const pool = { name: "a", generation: 1, resourceSliceCount: 1 };
  await create(resourceSlices, "a", {
    spec: { driver: "gpu.io", nodeName: "a", pool, devices: [{ name: "d", ...device }] },
  });
  const shared = { client, clock: systemClock, random: systemRandom, logger };
  const view = new SharedView(shared);
  const scheduler = new SchedulerLoop({ ...shared, view, nodeName: "a", fenceTerm: 1 });
  await view.whenSynced(view.resources());
  scheduler.start();
  context.after(async () => {
    scheduler.stop();
    view.stop();
    await api.close();
  });
  return {
    client,
    send,
    pod: (name: string) => view.get(pods, namespace, name),
    claim: (name: string) => view.get(resourceClaims, namespace, name),
    addClaim: (name: string) =>
      create(resourceClaims, name, {
        spec: { devices: { requests: [{ name: "r", exactly: { deviceClassName: "gpu" } }] } },
      }),
    addPod: (name: string, resourceClaimName: string) =>
      create(pods, name, {
        spec: {
          tolerations: [{ operator: "Exists" }],
          resourceClaims: [{ name: "d", resourceClaimName }],
          containers: [{ name: "c", image: "i" }],
        },
      }),
  };
}

test("a delayed allocation is rejected after its device was allocated to another claim", async (context) => {
  let delayed: HttpRequest | undefined;
  const shouldDrop = (request: HttpRequest) =>
    request.path.endsWith("/resourceclaims/first/status") && Boolean((delayed ??= request));
  const { client, send, pod, addClaim, addPod } = await cluster(context, {}, shouldDrop);
  for (const name of ["first", "second"]) await addClaim(name);
  await addPod("first", "first");
  const request = await until(() => delayed, "the first allocation");
  await client.delete(pods, namespace, "first");
  await addPod("second", "second");
  await until(() => pod("second")?.spec.nodeName, "the second pod's node");
  assert.equal((await send({ ...request, signal: new AbortController().signal })).status, 409);
});

test("a pod that needs no extended resource claim loses the status of an earlier attempt", async (context) => {
  const { client, pod } = await cluster(context, {});
  const containers = [{ name: "c", image: "i", resources: { limits: { "gpu.io/gpu": "1" } } }];
  const spec = { containers, tolerations: [{ operator: "Exists" }], schedulingGates: [{ name: "wait" }] };
  await client.create(pods, { metadata: { name: "p", namespace }, spec });
  const requestMappings = [{ containerName: "c", resourceName: "gpu.io/gpu", requestName: "r" }];
  const status = { extendedResourceClaimStatus: { resourceClaimName: "deleted", requestMappings } };
  await client.patch(pods, namespace, "p", "merge", { status }, { subresource: "status" });
  const withPlugin = { status: { allocatable: { "gpu.io/gpu": "1" } } };
  await client.patch(nodes, undefined, "a", "merge", withPlugin, { subresource: "status" });
  await client.patch(pods, namespace, "p", "merge", { spec: { schedulingGates: null } });
  await until(() => pod("p")?.spec.nodeName, "the pod's node");
  assert.equal(pod("p")?.status.extendedResourceClaimStatus, undefined);
});

test("a pod that a rule bars is bound as soon as the rule loses its empty selector", async (context) => {
  const { client, pod, addClaim, addPod } = await cluster(context, {});
  const spec = { deviceSelector: {}, taint: { key: "bad", effect: "NoSchedule" } };
  await client.create(deviceTaintRules, { metadata: { name: "bad" }, spec });
  await addClaim("c");
  await addPod("p", "c");
  const message = await until(
    () => pod("p") && podCondition(pod("p")!, "PodScheduled")?.message,
    "the failure",
  );
  assert.match(message, /cannot allocate all claims/);
  await client.patch(deviceTaintRules, undefined, "bad", "merge", { spec: { deviceSelector: null } });
  await until(() => pod("p")?.spec.nodeName, "the pod's node");
});

test("all pods that wait for a shared claim reserve it once it is created", async (context) => {
  const { pod, claim, addClaim, addPod } = await cluster(context, {});
  const names = ["a", "b", "c", "d", "e", "f", "g", "h"];
  for (const name of names) await addPod(name, "shared");
  await addClaim("shared");
  await until(() => names.every((name) => pod(name)?.spec.nodeName), "all pods' nodes");
  assert.deepEqual(
    claim("shared")
      ?.status.reservedFor?.map(({ name }) => name)
      .sort(),
    names,
  );
});

test("a pod is bound once its device is attached, and a device that fails to attach is deallocated", async (context) => {
  const device = { bindingConditions: ["Attached"], bindingFailureConditions: ["Failed"] };
  const { client, pod, claim, addClaim, addPod } = await cluster(context, device);
  const report = (type: string) => {
    const conditions = [
      { type, status: "True", reason: "Tried", lastTransitionTime: "2020-01-01T00:00:00Z" },
    ];
    const status = { devices: [{ driver: "gpu.io", pool: "a", device: "d", conditions }] };
    return client.patch(resourceClaims, namespace, "c", "merge", { status }, { subresource: "status" });
  };
  await addClaim("c");
  await addPod("p", "c");
  await until(() => pod("p")?.status.nominatedNodeName, "the nomination");
  await report("Failed");
  assert.equal(
    await until(() => podCondition(pod("p")!, "PodScheduled")?.message, "the failure"),
    'running PreBind plugin "DynamicResources": claim c binding failed: reason=Tried, message=""',
  );
  await until(() => claim("c")?.status.allocation && !claim("c")?.status.devices, "a new allocation");
  assert.equal(pod("p")?.spec.nodeName, undefined);
  await report("Attached");
  await until(() => pod("p")?.spec.nodeName, "the pod's node");
});
