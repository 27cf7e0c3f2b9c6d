/** Tests what the API server fills in and keeps when a pod is created, updated, resized or bound. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { setImmediate } from "node:timers/promises";
import { jsonClient } from "./server.test-support.ts";
import type { ApiServer } from "./server.ts";
import { TestApi } from "./test-api.test-support.ts";

const api = new TestApi();
const send = jsonClient(api as unknown as ApiServer);
const pods = "/api/v1/namespaces/default/pods";
api.put("serviceaccounts", { metadata: { name: "default", namespace: "default" } });

const half = { cpu: "500m", memory: "100Mi" };
const whole = { cpu: "1", memory: "200Mi" };
const containersWith = (...all: object[]) =>
  all.map((resources, index) => ({ name: `c${index}`, image: "i", resources }));
const fixed = containersWith({ limits: half }, { limits: half });

async function create(spec: object, metadata: object = {}) {
  const pod = { metadata: { generateName: "p", ...metadata }, spec, status: { qosClass: "BestEffort" } };
  const { status, body } = await send("POST", pods, pod);
  assert.equal(status, 201, body.message);
  return { pod: body, path: `${pods}/${body.metadata.name}` };
}

/** Stores a pod with the resources and class that Kubernetes 1.36 gave it. */
async function storeOld(resources: object, containers: object[], qosClass: string) {
  const { pod, path } = await create({ containers });
  delete pod.metadata.resourceVersion;
  api.put("pods", { ...pod, spec: { ...pod.spec, resources }, status: { ...pod.status, qosClass } });
  await setImmediate();
  return path;
}

function resize(path: string, resources: object) {
  const patch = { spec: { containers: [{ name: "c0", resources }] } };
  return send("PATCH", `${path}/resize`, patch, { type: "application/strategic-merge-patch+json" });
}

test("pod-level resources default from the containers, and the class follows from the result", async () => {
  const capped = containersWith({ requests: { cpu: "100m" }, limits: { cpu: "500m" } });
  const unlimited = containersWith({ requests: { memory: "100Mi" } }, { requests: { memory: "50Mi" } });
  for (const [spec, defaults, qosClass] of [
    [
      { resources: { requests: { cpu: "1" } }, containers: unlimited },
      { requests: { cpu: "1", memory: "150Mi" } },
      "Burstable",
    ],
    [{ resources: { requests: whole }, containers: fixed }, { limits: whole }, "Guaranteed"],
    [{ resources: { requests: { cpu: "2" } }, containers: capped }, { limits: { cpu: "2" } }, "Burstable"],
    [
      { resources: { requests: { cpu: "200m" } }, containers: capped },
      { limits: { cpu: "500m" } },
      "Burstable",
    ],
    [
      { resources: { requests: whole }, containers: fixed, initContainers: [{ name: "i", image: "i" }] },
      {},
      "Burstable",
    ],
    [{ resources: {}, containers: fixed }, {}, "Guaranteed"],
  ] as const) {
    const { pod } = await create(spec);
    assert.deepEqual(
      [pod.spec.resources, pod.status.qosClass],
      [{ ...spec.resources, ...defaults }, qosClass],
    );
  }
});

test("requests that admission adds count in the pod's default", async (t) => {
  const limits = [{ type: "Container", defaultRequest: { memory: "50Mi" } }];
  await send("POST", "/api/v1/namespaces/default/limitranges", { metadata: { name: "a" }, spec: { limits } });
  t.after(() => send("DELETE", "/api/v1/namespaces/default/limitranges/a"));
  const containers = containersWith({ requests: { memory: "100Mi" } }, {});
  const { pod } = await create({ resources: { limits: { memory: "1Gi" } }, containers });
  assert.deepEqual(pod.spec.resources.requests, { memory: "150Mi" });
});

test("a mirror pod has the resources and class of its static pod", async () => {
  const annotations = { "kubernetes.io/config.mirror": "a" };
  for (const [resources, qosClass] of [
    [{}, "BestEffort"],
    [{ requests: whole }, "Burstable"],
  ] as const) {
    const { pod } = await create({ nodeName: "n", resources, containers: fixed }, { annotations });
    assert.deepEqual([pod.spec.resources, pod.status.qosClass], [resources, qosClass]);
  }
});

