import assert from "node:assert/strict";
import { test } from "node:test";
import { TestApi } from "#apiserver/server/test-api.test-support.ts";
import { pods } from "#kube/kinds/resources.ts";
import { evictPods } from "./drain.ts";

test("a budget holds up the whole drain, and pods that nothing would replace stay", async () => {
  const api = new TestApi();
  const owners = {
    guarded: "StatefulSet",
    web: "ReplicaSet",
    agent: "DaemonSet",
    static: "Node",
    bare: undefined,
  };
  for (const [name, kind] of Object.entries(owners)) {
    const ownerReferences = kind ? [{ apiVersion: "v1", kind, name, uid: name, controller: true }] : [];
    api.put("pods", {
      metadata: { namespace: "default", name, labels: { app: name }, ownerReferences },
      spec: { nodeName: "n1", terminationGracePeriodSeconds: 0, containers: [{ name: "c", image: "i" }] },
      status: { phase: "Running", conditions: [{ type: "Ready", status: "True" }] },
    });
  }
  const allow = (disruptionsAllowed: number) =>
    api.put("poddisruptionbudgets", {
      metadata: { namespace: "default", name: "budget", generation: 1 },
      spec: { minAvailable: 1, selector: { matchLabels: { app: "guarded" } } },
      status: {
        observedGeneration: 1,
        disruptionsAllowed,
        currentHealthy: 1,
        desiredHealthy: 1,
        expectedPods: 1,
      },
    });
  const left = async () => (await api.client.list(pods)).items.map(({ metadata }) => metadata.name);

  allow(0);
  assert.match(
    (await evictPods(api.client, "n1"))!,
    /^pod default\/guarded cannot be evicted: The disruption budget budget needs/,
  );
  assert.equal((await left()).length, 5);

  allow(1);
  assert.equal(await evictPods(api.client, "n1"), "pod default/guarded is terminating");
  assert.equal(await evictPods(api.client, "n1"), "pod default/web is terminating");
  assert.equal(await evictPods(api.client, "n1"), undefined);
  assert.deepEqual(await left(), ["agent", "bare", "static"]);
});
