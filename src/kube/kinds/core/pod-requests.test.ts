import assert from "node:assert/strict";
import { test } from "node:test";
import type { Container, PodSpec } from "#kube/kinds/types/core-v1.d.ts";
import {
  formatQuantities,
  isResizing,
  podLimits,
  podRequests,
  newQosClass,
  qosClassOf,
  withOccupiedResources,
} from "./pod-requests.ts";

type Amounts = Record<string, string>;

function container(requests: Amounts, limits: Amounts = {}): Container {
  return { name: "c", resources: { requests, limits } };
}

test("an init container runs beside the sidecars before it, and containers beside all of them", () => {
  const sidecar = { ...container({ cpu: "1", memory: "1Gi" }), restartPolicy: "Always" };
  const initContainers = [sidecar, container({ cpu: "5" }), sidecar];
  const spec = { initContainers, containers: [container({ cpu: "1", memory: "512Mi" })] };
  assert.deepEqual(formatQuantities(podRequests(spec)), { cpu: "6", memory: "2560Mi" });
});

test("pod-level requests replace the containers' total, and overhead is added", () => {
  const spec = {
    resources: { requests: { cpu: "2" } },
    overhead: { cpu: "100m", memory: "1Mi" },
    containers: [container({ cpu: "1", "example.com/card": "1" })],
  };
  assert.deepEqual(formatQuantities(podRequests(spec)), {
    cpu: "2100m",
    memory: "1Mi",
    "example.com/card": "1",
  });
});

test("overhead raises only limits that are set and not zero", () => {
  const overhead = { cpu: "1", memory: "1Mi", "ephemeral-storage": "1Mi" };
  const spec = { overhead, containers: [container({}, { cpu: "0", memory: "1Mi" })] };
  assert.deepEqual(formatQuantities(podLimits(spec)), { cpu: "0", memory: "2Mi" });
});

test("the QoS class depends on the positive CPU and memory amounts", () => {
  const both = { cpu: "1", memory: "1Gi" };
  const fixed = container(both, both);
  const cases: [PodSpec, string][] = [
    [{ containers: [container({ cpu: "0", "example.com/card": "1" })] }, "BestEffort"],
    [{ containers: [fixed] }, "Guaranteed"],
    [{ containers: [fixed], initContainers: [container({})] }, "Burstable"],
    [{ containers: [container({ ...both, cpu: "500m" }, both)] }, "Burstable"],
    [{ containers: [container({})], resources: { requests: both, limits: both } }, "Guaranteed"],
    [{ containers: [fixed], resources: { requests: both } }, "Burstable"],
    [{ containers: [fixed], resources: {} }, "Guaranteed"],
  ];
  for (const [spec, expected] of cases) assert.equal(newQosClass(spec), expected, JSON.stringify(spec));
});

test("a stored class matters only for empty pod-level resources, which once meant BestEffort", () => {
  const containers = [container({ cpu: "1" })];
  const classOf = (qosClass: string, fields = {}) =>
    qosClassOf({ spec: { containers, ...fields }, status: { qosClass } });
  assert.equal(classOf("BestEffort", { resources: {} }), "BestEffort");
  assert.equal(classOf("Burstable", { resources: {} }), "Burstable");
  // A client could once submit any class, which did not affect the cgroup.
  assert.equal(classOf("BestEffort"), "Burstable");
});

test("a pod whose pod-level requests were lowered occupies the old amount until the kubelet reports the new one", () => {
  const spec = { resources: { requests: { cpu: "1" } }, containers: [container({})] };
  const reporting = (cpu: string) => ({ containerStatuses: [], resources: { requests: { cpu } } });
  assert.equal(isResizing({ spec, status: reporting("2") }), true);
  assert.deepEqual(formatQuantities(podRequests(withOccupiedResources(spec, reporting("2")))), { cpu: "2" });
  assert.equal(isResizing({ spec, status: reporting("1") }), false);
});

test("the work for a pod's totals grows linearly with its init containers", () => {
  let reads = 0;
  const counted = (restartPolicy?: string): Container => ({
    name: "c",
    ...(restartPolicy && { restartPolicy }),
    get resources() {
      reads++;
      return { requests: { cpu: "1m" } };
    },
  });
  const initContainers = Array.from({ length: 400 }, (_, index) =>
    counted(index < 200 ? "Always" : undefined),
  );
  assert.deepEqual(formatQuantities(podRequests({ initContainers, containers: [] })), { cpu: "201m" });
  assert.ok(reads <= 4 * initContainers.length, `${reads} reads`);
});
