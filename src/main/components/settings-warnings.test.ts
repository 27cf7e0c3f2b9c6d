/** Tests the warnings about settings, using a complete API server on a host in Tokyo. */
import assert from "node:assert/strict";
import { test } from "node:test";
import type { TestContext } from "node:test";
import { testServer } from "#apiserver/server/server.test-support.ts";
import { configMaps, cronJobs } from "#control-plane/controllers/kubernetes.ts";
import { createClient } from "#kube/client/client.ts";
import { clusterSettings } from "#kube/contracts/cluster-settings.ts";
import { readSetting } from "#kube/client/cluster-settings.ts";
import { MemoryBackend } from "#lib/backend/memory-backend.ts";
import { applyNewClusterDefaults } from "./new-cluster.ts";
import { SettingsWarnings } from "./settings-warnings.ts";

process.env["TZ"] = "Asia/Tokyo";

const template = { spec: { restartPolicy: "Never", containers: [{ name: "a", image: "a" }] } };
const nightly = {
  metadata: { namespace: "default", name: "nightly" },
  spec: { schedule: "0 3 * * *", jobTemplate: { spec: { template } } },
};

test("an upgraded cluster says that it keeps UTC and ignores coredns-custom", async (t) => {
  const { client, configure, headers, status } = await start(t);
  assert.deepEqual(await status(), []);
  await client.create(cronJobs, nightly);
  await configure("coredns-custom", { "a.override": "rewrite name a b" });
  for (const warnings of [headers, await status()])
    assert.match(
      warnings.join(),
      /run in UTC, not in this host's Asia\/Tokyo.*coredns-custom: all keys are ignored/,
    );
});

test("a new cluster uses its first host's zone, and applies coredns-custom", async (t) => {
  const { client, configure, headers, status } = await start(t);
  await applyNewClusterDefaults(client, { state: "creating", initial: { podFailoverSeconds: 20 } });
  assert.equal(await readSetting(client, clusterSettings.cronJobTimeZone), "Asia/Tokyo");
  await client.create(cronJobs, nightly);
  await configure("coredns-custom", { "a.override": "rewrite name a b" });
  assert.deepEqual([...headers, ...(await status())], []);
});

test("ignored keys and invalid values are reported", async (t) => {
  const { configure, headers, status } = await start(t);
  await configure("trivet-settings", { "coredns-custom": "on", "cronjob-time-zone": "Tokyo" });
  await configure("coredns-custom", { "a.override": "whoami" });
  await configure("trivet-ingress", {
    "acme-email": "a@example.org",
    "use-gzip": "true",
    "large-client-header-buffers": "8 1m",
    "proxy-buffer-size": "64 KB",
  });
  assert.equal(headers.length, 3);
  assert.deepEqual(
    (await status()).map((each) => each.replace("ConfigMap kube-system/", "")),
    [
      'coredns-custom: a.override, line 1 is ignored: "whoami" is not supported',
      "trivet-ingress: these keys are not implemented and are ignored: use-gzip",
      "trivet-ingress: large-client-header-buffers is reduced to the maximum of 1m",
      'trivet-ingress: proxy-buffer-size is ignored: it must be a size such as "128k" or "4 128k"',
      'trivet-settings: cronjob-time-zone: unknown time zone "Tokyo", so CronJobs use UTC',
    ],
  );
});

async function start(t: TestContext) {
  const backend = new MemoryBackend();
  const warnings: SettingsWarnings = new SettingsWarnings(() => server.registry, "cluster.local");
  const server = testServer({ backend, extraAdmission: [warnings] });
  t.after(async () => {
    await server.close();
    await backend.close();
  });
  await server.ready();
  const headers: string[] = [];
  const client = createClient({
    async transport(request) {
      const response = await server.handler({
        ...request,
        user: { name: "admin", groups: ["system:masters"] },
      });
      if (response.headers["warning"]) headers.push(String(response.headers["warning"]));
      return response;
    },
    userAgent: "test",
  });
  const configure = (name: string, data: object) =>
    client.create(configMaps, { metadata: { namespace: "kube-system", name }, data });
  return { client, configure, headers, status: () => warnings.ofCluster() };
}
