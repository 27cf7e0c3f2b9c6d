/** Sends input that has misled upstream's API server, or the controllers behind it (docs/reference/cves.md). */
import assert from "node:assert/strict";
import { createServer } from "node:http";
import { connect } from "node:net";
import { after, beforeEach, test } from "node:test";
import { AutoscalingFixture } from "#control-plane/controllers/scaling/autoscaling.test-support.ts";
import { createClient } from "#kube/client/client.ts";
import { listenOnFreePort } from "#lib/testing/free-port.test-support.ts";
import { until } from "#lib/testing/until.test-support.ts";
import { jsonClient, testServer } from "./server.test-support.ts";

/** A kubelet that redirects every request to itself. */
const kubeletRequests: string[] = [];
const kubelet = createServer(({ url = "" }, response) => {
  kubeletRequests.push(url);
  response.writeHead(302, { location: `http://127.0.0.1:${port}/elsewhere` }).end();
});
const port = await listenOnFreePort(kubelet);
const api = testServer({
  agentDialer: { dial: async () => ({ socket: connect(port, "127.0.0.1"), host: "n" }) },
});
beforeEach(() => void kubeletRequests.splice(0));
after(async () => {
  await api.close();
  kubelet.close().closeAllConnections();
});
const send = jsonClient(api);
const admin = { name: "admin", groups: ["system:masters"] };
const client = createClient({ transport: api.handler, userAgent: "test", user: admin });
const namespace = "/api/v1/namespaces/default";
const containers = [{ name: "c", image: "i" }];

async function create(path: string, name: string, fields: object = {}) {
  const { status, body } = await send("POST", path, { metadata: { name }, ...fields });
  assert.equal(status, 201, body.message);
  return body;
}

await create(`${namespace}/serviceaccounts`, "default");
const node = await create("/api/v1/nodes", "n", {
  status: { addresses: [{ type: "InternalIP", address: "192.0.2.1" }] },
});
await create(`${namespace}/pods`, "p", { spec: { nodeName: "n", containers } });

test("an object's name cannot leave its storage prefix", async () => {
  // A role's name has no other restriction.
  for (const name of ["..", ".", "../../secrets/default/a", "a/b", "%2e%2e"]) {
    const roles = "/apis/rbac.authorization.k8s.io/v1/namespaces/default/roles";
    assert.equal((await send("POST", roles, { metadata: { name } })).status, 422, name);
  }
});

test("a custom resource is not read through a path that leads to another kind", async () => {
  const group = "example.com";
  const versions = [
    { name: "v1", served: true, storage: true, schema: { openAPIV3Schema: { type: "object" } } },
  ];
  for (const [plural, kind] of Object.entries({ notes: "Note", keys: "Key" }))
    await create("/apis/apiextensions.k8s.io/v1/customresourcedefinitions", `${plural}.${group}`, {
      spec: { group, scope: "Namespaced", names: { plural, kind }, versions },
    });
  const base = `/apis/${group}/v1/namespaces`;
  await until(async () => (await send("GET", `${base}/default/keys`)).status === 200, "keys to be served");
  const { metadata } = await create(`${base}/default/keys`, "hush", {
    apiVersion: `${group}/v1`,
    kind: "Key",
  });
  // A list of an earlier revision is read from the datastore instead of the kind's cache.
  await create(`${base}/default/notes`, "later", { apiVersion: `${group}/v1`, kind: "Note" });
  const exact = `?resourceVersion=${metadata.resourceVersion}&resourceVersionMatch=Exact`;
  for (const path of [
    "../notes",
    "%2E%2E/notes",
    "..%2Fkeys/notes",
    "..%2Fkeys%2Fdefault/notes",
    "default/notes/..%2F..%2Fkeys%2Fdefault%2Fhush",
  ])
    for (const query of ["", "?resourceVersion=0", "?limit=1", exact])
      assert.ok(!JSON.stringify(await send("GET", `${base}/${path}${query}`)).includes(metadata.uid), path);
});

test("a name from an owner reference cannot steer a controller's request to a subresource", async () => {
  const nodes = { group: "", version: "v1", plural: "nodes" };
  for (const name of ["n/proxy/a", "n%2Fproxy%2Fa", "../nodes/n/proxy/a", "n/proxy/a?", "n?watch=1"])
    await assert.rejects(client.get(nodes, undefined, name), { code: 404 }, name);
  assert.deepEqual(kubeletRequests, []);
});

