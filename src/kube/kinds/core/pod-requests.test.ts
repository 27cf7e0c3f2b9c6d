import assert from "node:assert/strict";
import { test } from "node:test";
import type { Container, PodSpec, PodStatus } from "#kube/kinds/types/core-v1.d.ts";
import {
  formatQuantities,
  isResizing,
  peakOf,
  podLimits,
  podRequests,
  newQosClass,
  qosClassOf,
  resizeStages,
} from "./pod-requests.ts";

type Amounts = Record<string, string>;

function container(requests: Amounts, limits: Amounts = {}): Container {
  return { name: "c", resources: { requests, limits } };
}

function occupied(spec: PodSpec, status: PodStatus, totalOf = podRequests): Amounts {
  return formatQuantities(peakOf(resizeStages(spec, status).map(totalOf)));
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
  assert.deepEqual(occupied(spec, reporting("2")), { cpu: "2" });
  assert.equal(isResizing({ spec, status: reporting("1") }), false);
});

test("during a resize, a pod occupies the largest of its totals, and not of each container's amounts", () => {
  const amounts = (cpu: string) => ({ requests: { cpu }, limits: { cpu } });
  const asking = (...cpus: string[]) => ({
    containers: cpus.map((cpu, at) => ({ name: `c${at}`, resources: amounts(cpu) })),
  });
  const containerStatuses = ["2", "1"].map((cpu, at) => ({
    name: `c${at}`,
    allocatedResources: { cpu },
    resources: amounts(cpu),
  }));
  const status = { containerStatuses } as unknown as PodStatus;
  const conditions = [{ type: "PodResizePending", status: "True", reason: "Infeasible" }];
  for (const totalOf of [podRequests, podLimits]) {
    assert.deepEqual(occupied(asking("1", "2"), status, totalOf), { cpu: "3" });
    assert.deepEqual(occupied(asking("1", "4"), status, totalOf), { cpu: "5" });
    assert.deepEqual(occupied(asking("1", "4"), { ...status, conditions }, totalOf), { cpu: "3" });
    // A container without a status counts with its desired amount in each total.
    assert.deepEqual(occupied(asking("1", "1", "1"), status, totalOf), { cpu: "4" });
    // Otherwise an infeasible resize would hide a container that has not started from quotas and the scheduler.
    assert.deepEqual(occupied(asking("1", "4", "1"), { ...status, conditions }, totalOf), { cpu: "4" });
  }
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
