import assert from "node:assert/strict";
import { test } from "node:test";
import { StatusError } from "#lib/base/errors.ts";
import type { Resource } from "#kube/kinds/object.ts";
import { ownedBy } from "#kube/kinds/resource/claim-consumers.ts";
import {
  deviceClasses,
  persistentVolumes,
  pods,
  resourceClaims,
  resourceQuotas,
} from "#kube/kinds/resources.ts";
import { resourceQuotaController } from "./resource-quota.ts";
import { World } from "./transcript.test-support.ts";

const namespace = "default";
const widgets: Resource = {
  group: "x.test",
  version: "v1",
  plural: "widgets",
  kind: "Widget",
  namespaced: true,
};

function setUp(hard: Record<string, string>, used: Record<string, string> = {}) {
  const world = new World();
  world.put(resourceQuotas, {
    metadata: { name: "q", namespace, creationTimestamp: "2020-01-01T00:00:00Z" },
    spec: { hard },
    status: { hard, used },
  });
  return {
    world,
    requeues: () =>
      world.runOnce(resourceQuotaController, "default/q").filter((line) => line.startsWith("requeue")),
    used: () => world.get(resourceQuotas, namespace, "q")?.status?.used,
  };
}

test("Events and cluster-scoped resources are neither counted nor waited for", () => {
  const { world, requeues, used } = setUp({ "count/persistentvolumes": "1", "count/events": "1", pods: "1" });
  world.put(persistentVolumes, { metadata: { name: "v" } });
  assert.deepEqual([requeues(), used()], [[], { pods: "0" }]);
});

test("the count of a deleted CRD is corrected within five minutes of its return", () => {
  const full = { "count/widgets.x.test": "2" };
  const { world, requeues, used } = setUp(full, full);
  assert.deepEqual(requeues(), ["requeue after 300000 ms"]);
  world.list(widgets);
  assert.deepEqual([requeues(), used()], [[], { "count/widgets.x.test": "0" }]);
});

test("a resource that cannot be listed does not delay the release of a stuck pod", () => {
  const { world, requeues } = setUp({ "count/widgets.x.test": "2", pods: "1" }, { pods: "1" });
  const deletionTimestamp = new Date(world.nowMs).toISOString();
  world.put(pods, { metadata: { name: "p", namespace, deletionTimestamp, deletionGracePeriodSeconds: 30 } });
  world.list(widgets);
  world.reject = ({ type }) => (type === "list" ? new StatusError("ServiceUnavailable", "down") : undefined);
  assert.deepEqual(requeues(), ["requeue after 30001 ms"]);
});

test("a pod's charge pays for only one extended resource claim, and only while the pod is charged", () => {
  const usage = (names: string[], status = {}, metadata = {}) => {
    const { world, requeues, used } = setUp({ "requests.x.test/gpu": "5" });
    world.put(deviceClasses, { metadata: { name: "gpu" }, spec: { extendedResourceName: "x.test/gpu" } });
    const pod = world.put(pods, {
      metadata: { name: "p", namespace, ...metadata },
      spec: { containers: [{ name: "c", resources: { requests: { "x.test/gpu": "1" } } }] },
      status,
    });
    const annotations = { "resource.kubernetes.io/extended-resource-claim": "true" };
    for (const name of names)
      world.put(resourceClaims, {
        metadata: { name, namespace, annotations, ownerReferences: ownedBy(pod) },
        spec: { devices: { requests: [{ name: "r", exactly: { deviceClassName: "gpu", count: 1 } }] } },
      });
    requeues();
    return used()?.["requests.x.test/gpu"];
  };
  const overdue = { deletionTimestamp: "2020-01-01T00:00:00Z", deletionGracePeriodSeconds: 30 };
  assert.deepEqual(
    [usage(["a"]), usage(["c", "a", "b"]), usage(["a"], { phase: "Succeeded" }), usage(["a"], {}, overdue)],
    ["1", "3", "1", "1"],
  );
});