test("the API server does not follow a kubelet's redirect", async () => {
  for (const path of [`${namespace}/pods/p/log`, "/api/v1/nodes/n/proxy/pods"]) {
    await assert.rejects(client.getPath(path));
    assert.equal(kubeletRequests.splice(0).length, 1, path);
  }
});

test("a log request can name only a container of its pod", async () => {
  for (const container of ["other", "../../kube-system/other/c", "c/../../other/c"]) {
    const { body } = await send("GET", `${namespace}/pods/p/log?container=${encodeURIComponent(container)}`);
    assert.equal(body.message, `container ${container} is not valid for pod p`);
  }
});

test("an endpoint cannot have a loopback or link-local address", async () => {
  const slices = "/apis/discovery.k8s.io/v1/namespaces/default/endpointslices";
  const metadata = { name: "e" };
  for (const ip of ["127.0.0.1", "169.254.0.1", "224.0.0.1", "0.0.0.0", "::1", "fe80::1", "::"]) {
    const addressType = ip.includes(":") ? "IPv6" : "IPv4";
    for (const { body } of [
      await send("POST", slices, { metadata, addressType, endpoints: [{ addresses: [ip] }] }),
      await send("POST", `${namespace}/endpoints`, { metadata, subsets: [{ addresses: [{ ip }] }] }),
    ])
      assert.match(body.message, /may not be (unspecified|in the (loopback|link-local))/, ip);
  }
});

test("a node's mirror pod cannot refer to a ResourceClaim", async () => {
  const metadata = {
    name: "mirror",
    annotations: { "kubernetes.io/config.mirror": "" },
    ownerReferences: [
      { apiVersion: "v1", kind: "Node", name: "n", uid: node.metadata.uid, controller: true },
    ],
  };
  const user = { name: "system:node:n", groups: ["system:nodes"] };
  for (const source of ["resourceClaimName", "resourceClaimTemplateName"]) {
    const spec = { nodeName: "n", containers, resourceClaims: [{ name: "gpu", [source]: "other" }] };
    const { body } = await send("POST", `${namespace}/pods`, { metadata, spec }, { user });
    assert.match(body.message, /can not create pods that reference resourceclaims/);
  }
});

test("a node cannot give its Node an owner, whose absence would delete it", async () => {
  const user = { name: "system:node:n", groups: ["system:nodes"] };
  const metadata = { ownerReferences: [{ apiVersion: "v1", kind: "Node", name: "gone", uid: "1" }] };
  for (const path of ["/api/v1/nodes/n", "/api/v1/nodes/n/status"]) {
    await send("PATCH", path, { metadata }, { user });
    assert.equal((await send("GET", path)).body.metadata.ownerReferences, undefined, path);
  }
});

test("an autoscaler's partial or malformed behavior is rejected, or is usable by the controller", async () => {
  const rules = [null, {}, 1, [], { StabilizationWindowSeconds: 5 }, { Policies: "a" }, { Policies: [null] }];
  const behaviors = [...rules, ...rules.flatMap((each) => [{ ScaleUp: each }, { ScaleDown: each }])];
  const autoscalers = (version: string) =>
    `/apis/autoscaling/${version}/namespaces/default/horizontalpodautoscalers`;
  const scaleTargetRef = { apiVersion: "apps/v1", kind: "Deployment", name: "web" };
  await create(autoscalers("v1"), "a", { spec: { scaleTargetRef, maxReplicas: 9 } });
  for (const each of behaviors) {
    const text = JSON.stringify(each);
    const annotations = { "autoscaling.alpha.kubernetes.io/behavior": text };
    const { status } = await send("PATCH", `${autoscalers("v1")}/a`, { metadata: { annotations } });
    assert.ok(status < 500, text);
    assert.equal((await send("GET", autoscalers("v1"))).status, 200, text);
    const { behavior } = (await send("GET", `${autoscalers("v2")}/a`)).body.spec;
    for (const desired of [1, 5]) {
      const fixture = new AutoscalingFixture(3, { behavior }).addPod("a", `${desired * 50}m`);
      fixture.sync();
      assert.ok([3, desired].includes(fixture.replicas), text);
      assert.equal(fixture.reason("ScalingActive"), "ValidMetricFound", text);
    }
  }
});
