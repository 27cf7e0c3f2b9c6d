import assert from "node:assert/strict";
import { test } from "node:test";
import type { Pod } from "#kube/kinds/resources.ts";
import { awaitsRestart } from "./readiness.ts";

const before = { startedAt: "2027-01-01T00:00:05Z" };
const after = { startedAt: "2027-01-01T00:00:10Z" };
const boot = { hosts: ["n1"], sinceMs: Date.parse("2027-01-01T00:00:10.500Z") };

function pod(container: object, spec: object = {}): Pod {
  const status = { phase: "Running", containerStatuses: [container] };
  return { metadata: {}, spec: { nodeName: "n1", restartPolicy: "Always", ...spec }, status } as Pod;
}

test("a pod is awaited until each container that ran before the boot has started again", () => {
  for (const [expected, each] of [
    [true, pod({ state: { running: before } })],
    [true, pod({ state: { terminated: before } })],
    [true, pod({ state: { waiting: {} }, lastState: { terminated: before } })],
    [false, pod({ state: { running: after }, lastState: { terminated: before } })],
    [false, pod({ state: { waiting: { reason: "CrashLoopBackOff" } }, lastState: { terminated: after } })],
    [false, pod({ state: { waiting: { reason: "ImagePullBackOff" } } })],
    [false, pod({ state: { terminated: before } }, { restartPolicy: "Never" })],
    [false, pod({ state: { running: before } }, { nodeName: "n2" })],
  ] as const)
    assert.equal(awaitsRestart(each, boot), expected, JSON.stringify(each));
});
