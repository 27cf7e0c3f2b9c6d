import assert from "node:assert/strict";
import { describe, test } from "node:test";
import type { Pod, PodStatus } from "../types.ts";
import { withMissingContainers } from "./container-history.ts";
import { container, exited, instance, podOf, sandbox, viewOf } from "./pod-fixture.test-support.ts";
import { computePodStatus } from "./pod-status.ts";
import type { StatusInput } from "./pod-status.ts";
import { emptyView } from "./runtime-view.ts";
import type { PodView } from "./runtime-view.ts";

function status(pod: Pod, view: PodView, overrides: Partial<StatusInput> = {}): PodStatus {
  return computePodStatus({
    pod,
    view,
    nowMs: Date.UTC(2026, 0, 1),
    hostIps: ["192.0.2.1"],
    ended: false,
    failure: undefined,
    resize: {},
    waiting: new Map(),
    ready: () => true,
    started: () => true,
    ...overrides,
  });
}

const conditionsOf = (result: PodStatus) =>
  Object.fromEntries((result.conditions ?? []).map((each) => [each.type, each.status]));

const ended = { ended: true };

function running(pod: Pod): Pod {
  return { ...pod, status: { phase: "Running" } };
}

describe("phase", () => {
  const phases: [string, Pod, PodView, string, Partial<StatusInput>?][] = [
    ["no containers yet", podOf({}), emptyView, "Pending"],
    ["running", podOf({}), viewOf([instance("main")]), "Running"],
    [
      "init container runs again in a new sandbox",
      running(podOf({ initContainers: [container("init")] })),
      viewOf(
        [instance("init", { sandboxId: "s-1" }), exited("main", 255)],
        [sandbox({ id: "s-1" }), sandbox({ ready: false })],
      ),
      "Pending",
    ],
    [
      "finished init container was removed",
      running(podOf({ initContainers: [container("init")] })),
      viewOf([exited("main", 1)]),
      "Running",
    ],
    [
      "one of two running",
      podOf({ containers: [container("main"), container("b")] }),
      viewOf([instance("main")]),
      "Pending",
    ],
    ["crashed, restarts", podOf({}), viewOf([exited("main", 1)]), "Running"],
    ["failed permanently", podOf({ restartPolicy: "Never" }), viewOf([exited("main", 1)]), "Failed", ended],
    ["succeeded", podOf({ restartPolicy: "Never" }), viewOf([exited("main", 0)]), "Succeeded", ended],
    [
      "finished, but a sidecar is still stopping",
      running(podOf({ restartPolicy: "Never" })),
      viewOf([exited("main", 0)]),
      "Running",
    ],
    ["init runs", podOf({ initContainers: [container("i")] }), viewOf([instance("i")]), "Pending"],
    [
      "init failed permanently",
      podOf({ restartPolicy: "Never", initContainers: [container("i")] }),
      viewOf([exited("i", 1)]),
      "Failed",
      ended,
    ],
    ["deleted and exited cleanly", podOf({}), viewOf([exited("main", 0)]), "Succeeded", { ended: true }],
    ["deleted and killed", podOf({}), viewOf([exited("main", 137)]), "Failed", { ended: true }],
  ];
  for (const [title, pod, view, expected, overrides] of phases)
    test(title, () => assert.equal(status(pod, view, overrides).phase, expected));
});

test("a new pod waits for its containers", () => {
  const result = status(podOf({}), emptyView);
  assert.deepEqual(result.containerStatuses?.[0]?.state, { waiting: { reason: "ContainerCreating" } });
  assert.deepEqual(conditionsOf(result), {
    PodReadyToStartContainers: "False",
    Initialized: "True",
    Ready: "False",
    ContainersReady: "False",
    PodScheduled: "True",
  });
  const ready = result.conditions?.find((each) => each.type === "Ready");
  assert.equal(ready?.message, "containers with unready status: [main]");
});

test("PodReadyToStartContainers says why it is false, and does not change once the pod has finished", () => {
  const why = (pod: Pod, view: PodView, overrides = {}) => {
    const { status: value, reason, message } = status(pod, view, overrides).conditions![0]!;
    return [value, reason, message].filter(Boolean).join(": ");
  };
  const withoutIp = viewOf([], [sandbox({ ips: [] })]);
  assert.equal(why(podOf({}), emptyView), "False: PodSandboxNotReady: no pod sandbox exists");
  assert.equal(why(podOf({}), withoutIp), "False: PodSandboxNotReady: pod sandbox has no IP address");
  assert.equal(why(podOf({ hostNetwork: true }), withoutIp), "True");
  const stopped = viewOf([exited("main", 0)], [sandbox({ ready: false })]);
  const finished = { ...podOf({}), status: status(podOf({}), stopped, ended) };
  assert.equal(why(finished, emptyView, ended), "False: PodSandboxNotReady: pod sandbox is not ready");
  finished.status.conditions = [{ type: "PodReadyToStartContainers", status: "False" }];
  assert.equal(why(finished, stopped, ended), "False");
});

