/** Follows trivet-settings through an upgrade, using a complete API server with Trivet's admission. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { readSettingsData, writeSetting } from "#kube/client/cluster-settings.ts";
import type { Client } from "#kube/client/types.ts";
import { clusterSettings } from "#kube/contracts/cluster-settings.ts";
import { valueIn } from "#kube/contracts/config-key.ts";
import type { ConfigData, ConfigKey } from "#kube/contracts/config-key.ts";
import { mayRollBackAnnotation } from "#kube/contracts/rollback.ts";
import { configMaps, nodes } from "#kube/kinds/resources.ts";
import { start } from "../components/config-map-rules.test-support.ts";
import { migrateSettings } from "./settings.ts";

const { apiAddress, auditLog, loadBalancerPool, podFailover } = clusterSettings;
const target = [configMaps, "kube-system", "trivet-settings"] as const;
const explicit = { "audit-log": "on", "daily-backups": "off", "cronjob-time-zone": "UTC" };
const switches = { "huge-page-limits": "on", "coredns-custom": "off" };
const addresses = { apiAddress: "192.0.2.7", loadBalancerPool: "192.0.2.8/29" };
const renamed = { "api-address": "192.0.2.7", "load-balancer-pool": "192.0.2.8/29" };

const valuesOf = (data: ConfigData) =>
  Object.values<ConfigKey>(clusterSettings).map((each) => valueIn(data, each));

const examples: Record<string, [stored: ConfigData, migrated: ConfigData]> = {
  "renames keys, and removes the switches": [
    { ...explicit, ...switches, ...addresses, podFailoverSeconds: "45" },
    { ...explicit, ...renamed, "pod-failover": "45s" },
  ],
  "keeps a pod failover that was turned off": [switches, { "pod-failover": "off" }],
  "leaves a cluster that never had a failover time at the default": [addresses, renamed],
  "prefers what the previous release wrote last": [
    { "pod-failover": "off", podFailoverSeconds: "60" },
    { "pod-failover": "60s" },
  ],
  "leaves an invalid value where it is": [{ loadBalancerPool: "x" }, { loadBalancerPool: "x" }],
};

for (const [name, [stored, migrated]] of Object.entries(examples))
  test(`the migration ${name}`, async (t) => {
    const { client, configure, unchecked } = await start(t);
    await unchecked(() => configure("trivet-settings", stored));
    await migrateSettings(client);
    const map = await client.get(...target);
    assert.deepEqual(map.data, migrated);
    assert.deepEqual(valuesOf(stored), valuesOf(migrated), "readers see no difference");
    await migrateSettings(client);
    assert.deepEqual(await client.get(...target), map);
  });

const upgradingNodes = {
  "runs the previous release": { status: { nodeInfo: { kubeletVersion: "v1.37.0+trivet.0.5.0" } } },
  "can roll back": { metadata: { name: "n1", annotations: { [mayRollBackAnnotation]: "true" } } },
};

for (const [state, node] of Object.entries(upgradingNodes))
  test(`while a node ${state}, writes keep the form that the previous release reads`, async (t) => {
    const { client, configure, headers, status } = await start(t);
    await client.create(nodes, { metadata: { name: "n1" }, ...node });
    await configure("trivet-settings", { ...switches, "audit-log": "off", podFailoverSeconds: "45" });
    await writeSetting(client, apiAddress, addresses.apiAddress);
    await writeSetting(client, loadBalancerPool, addresses.loadBalancerPool);
    await writeSetting(client, podFailover, undefined);
    await writeSetting(client, auditLog, undefined);
    const expected = { ...switches, ...addresses, "audit-log": "on" };
    assert.deepEqual(await readSettingsData(client), { ...expected, podFailoverSeconds: "20" });
    await writeSetting(client, podFailover, "off");
    assert.deepEqual(await readSettingsData(client), { ...expected, "pod-failover": "off" });
    assert.deepEqual([...headers, ...(await status())], []);
    assert.deepEqual(await removeAll(client), { "audit-log": "on", "huge-page-limits": "on" });
  });

test("after the upgrade, obsolete keys get one warning, and a write replaces a former key", async (t) => {
  const { client, configure, status } = await start(t);
  await configure("trivet-settings", { apiAddress: "192.0.2.7", "coredns-custom": "off" });
  assert.deepEqual(await status(), [
    "ConfigMap kube-system/trivet-settings: obsolete keys: apiAddress was renamed to api-address; coredns-custom was removed, and its behavior is always on",
  ]);
  await writeSetting(client, apiAddress, "192.0.2.9");
  assert.deepEqual(await readSettingsData(client), { "api-address": "192.0.2.9", "coredns-custom": "off" });
  assert.deepEqual(await removeAll(client), {});
});

async function removeAll(client: Client): Promise<ConfigData> {
  await client.patch(...target, "merge", { data: null });
  return readSettingsData(client);
}
