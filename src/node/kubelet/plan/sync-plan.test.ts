import assert from "node:assert/strict";
import { describe, test } from "node:test";
import type { Pod } from "../types.ts";
import { container, exited, instance, podOf, sandbox, viewOf } from "./pod-fixture.test-support.ts";
import { emptyView } from "./runtime-view.ts";
import type { PodView } from "./runtime-view.ts";
import { planPodSync } from "./sync-plan.ts";
import type { SyncInput } from "./sync-plan.ts";

function plan(pod: Pod, view: PodView, overrides: Partial<SyncInput> = {}) {
  const result = planPodSync({
    pod,
    view,
    nowMs: 20_000,
    backoff: () => undefined,
    probeFailed: () => undefined,
    started: () => true,
    ...overrides,
  });
  return {
    ...result,
    starts: result.start.map((step) => `${step.kind} ${step.container.name} ${step.restartCount}`),
    stops: result.stop.map((step) => step.message),
  };
}

describe("a new pod", () => {
  test("gets a sandbox and all its containers in one sync", () => {
    const { createSandbox, starts, stopPod } = plan(
      podOf({ containers: [container("a"), container("b")] }),
      emptyView,
    );
    assert.equal(createSandbox, 0);
    assert.equal(stopPod, false);
    assert.deepEqual(starts, ["app a 0", "app b 0"]);
  });

  test("starts with its first init container only", () => {
    const pod = podOf({ initContainers: [container("i1"), container("i2")] });
    assert.deepEqual(plan(pod, emptyView).starts, ["init i1 0"]);
  });
});

test("a container in an unknown state is stopped, and nothing starts until its exit is known", () => {
  for (const restartPolicy of ["Never", "Always"]) {
    const { stops, starts } = plan(
      podOf({ restartPolicy }),
      viewOf([instance("main", { phase: "unknown" })]),
    );
    assert.deepEqual(
      [stops, starts],
      [['Container is in "unknown" state, try killing it before restart'], []],
    );
  }
});

describe("a sandbox that died", () => {
  const dead = sandbox({ ready: false });

  test("is replaced, and everything starts again", () => {
    const { createSandbox, stopPod, starts } = plan(podOf({}), viewOf([instance("main")], [dead]));
    assert.equal(createSandbox, 1);
    assert.equal(stopPod, true);
    assert.deepEqual(starts, ["app main 1"]);
    assert.deepEqual(plan(podOf({}), viewOf([exited("main", 137)], [dead])).starts, ["app main 1"]);
  });

  test("is not replaced if the restart policy forbids a restart", () => {
    const never = plan(podOf({ restartPolicy: "Never" }), viewOf([exited("main", 1)], [dead]));
    assert.equal(never.createSandbox, undefined);
    const done = plan(podOf({ restartPolicy: "OnFailure" }), viewOf([exited("main", 0)], [dead]));
    assert.equal(done.createSandbox, undefined);
  });
});

describe("init containers", () => {
  const pod = podOf({ initContainers: [container("i1"), container("i2")] });

  test("run one after another", () => {
    assert.deepEqual(plan(pod, viewOf([instance("i1")])).starts, []);
    assert.deepEqual(plan(pod, viewOf([exited("i1", 0)])).starts, ["init i2 0"]);
    assert.deepEqual(plan(pod, viewOf([exited("i2", 0), exited("i1", 0)])).starts, ["app main 0"]);
  });

  test("are retried when they fail, unless the policy is Never", () => {
    assert.deepEqual(plan(pod, viewOf([exited("i1", 1)])).starts, ["init i1 1"]);
    const never = podOf({ restartPolicy: "Never", initContainers: [container("i1")] });
    const failed = plan(never, viewOf([exited("i1", 1)]));
    assert.deepEqual([failed.starts, failed.stopPod], [[], true]);
  });

  test("do not run again once an app container was created", () => {
    assert.deepEqual(plan(pod, viewOf([instance("main")])).starts, []);
  });
});