test("app containers wait with PodInitializing while init containers run", () => {
  const result = status(podOf({ initContainers: [container("i")] }), viewOf([instance("i")]));
  assert.deepEqual(result.containerStatuses?.[0]?.state, { waiting: { reason: "PodInitializing" } });
  const initialized = result.conditions?.find((each) => each.type === "Initialized");
  assert.equal(initialized?.message, "containers with incomplete status: [i]");
});

test("a running pod is ready, with addresses", () => {
  const result = status(podOf({}), viewOf([instance("main")]));
  assert.equal(conditionsOf(result)["Ready"], "True");
  assert.equal(result.podIP, "10.42.0.5");
  assert.equal(result.hostIP, "192.0.2.1");
  assert.equal(result.containerStatuses?.[0]?.containerID, "containerd://main-0");
});

test("a container in back-off shows its last termination", () => {
  const waiting = new Map([["main", { reason: "CrashLoopBackOff", message: "back-off" }]]);
  const result = status(podOf({}), viewOf([exited("main", 3, { restartCount: 2 })]), { waiting });
  const main = result.containerStatuses?.[0];
  assert.deepEqual(main?.state, { waiting: { reason: "CrashLoopBackOff", message: "back-off" } });
  assert.equal(main?.lastState?.terminated?.exitCode, 3);
  assert.equal(main?.lastState?.terminated?.reason, "Error");
  assert.equal(main?.restartCount, 2);
});

test("a restarted container keeps its last termination state", () => {
  const old = exited("main", 137, { id: "main-old", reason: "OOMKilled" });
  const result = status(podOf({}), viewOf([instance("main", { id: "main-new", restartCount: 1 }), old]));
  assert.equal(result.containerStatuses?.[0]?.lastState?.terminated?.reason, "OOMKilled");
});

test("an unmet readiness gate keeps the pod unready", () => {
  const pod = podOf({ readinessGates: [{ conditionType: "example.com/lb" }] });
  const held = status(pod, viewOf([instance("main")]));
  const ready = held.conditions?.find((each) => each.type === "Ready");
  assert.equal(ready?.reason, "ReadinessGatesNotReady");
  assert.equal(conditionsOf(held)["ContainersReady"], "True");
  pod.status = { conditions: [{ type: "example.com/lb", status: "True" }] };
  assert.equal(conditionsOf(status(pod, viewOf([instance("main")])))["Ready"], "True");
});

test("transition times change only with the status", () => {
  const pod = podOf({});
  pod.status = status(pod, viewOf([instance("main")]));
  const later = status(pod, viewOf([instance("main")]), { nowMs: Date.UTC(2026, 0, 2), ready: () => false });
  const at = (type: string) => later.conditions?.find((each) => each.type === type)?.lastTransitionTime;
  assert.equal(at("PodScheduled"), "2026-01-01T00:00:00Z");
  assert.equal(at("Ready"), "2026-01-02T00:00:00Z");
});

test("a host-network pod has the node's address", () => {
  const result = status(podOf({ hostNetwork: true }), viewOf([instance("main")], [sandbox({ ips: [] })]));
  assert.equal(result.podIP, "192.0.2.1");
});

test("a pod that the kubelet terminates is Failed, with the reason", () => {
  const result = status(podOf({}), emptyView, {
    ended: true,
    failure: { reason: "Evicted", message: "no memory" },
  });
  assert.deepEqual([result.phase, result.reason, result.message], ["Failed", "Evicted", "no memory"]);
});

test("a created container that is removed is not reported as terminated", () => {
  const created = status(podOf({}), viewOf([instance("main", { phase: "created", startedAtMs: 0 })]));
  assert.deepEqual(created.containerStatuses?.[0]?.state, { waiting: { reason: "ContainerCreating" } });
  assert.deepEqual(withMissingContainers(viewOf([]), created).containers, []);
});

test("termination messages share 12 KiB and are truncated at a character boundary", () => {
  const names = ["a", "b", "c", "d", "e"];
  const pod = podOf({ restartPolicy: "Never", containers: names.map((name) => container(name)) });
  const messages = ["x".repeat(4096), "ä".repeat(2048), "short"];
  const view = viewOf(messages.map((message, at) => exited(names[at]!, 1, { message })));
  assert.deepEqual(
    status(pod, view).containerStatuses?.map(({ state }) => state?.terminated?.message),
    ["x".repeat(2457), "ä".repeat(1228), "short", undefined, undefined],
  );
});

test("a pod stays initialized if its sidecar exits before an app container has started", () => {
  const pod = podOf({ initContainers: [container("proxy", { restartPolicy: "Always" })] });
  const before = status(pod, viewOf([instance("proxy")]));
  const after = status({ ...pod, status: before }, viewOf([exited("proxy", 1)]));
  assert.deepEqual(
    [conditionsOf(before)["Initialized"], conditionsOf(after)["Initialized"]],
    ["True", "True"],
  );
});
