/** Tests admission of pod resizes, pod bindings, and PVCs with a VolumeAttributesClass. */
import assert from "node:assert/strict";
import { test } from "node:test";
import type { TestContext } from "node:test";
import { jsonClient, testServer } from "#apiserver/server/server.test-support.ts";

const path = "/api/v1/namespaces/default";
const zone = "topology.kubernetes.io/zone";
const containerWithCpu = (cpu: string) => ({ name: "c", image: "i", resources: { requests: { cpu } } });

async function start(t: TestContext, labels = {}) {
  const api = testServer({ bootstrap: false });
  t.after(() => api.close());
  const send = jsonClient(api);
  const create = async (plural: string, name: string, spec?: object) =>
    (await send("POST", `${path}/${plural}`, { metadata: { name }, spec })).body;
  const patch = async (target: string, change: object) =>
    (await send("PATCH", `${path}/${target}`, change, { type: "application/strategic-merge-patch+json" }))
      .body;
  await send("POST", "/api/v1/namespaces", { metadata: { name: "default", labels } });
  await send("POST", "/api/v1/nodes", {
    metadata: { name: "n", labels: { [zone]: "a", other: "x" } },
    status: { allocatable: { cpu: "4" } },
  });
  await create("serviceaccounts", "default");
  return {
    send,
    create,
    patch,
    resize: (cpu: string) => patch("pods/p/resize", { spec: { containers: [containerWithCpu(cpu)] } }),
    quota: async (resource: string, limit: string, scope = {}) => {
      const hard = { [resource]: limit };
      await create("resourcequotas", "q", { hard, ...scope });
      await patch("resourcequotas/q/status", { status: { hard, used: { [resource]: "0" } } });
    },
  };
}

test("a resize is charged only for the increase over the pod's allocation, and must satisfy LimitRanges", async (t) => {
  const { create, patch, quota, resize } = await start(t);
  await quota("cpu", "2");
  await create("pods", "p", { containers: [containerWithCpu("1")] });
  assert.match((await resize("3")).message, /exceeded quota: q, requested: cpu=2, used: cpu=1/);
  assert.equal((await resize("2")).metadata.generation, 2);
  await patch("pods/p/status", { status: { containerStatuses: [containerWithCpu("2")] } });
  await resize("1");
  assert.equal((await resize("2")).metadata.generation, 4);
  await create("limitranges", "l", { limits: [{ type: "Container", min: { cpu: "1" } }] });
  assert.match((await resize("500m")).message, /minimum cpu usage per Container is 1/);
});

test("a resize is rejected if the node lacks the capacity or the feature", async (t) => {
  const { create, patch, resize } = await start(t);
  await create("pods", "p", { nodeName: "n", containers: [containerWithCpu("1")] });
  assert.deepEqual((await resize("5")).details.causes, [{ reason: "NodeCapacity" }]);
  const podLevel = await patch("pods/p/resize", { spec: { resources: containerWithCpu("2").resources } });
  assert.match(podLevel.message, /requires features InPlacePodLevelResourcesVerticalScaling/);
  await patch("pods/p/status", { status: { containerStatuses: [{ name: "c", state: { running: {} } }] } });
  assert.match((await resize("2")).message, /on node without support for resize/);
});

test("a pod gets its node's topology labels on creation or on binding", async (t) => {
  const { create, patch, send } = await start(t);
  const containers = [containerWithCpu("1")];
  assert.deepEqual((await create("pods", "o", { nodeName: "n", containers })).metadata.labels, {
    [zone]: "a",
  });
  await create("pods", "p", { containers });
  await patch("pods/p/status", { status: { nominatedNodeName: "n" } });
  await send("POST", `${path}/pods/p/binding`, { metadata: { name: "p" }, target: { name: "n" } });
  const { metadata, status } = (await send("GET", `${path}/pods/p`)).body;
  assert.deepEqual(
    [metadata.labels, metadata.generation, status.nominatedNodeName],
    [{ [zone]: "a" }, 1, undefined],
  );
});

test("a PVC that changes its VolumeAttributesClass is charged in full to the new class's quota", async (t) => {
  const { create, patch, quota } = await start(t);
  const matchExpressions = [{ scopeName: "VolumeAttributesClass", operator: "In", values: ["gold"] }];
  await quota("requests.storage", "1Gi", { scopeSelector: { matchExpressions } });
  await create("persistentvolumeclaims", "c", {
    accessModes: ["ReadWriteOnce"],
    resources: { requests: { storage: "2Gi" } },
  });
  await patch("persistentvolumeclaims/c/status", { status: { phase: "Bound" } });
  const change = (name: string) =>
    patch("persistentvolumeclaims/c", { spec: { volumeAttributesClassName: name } });
  assert.equal((await change("silver")).spec.volumeAttributesClassName, "silver");
  assert.match((await change("gold")).message, /requested: requests.storage=2Gi/);
});

test("baseline rejects hosts in probes, and an unmasked /proc outside a user namespace", async (t) => {
  const { create } = await start(t, { "pod-security.kubernetes.io/enforce": "baseline" });
  const probing = { ...containerWithCpu("1"), livenessProbe: { tcpSocket: { host: "db", port: 1 } } };
  assert.match(
    (await create("pods", "p", { containers: [probing] })).message,
    /container "c" uses probe or lifecycle host "db"/,
  );
  const spec = {
    hostUsers: false,
    containers: [{ ...containerWithCpu("1"), securityContext: { procMount: "Unmasked" } }],
  };
  assert.equal((await create("pods", "p", spec)).kind, "Pod");
  assert.match((await create("pods", "q", { ...spec, hostUsers: true })).message, /procMount/);
});
