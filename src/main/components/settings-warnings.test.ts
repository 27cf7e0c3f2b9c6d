/** Tests the warnings about settings, using a complete API server on a host in Tokyo. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { clusterSettings } from "#kube/contracts/cluster-settings.ts";
import { readSetting } from "#kube/client/cluster-settings.ts";
import { configMaps, cronJobs } from "#kube/kinds/resources.ts";
import { applyNewClusterDefaults } from "./new-cluster.ts";
import { writeLastSetting } from "#ops/undo/journal/last-setting.ts";
import { start } from "./config-map-rules.test-support.ts";

process.env["TZ"] = "Asia/Tokyo";

const template = { spec: { restartPolicy: "Never", containers: [{ name: "a", image: "a" }] } };
const nightly = {
  metadata: { namespace: "default", name: "nightly" },
  spec: { schedule: "0 3 * * *", jobTemplate: { spec: { template } } },
};

test("an upgraded cluster says that it keeps UTC", async (t) => {
  const { client, headers, status } = await start(t);
  assert.deepEqual(await status(), []);
  await client.create(cronJobs, nightly);
  for (const warnings of [headers, await status()])
    assert.match(warnings.join(), /run in UTC, not in this host's Asia\/Tokyo/);
});

test("a new cluster uses its first host's zone, and applies coredns-custom", async (t) => {
  const { client, configure, headers, status } = await start(t);
  await applyNewClusterDefaults(client, { state: "creating", initial: { podFailoverSeconds: 20 } });
  assert.equal(await readSetting(client, clusterSettings.cronJobTimeZone), "Asia/Tokyo");
  await client.create(cronJobs, nightly);
  await configure("coredns-custom", { "a.override": "rewrite name a b" });
  assert.deepEqual([...headers, ...(await status())], []);
});

test("ignored keys and stored invalid values are reported", async (t) => {
  const { configure, unchecked, status } = await start(t);
  await unchecked(() => configure("trivet-settings", { "audit-log": "true" }));
  await configure("coredns-custom", { "a.override": "whoami" });
  await configure("trivet-ingress", { "use-gzip": "true", "large-client-header-buffers": "8 1m" });
  assert.deepEqual(
    (await status()).map((each) => each.replace("ConfigMap kube-system/", "")),
    [
      'trivet-settings: data[audit-log]: Invalid value: "true": must be "on" or "off"',
      'coredns-custom: a.override, line 1 is ignored: "whoami" is not supported',
      "trivet-ingress: large-client-header-buffers is reduced to the maximum of 1m",
      "trivet-ingress: data[use-gzip]: unknown key, which is ignored",
    ],
  );
});

test("protections that were deleted are reported, but not those that the cluster never had", async (t) => {
  const { client, configure, unchecked, journal, status } = await start(t);
  await configure("trivet-settings", { "undo-history": "30d" });
  await writeLastSetting(journal, "30d");
  assert.deepEqual(await status(), []);
  await unchecked(() => client.delete(configMaps, "kube-system", "trivet-settings"));
  assert.match(
    (await status()).join(),
    /audit-log is missing.*volume-trash is missing.*settings set undo-history=30d/,
  );
});
