import assert from "node:assert/strict";
import { test } from "node:test";
import { TestApi } from "#apiserver/server/test-api.test-support.ts";
import { createClient } from "#kube/client/client.ts";
import { nodes, pods, serviceAccounts } from "#kube/kinds/resources.ts";
import { clockWithFastTimers } from "#lib/testing/clocks.test-support.ts";
import { silentLogger } from "#lib/testing/silent-logger.test-support.ts";
import { until } from "#lib/testing/until.test-support.ts";
import { Scraper } from "./scraper.ts";

test("a node cannot report the usage of another node's pod", async (t) => {
  const api = new TestApi();
  await api.client.create(nodes, { metadata: { name: "n1" } });
  await api.client.create(serviceAccounts, { metadata: { namespace: "default", name: "default" } });
  const usage = { name: "c", cpu: { usageCoreNanoSeconds: 1 }, memory: { workingSetBytes: 1 } };
  const reported: object[] = [];
  for (const nodeName of ["n1", "n2"]) {
    const { metadata } = await api.client.create(pods, {
      metadata: { namespace: "default", name: `on-${nodeName}` },
      spec: { nodeName, containers: [{ name: "c", image: "i" }] },
    });
    reported.push({ podRef: metadata, containers: [usage] });
  }
  const summary = { status: 200, headers: {}, body: Buffer.from(JSON.stringify({ pods: reported })) };
  const client = createClient({
    userAgent: "test",
    transport: async (request) => (request.path.endsWith("/stats/summary") ? summary : api.handler(request)),
  });
  const scraper = new Scraper({ client, clock: clockWithFastTimers(100), logger: silentLogger });
  t.after(() => scraper.close());
  await until(() => scraper.podMetrics("").length > 0, "two samples");
  assert.deepEqual(
    scraper.podMetrics("").map(({ metadata }) => metadata.name),
    ["on-n1"],
  );
});