describe("sidecars", () => {
  const sidecar = container("proxy", { restartPolicy: "Always" });
  const pod = podOf({ initContainers: [sidecar, container("i2")] });

  test("let the next container start once they have started", () => {
    const view = viewOf([instance("proxy")]);
    assert.deepEqual(plan(pod, view, { started: () => false }).starts, []);
    assert.deepEqual(plan(pod, view).starts, ["init i2 0"]);
  });

  test("are restarted while app containers run", () => {
    assert.deepEqual(plan(pod, viewOf([instance("main"), exited("proxy", 0)])).starts, ["sidecar proxy 1"]);
  });

  test("are stopped when the app containers have finished", () => {
    const job = podOf({ restartPolicy: "Never", initContainers: [sidecar] });
    assert.equal(plan(job, viewOf([exited("main", 0), instance("proxy")])).stopPod, true);
  });
});

describe("restarts", () => {
  test("wait for the back-off, with upstream's message", () => {
    const backoff = () => ({ waitMs: 20_000, updatedAtMs: 9_000 });
    const result = plan(podOf({}), viewOf([exited("main", 1)]), { backoff });
    assert.deepEqual(result.starts, []);
    assert.equal(result.wakeAfterMs, 10_000);
    assert.deepEqual(result.waiting.get("main"), {
      reason: "CrashLoopBackOff",
      message: "back-off 20s restarting failed container=main pod=web_shop(u-1)",
    });
    assert.deepEqual(plan(podOf({}), viewOf([exited("main", 1)]), { backoff, nowMs: 30_000 }).starts, [
      "app main 1",
    ]);
  });

  test("follow the policy", () => {
    const failed = viewOf([exited("main", 1)]);
    const done = viewOf([exited("main", 0)]);
    assert.deepEqual(plan(podOf({ restartPolicy: "OnFailure" }), failed).starts, ["app main 1"]);
    assert.equal(plan(podOf({ restartPolicy: "OnFailure" }), done).stopPod, true);
    assert.equal(plan(podOf({ restartPolicy: "Never" }), failed).stopPod, true);
    assert.deepEqual(plan(podOf({}), done).starts, ["app main 1"]);
  });

  test("follow a failed probe", () => {
    const result = plan(podOf({}), viewOf([instance("main")]), { probeFailed: () => "liveness" });
    assert.deepEqual(result.stops, ["Container main failed liveness probe, will be restarted"]);
    assert.deepEqual(result.starts, ["app main 1"]);
    const never = plan(podOf({ restartPolicy: "Never" }), viewOf([instance("main")]), {
      probeFailed: () => "liveness",
    });
    assert.deepEqual(never.stops, ["Stopping container main"]);
    assert.deepEqual(never.starts, []);
  });

  test("back off after failed probes as they do after crashes", () => {
    const view = viewOf([instance("main", { restartCount: 2 }), exited("main", 137, { restartCount: 1 })]);
    const result = plan(podOf({}), view, {
      probeFailed: () => "liveness",
      backoff: () => ({ waitMs: 20_000, updatedAtMs: 9_000 }),
    });
    assert.deepEqual(
      [result.stops.length, result.starts, result.waiting.get("main")?.reason],
      [1, [], "CrashLoopBackOff"],
    );
  });

  test("follow a changed image", () => {
    const pod = podOf({ containers: [container("main", { image: "trivet.local/demo:2" })] });
    const result = plan(pod, viewOf([instance("main")]));
    assert.deepEqual(result.stops, ["Container main definition changed, will be restarted"]);
    assert.deepEqual(result.starts, ["app main 1"]);
  });
});

test("a running pod is left alone", () => {
  const result = plan(podOf({}), viewOf([instance("main")]));
  assert.deepEqual(
    [result.starts, result.stops, result.stopPod, result.createSandbox],
    [[], [], false, undefined],
  );
});

test("ephemeral containers start once and never again", () => {
  const pod = podOf({ ephemeralContainers: [{ name: "debug", image: "trivet.local/demo:1" }] });
  assert.deepEqual(plan(pod, viewOf([instance("main")])).starts, ["ephemeral debug 0"]);
  assert.deepEqual(plan(pod, viewOf([exited("debug", 1), instance("main")])).starts, []);
});

