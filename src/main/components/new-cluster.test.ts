/**
 * Tests that a cluster's settings determine the tolerations of its pods, using a complete API server. The pod
 * failover time runs from a node's failure until its pods run elsewhere. The unreachable toleration is 13 seconds
 * shorter, to allow for detecting the failure and starting the pods.
 */
import assert from "node:assert/strict";
import { test } from "node:test";
import type { TestContext } from "node:test";
import { enabledAddonsIn } from "#addons/manager/state.ts";
import { testServer } from "#apiserver/server/server.test-support.ts";
import { MemoryBackend } from "#lib/backend/memory-backend.ts";
import { createClient } from "#kube/client/client.ts";
import { clusterSettings } from "#kube/contracts/cluster-settings.ts";
import { readSetting, writeSetting } from "#kube/client/cluster-settings.ts";
import type { Client } from "#kube/client/types.ts";
import { configMaps, nodes, pods, serviceAccounts } from "#kube/kinds/resources.ts";
import type { Pod } from "#kube/kinds/resources.ts";
import type { Toleration } from "#kube/kinds/types/core-v1.d.ts";
import { applyNewClusterDefaults } from "./new-cluster.ts";

const initial = { podFailover: "off" } as const;

async function start(t: TestContext, hasControllers = true): Promise<Client> {
  const backend = new MemoryBackend();
  const server = testServer({ backend, hasControllers });
  t.after(async () => {
    await server.close();
    await backend.close();
  });
  await server.ready();
  const user = { name: "admin", groups: ["system:masters"] };
  const client = createClient({
    transport: (request) => server.handler({ ...request, user }),
    userAgent: "test",
  });
  await client.create(serviceAccounts, { metadata: { name: "default", namespace: "default" } });
  return client;
}

/** Creates a pod and returns its `tolerationSeconds`: its own first, then those for not-ready and unreachable. */
async function tolerationSecondsOf(client: Client, ...tolerations: Toleration[]): Promise<unknown> {
  const pod = await client.create<Pod>(pods, {
    metadata: { generateName: "web-", namespace: "default" },
    spec: { tolerations, containers: [{ name: "web", image: "web" }] },
    status: {},
  });
  return pod.spec.tolerations?.map((each) => each.tolerationSeconds);
}

test("a new cluster stores no setting, and has the defaults, even if its first start is repeated", async (t) => {
  const client = await start(t);
  for (let starts = 0; starts < 2; starts++)
    await applyNewClusterDefaults(client, { state: "creating", initial: {} });
  assert.deepEqual((await client.get(configMaps, "kube-system", "trivet-settings")).data ?? {}, {});
  assert.deepEqual(await tolerationSecondsOf(client), [300, 7]);
  assert.equal(await readSetting(client, clusterSettings.undoHistory), "7d");
  assert.equal(await readSetting(client, clusterSettings.priorityAndFairness), true);
  assert.deepEqual(
    [...enabledAddonsIn(await client.get(configMaps, "kube-system", "trivet-addons"))],
    ["eviction", "image-collection", "image-sharing", "loadbalancer", "rebalance", "storage"],
  );
  const own = { key: "node.kubernetes.io/unreachable", operator: "Exists", effect: "NoExecute" };
  assert.deepEqual(await tolerationSecondsOf(client, { ...own, tolerationSeconds: 90 }), [90, 300]);
  assert.deepEqual(await tolerationSecondsOf(client, { operator: "Exists" }), [undefined]);
});

test("only the first start stores the chosen time, not a restart, a join or an external datastore that is in use", async (t) => {
  const client = await start(t);
  await applyNewClusterDefaults(client, { state: "ready", initial });
  await applyNewClusterDefaults(client, { state: "creating" });
  await client.create(nodes, { metadata: { name: "older" } });
  await applyNewClusterDefaults(client, { state: "creating", initial });
  assert.deepEqual(await tolerationSecondsOf(client), [300, 7]);
  await client.delete(nodes, undefined, "older");
  await applyNewClusterDefaults(client, { state: "creating", initial });
  assert.deepEqual(await tolerationSecondsOf(client), [300, 300]);
});

test("new pods follow the setting, and an invalid value is ignored", async (t) => {
  const client = await start(t);
  for (const [seconds, expected] of [
    [60, [300, 47]],
    [undefined, [300, 7]],
    ["off", [300, 300]],
    [10, [300, 1]],
    [-5, [300, 7]],
    [3600, [3587, 3587]],
  ] as const) {
    await writeSetting(client, clusterSettings.podFailover, seconds);
    assert.deepEqual(await tolerationSecondsOf(client), expected);
  }
});

test("an API server without controllers gives pods upstream's tolerations", async (t) => {
  assert.deepEqual(await tolerationSecondsOf(await start(t, false)), [300, 300]);
});
