import assert from "node:assert/strict";
import { test } from "node:test";
import { cachedSettings } from "#apiserver/registry/cached-settings.ts";
import { storedOf } from "#apiserver/registry/stored.ts";
import { clusterSettings } from "#kube/contracts/cluster-settings.ts";
import { valueIn } from "#kube/contracts/config-key.ts";
import { configMaps } from "#kube/kinds/resources.ts";
import { undoManager } from "#ops/undo/plan/step.ts";
import { start } from "./config-map-rules.test-support.ts";

const [namespace, name] = ["kube-system", "trivet-settings"];
const target = [configMaps, namespace, name] as const;
const settings = (data: object) => ({
  apiVersion: "v1",
  kind: "ConfigMap",
  metadata: { namespace, name },
  data,
});

const examples: [map: string, key: string, good: string, bad?: string][] = [
  [name, "volume-trash", "7d", "7"],
  [name, "undo-history", "10m", "9m"],
  [name, "pod-failover", "2m", "9s"],
  [name, "load-balancer-pool", "192.0.2.8/29, 2001:db8::1", "192.0.2.9-192.0.2.1"],
  [name, "cronjob-time-zone", "Asia/Tokyo", "Tokyo"],
  [name, "cluster-name", "prod", "lab-prod"],
  ["trivet-addons", "fencing", "enabled", "true"],
  ["trivet-images", "catalogue.json", '{"images": [], "newer": 1}', '{"images": [1]}'],
  ["kube-dns", "hosts", "192.0.2.7 printer", "printer"],
  ["trivet-ingress", "enable-real-ip", "False", "yes"],
  ["trivet-ingress", "proxy-real-ip-cidr", "", "10.0.0.0/33"],
  ["trivet-ingress", "proxy-buffer-size", "128k", "64 KB"],
  ["trivet-ingress", "acme-orders-per-namespace", "0", "-1"],
  ["trivet-ingress", "acme-directory", "https://ca.example/dir", "ca.example"],
  ["trivet-ingress-acme", "acme-ledger", "{}", "{"],
  ["trivet-ingress-hostnames", "hostname-claims", "a.example shop\n"],
  ["trivet-rebalance", "n1", "2026-01-01T00:00:00Z/..", "down"],
  ["trivet-rebalance", "lastMove", "2026-01-01T00:00:00Z Deployment shop/web", "web"],
  ["trivet-registry", "primary", "n1"],
];

test("each ConfigMap accepts valid values and rejects others, but only in kube-system", async (t) => {
  const { client, headers } = await start(t);
  for (const [map, key, good, bad] of examples) {
    const create = (text: string, where = namespace) =>
      client.create(
        configMaps,
        { metadata: { namespace: where, name: map }, data: { [key]: text } },
        { dryRun: true },
      );
    await create(good);
    if (bad === undefined) continue;
    await assert.rejects(create(bad), { reason: "Invalid" }, key);
    await create(bad, "default");
  }
  assert.deepEqual(headers, []);
});

test("every verb rejects an invalid value with one error", async (t) => {
  const { client } = await start(t);
  const bad = settings({ "audit-log": "true" });
  const message = `ConfigMap "${name}" is invalid: data[audit-log]: Invalid value: "true": must be "on" or "off"`;
  await assert.rejects(client.create(configMaps, bad), { message });
  await client.create(configMaps, settings({}));
  await assert.rejects(client.update(configMaps, bad), { message });
  for (const type of ["merge", "apply"] as const)
    await assert.rejects(client.patch(...target, type, bad, { fieldManager: "test" }), { message });
  await assert.rejects(client.patch(...target, "merge", { binaryData: { "audit-log": "b24=" } }), /in data/);
  await assert.rejects(client.patch(...target, "merge", { immutable: true }), /immutable: Forbidden/);
});

test("undo restores an invalid value, which then blocks no other change", async (t) => {
  const { client, headers } = await start(t);
  await client.create(configMaps, settings({ "audit-log": "true" }), { fieldManager: undoManager });
  await client.patch(...target, "merge", settings({ "volume-trash": "1h", constructor: "on" }));
  assert.match(headers[1]!, /audit-log\]: Invalid value.*constructor\]: unknown key/);
  await assert.rejects(client.patch(...target, "merge", settings({ "audit-log": "yes" })), /Invalid value/);
});

test("a write that omits a retention keeps it if the default is shorter", async (t) => {
  const { client, headers } = await start(t);
  const apply = (data: object) => client.patch(...target, "apply", settings(data), { fieldManager: "test" });
  await apply({ "volume-trash": "7d", "undo-history": "1d", "audit-log": "on", "vxlan-filter": "off" });
  for (const write of [
    () => apply({}),
    () => client.update(configMaps, settings({})),
    () => client.patch(...target, "merge", { data: null }),
  ]) {
    assert.deepEqual((await write())["data"], { "volume-trash": "7d" });
    assert.match(headers.pop()!, /volume-trash keeps its value/);
  }
});

test("a deletion is rejected if it would change a setting", async (t) => {
  const { client, configure } = await start(t);
  await configure(name, { "volume-trash": "7d" });
  await assert.rejects(client.delete(...target), /would reset volume-trash/);
  await assert.rejects(client.deleteCollection(configMaps, { namespace }), /would reset volume-trash/);
  await client.update(configMaps, settings({ "volume-trash": "24h" }));
  await client.delete(...target);
  await configure("trivet-addons", { fencing: "enabled" });
  await assert.rejects(client.delete(configMaps, namespace, "trivet-addons"), /would turn off fencing/);
});

test("settings that an earlier release made immutable are reported, and can be replaced", async (t) => {
  const { client, unchecked, status } = await start(t);
  await unchecked(() => client.create(configMaps, { ...settings({ "audit-log": "off" }), immutable: true }));
  assert.match((await status()).join(), /immutable/);
  await client.delete(...target);
});

test("the audit log is on while the settings cannot be decrypted", async (t) => {
  const { registry } = await start(t);
  const { cache } = storedOf(registry.builtIn("", "configmaps"));
  const stored = { value: new Uint8Array(), createRevision: 1, modRevision: 1, version: 1, lease: "0" };
  cache.replace(
    [{ ...stored, key: `${cache.keyPrefix}${namespace}/${name}`, failure: new Error("no key") }],
    1,
  );
  assert.equal(valueIn(cachedSettings(registry), clusterSettings.auditLog), true);
});