describe("a rule that restarts all containers", () => {
  const restartPolicyRules = [
    { action: "RestartAllContainers", exitCodes: { operator: "NotIn", values: [0] } },
  ];
  const apps = ["main", "other"].map((name) =>
    container(name, { restartPolicy: "Never", restartPolicyRules }),
  );
  const pod = podOf({ restartPolicy: "Never", initContainers: [container("init")], containers: apps });
  const first = [exited("main", 1), exited("init", 0)];

  test("kills the other containers before it restarts the first init container", () => {
    const { stop, starts } = plan(pod, viewOf([instance("other"), ...first]));
    assert.deepEqual(
      [stop.map((each) => [each.container.name, each.isForced]), starts],
      [[["other", true]], []],
    );
    assert.deepEqual(plan(pod, viewOf([exited("other", 137), ...first])).starts, ["init init 1"]);
  });

  test("is not triggered again by the exits that it caused", () => {
    const again = exited("init", 0, { id: "init-1", restartCount: 1, round: 1 });
    const { start } = plan(pod, viewOf([again, exited("other", 137), ...first]));
    assert.deepEqual(
      start.map((each) => [each.container.name, each.round]),
      [
        ["main", 1],
        ["other", 1],
      ],
    );
  });
});

test("after the sandbox dies, each container's own policy decides whether it restarts", () => {
  const containers = [container("once"), container("kept", { restartPolicy: "Always" })];
  const view = viewOf([instance("once"), instance("kept")], [sandbox({ ready: false })]);
  assert.deepEqual(plan(podOf({ restartPolicy: "Never", containers }), view).starts, ["app kept 1"]);
});

describe("a sidecar that crashes during initialization", () => {
  const sidecar = (name: string) => container(name, { restartPolicy: "Always" });
  const proxyBacksOff: Partial<SyncInput> = {
    backoff: (name) => (name === "proxy" ? { waitMs: 300_000, updatedAtMs: 2_000 } : undefined),
  };
  const initContainers = [sidecar("proxy"), container("migrate")];

  test("does not hide the failure of a later init container", () => {
    const pod = podOf({ restartPolicy: "Never", initContainers });
    const view = viewOf([exited("migrate", 1), exited("proxy", 1)]);
    const { stopPod, createSandbox } = plan(pod, view, proxyBacksOff);
    assert.deepEqual({ stopPod, createSandbox }, { stopPod: true, createSandbox: undefined });
  });

  test("does not hold back the containers after an init container that has since succeeded", () => {
    const view = viewOf([exited("migrate", 0), exited("proxy", 1)]);
    assert.deepEqual(plan(podOf({ initContainers }), view, proxyBacksOff).starts, ["app main 0"]);
  });

  test("does not keep a later sidecar from restarting", () => {
    const pod = podOf({ initContainers: [sidecar("proxy"), sidecar("agent"), container("migrate")] });
    const view = viewOf([instance("migrate"), exited("agent", 1), exited("proxy", 1)]);
    assert.deepEqual(plan(pod, view, proxyBacksOff).starts, ["sidecar agent 1"]);
  });
});

test("an init container that has failed for good does not run again after its sandbox has stopped", () => {
  const pod = podOf({ initContainers: [container("migrate", { restartPolicy: "Never" })] });
  const { createSandbox, starts } = plan(pod, viewOf([exited("migrate", 1)], [sandbox({ ready: false })]));
  assert.deepEqual({ createSandbox, starts }, { createSandbox: undefined, starts: [] });
});

test("init containers run first in a new sandbox, even if the old one's containers are still listed", () => {
  const pod = podOf({ initContainers: [container("migrate")] });
  const old = [exited("main", 255), exited("migrate", 0)];
  const stopped = sandbox({ ready: false });
  for (const sandboxes of [[stopped], [sandbox({ id: "s-1" }), stopped]])
    assert.deepEqual(plan(pod, viewOf(old, sandboxes)).starts, ["init migrate 1"]);
});