test("an update or resize that omits pod-level resources keeps them", async () => {
  const { pod, path } = await create({ resources: { requests: whole }, containers: fixed });
  const metadata = { ...pod.metadata, resourceVersion: undefined };
  for (const target of [path, `${path}/resize`]) {
    const put = (resources?: object) => send("PUT", target, { metadata, spec: { ...pod.spec, resources } });
    assert.partialDeepStrictEqual((await put()).body, { metadata: { generation: 1 }, spec: pod.spec });
    assert.equal((await put({})).status, 422);
  }
});

test("a pod from Kubernetes 1.36 can be updated and resized, and never changes its class", async () => {
  const empty = await storeOld({}, containersWith({ requests: { cpu: "100m" } }), "BestEffort");
  assert.equal(
    (await send("PATCH", empty, { metadata: { labels: { a: "b" } } })).body.status.qosClass,
    "BestEffort",
  );
  assert.equal((await resize(empty, { requests: { cpu: "200m" } })).body.status.qosClass, "BestEffort");
  const podLevel = await send("PATCH", `${empty}/resize`, { spec: { resources: { requests: whole } } });
  assert.match(podLevel.body.message, /Pod QOS Class may not change/);

  const burstable = await storeOld({ requests: whole }, fixed, "Burstable");
  assert.deepEqual((await resize(burstable, { requests: { cpu: "400m" } })).body.spec.resources, {
    requests: whole,
  });
});

test("a new BestEffort pod with empty pod-level resources cannot gain requests", async () => {
  const { path } = await create({ resources: {}, containers: containersWith({}) });
  assert.match((await resize(path, { requests: half })).body.message, /Pod QOS Class may not change/);
});

test("a status update keeps the claim statuses that it omits, and a node cannot clear them", async () => {
  const resourceClaims = [{ name: "d", resourceClaimTemplateName: "t" }];
  const { path } = await create({ nodeName: "n", resourceClaims, containers: fixed });
  const node = { name: "system:node:n", groups: ["system:nodes"] };
  const write = (resourceClaimStatuses: unknown, call = {}) =>
    send("PATCH", `${path}/status`, { status: { resourceClaimStatuses } }, call);
  const statuses = [{ name: "d", resourceClaimName: "c" }];
  await write(statuses);
  assert.deepEqual((await write(null, { user: node })).body.status.resourceClaimStatuses, statuses);
  assert.match((await write([], { user: node })).body.message, /cannot update resource claim/);
  const { status, body } = await write([]);
  assert.deepEqual([status, body.status.resourceClaimStatuses], [200, undefined]);
});

test("a container status may report any 32-bit user, and the claim of an extended resource", async () => {
  const { path } = await create({ containers: containersWith({ limits: { "example.com/gpu": "1" } }) });
  const requestMappings = [{ containerName: "c0", resourceName: "example.com/gpu", requestName: "r" }];
  const extendedResourceClaimStatus = { resourceClaimName: "c", requestMappings };
  for (const [fields, expected] of [
    [{ user: { linux: { uid: 2 ** 32 - 1, gid: 0 } } }, 200],
    [{ user: { linux: { uid: 2 ** 32, gid: 0 } } }, 422],
    [{ allocatedResourcesStatus: [{ name: "claim:c/r" }] }, 200],
    [{ allocatedResourcesStatus: [{ name: "claim:c/other" }] }, 422],
  ] as const) {
    const status = { extendedResourceClaimStatus, containerStatuses: [{ name: "c0", ...fields }] };
    assert.equal(
      (await send("PATCH", `${path}/status`, { status })).status,
      expected,
      JSON.stringify(fields),
    );
  }
});

test("a binding cannot write an invalid node name or label to its pod", async () => {
  const { pod, path } = await create({ containers: fixed });
  const bind = (name: string, labels = {}) =>
    send("POST", `${path}/binding`, { metadata: { name: pod.metadata.name, labels }, target: { name } });
  assert.match((await bind("Bad_Name")).body.message, /^target\.name: Invalid value: "Bad_Name"/);
  assert.match((await bind("n", { a: "b c" })).body.message, /^metadata\.labels: Invalid value: "b c"/);
  assert.equal((await bind("n")).status, 201);
});
