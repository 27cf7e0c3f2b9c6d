import assert from "node:assert/strict";
import { test } from "node:test";
import { StatusError } from "#lib/base/errors.ts";
import type { Client } from "#kube/client/types.ts";
import { configMaps, pods } from "#kube/kinds/resources.ts";
import type { Resource } from "#kube/kinds/object.ts";
import { TestCluster } from "#control-plane/resilience/cluster.test-support.ts";
import { readReport } from "./resilience-report.ts";

function clientOf(cluster: TestCluster, failingResource?: Resource): () => Client {
  const list = (resource: Resource): Promise<unknown> =>
    resource === failingResource
      ? Promise.reject(new StatusError("Timeout", "timed out"))
      : Promise.resolve({ items: cluster.list(resource) });
  return () => ({ list }) as Client;
}

test("reports the failover setting and the risks, and still reports the setting if pods cannot be listed", async () => {
  const cluster = new TestCluster();
  cluster.put(configMaps, {
    metadata: { namespace: "kube-system", name: "trivet-settings" },
    data: { "pod-failover": "45s" },
  });
  cluster.deploy("web", "n1 n1");
  const { risks, ...rest } = await readReport(clientOf(cluster), false);
  assert.deepEqual(rest, { nodes: 3, podFailoverSeconds: 45, fencing: { enabled: false, notReady: [] } });
  assert.deepEqual(
    risks.map(({ kind, message }) => `${kind}: ${message}`),
    ["Deployment: all 2 replicas are on n1"],
  );
  const incomplete = "failed to list workloads: timed out";
  assert.deepEqual(await readReport(clientOf(cluster, pods), false), { ...rest, risks: [], incomplete });
});

test("does not list pods in a single-node cluster", async () => {
  assert.equal((await readReport(clientOf(new TestCluster(1), pods), false)).incomplete, undefined);
});
