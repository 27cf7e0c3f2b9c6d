/** Tests which requests still succeed while the datastore refuses every write that obeys its quota. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { quotaError } from "#lib/backend/transaction.ts";
import type { HttpUser } from "#lib/base/http.ts";
import { createClient } from "#kube/client/client.ts";
import { configMaps, events, leases, namespaces, nodes, pods } from "#kube/kinds/resources.ts";
import { controllersUser } from "#apiserver/auth/own-identities.ts";
import { TestApi } from "../test-api.test-support.ts";

const refused = /database space exceeded/;
const named = (name: string, namespace = "default") => ({ metadata: { name, namespace } });
const labels = { metadata: { labels: { a: "b" } } };

function fullCluster() {
  const api = new TestApi();
  const transact = api.backend.transact.bind(api.backend);
  api.backend.transact = (each) => (each.obeysQuota ? Promise.reject(quotaError("full")) : transact(each));
  const as = (user: HttpUser) =>
    createClient({ transport: (each) => api.handler({ ...each, user }), userAgent: "test" });
  return { api, client: api.client, own: as(controllersUser) };
}

test("users cannot add data, but can renew leases, cordon nodes and change the cluster's settings", async () => {
  const { api, client } = fullCluster();
  api.put("configmaps", named("a"));
  api.put("leases", { ...named("a"), spec: {} });
  api.put("nodes", { metadata: { name: "n1" }, spec: {} });
  await assert.rejects(client.create(configMaps, named("b")), refused);
  await assert.rejects(client.create(configMaps, named("b", "kube-system")), refused);
  await assert.rejects(client.create(leases, named("b")), refused);
  await assert.rejects(client.patch(configMaps, "default", "a", "merge", labels), refused);
  await client.patch(leases, "default", "a", "merge", { spec: { holderIdentity: "b" } });
  await client.patch(nodes, undefined, "n1", "merge", { spec: { unschedulable: true } });
  await client.create(configMaps, named("trivet-example", "kube-system"));
});

test("a graceful deletion and a namespace's deletion can start and continue", async () => {
  const { api, client } = fullCluster();
  api.put("pods", {
    ...named("a", "shop"),
    spec: { nodeName: "n1", terminationGracePeriodSeconds: 30, containers: [{ name: "a", image: "a" }] },
  });
  api.put("configmaps", { metadata: { name: "a", namespace: "shop", finalizers: ["example.com/a"] } });
  api.put("namespaces", { metadata: { name: "shop" }, spec: { finalizers: ["kubernetes"] } });
  await client.delete(pods, "shop", "a");
  await client.delete(configMaps, "shop", "a", { propagationPolicy: "Foreground" });
  await client.patch(configMaps, "shop", "a", "merge", labels);
  await client.delete(namespaces, undefined, "shop");
  await client.patch(namespaces, undefined, "shop", "merge", labels);
  assert.ok(api.get("pods", "shop/a")?.metadata.deletionTimestamp);
});

test("the cluster's components can start and update, but create no events", async () => {
  const { api, own } = fullCluster();
  api.put("configmaps", named("a"));
  await own.patch(configMaps, "default", "a", "merge", labels);
  await own.create(configMaps, named("b"));
  await assert.rejects(
    own.create(events, { ...named("a"), involvedObject: { namespace: "default" } }),
    refused,
  );
});
