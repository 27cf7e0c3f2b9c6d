import assert from "node:assert/strict";
import { tmpdir } from "node:os";
import { test } from "node:test";
import { defaultSettings } from "#node/config/settings.ts";
import type { AgentContext } from "../context.ts";
import { allocatableOf } from "../plan/allocatable.ts";
import { noCapabilities } from "../plan/runtime-capabilities.ts";
import { readMachine } from "./machine.ts";
import { readNodeStatus } from "./status-reader.ts";

const machine = { ...(await readMachine(tmpdir())), isInUserNamespace: true };
const images = [{ names: ["site.test/app:1"], sizeBytes: 1 }];
const failing = () => Promise.reject(new Error("connect ECONNREFUSED (2026-01-01T00:00:00.000Z)"));

async function statusWith(runtime: object, cgroupProblem?: string) {
  const conditions = async () => ["RuntimeReady", "NetworkReady"].map((type) => ({ type, status: true }));
  const context = {
    runtime: { capabilities: noCapabilities, conditions, listImages: async () => [], ...runtime },
    cache: { healthy: true },
    clock: { nowMs: () => 0 },
    hardware: {},
    settings: { current: defaultSettings },
    logger: { warn() {} },
  } as unknown as AgentContext;
  const node = { nodeName: "n1", nodeIps: [], agentPort: 1, swapBytes: 0, runtimeVersion: "", version: "" };
  const allocatable = allocatableOf(machine, defaultSettings);
  const facts = { ...machine, ...node, allocatable, isShuttingDown: false, cgroupProblem };
  const status = await readNodeStatus(context, facts, [], { images });
  return {
    images: status.images ?? [],
    nodeInfo: status.nodeInfo,
    ...status.conditions?.find(({ type }) => type === "Ready"),
  };
}

test("a failed image listing keeps the last list, and an empty one clears it", async () => {
  assert.partialDeepStrictEqual(await statusWith({ listImages: failing }), { status: "True", images });
  assert.deepEqual((await statusWith({})).images, []);
});

test("the Ready condition includes the runtime's error", async () => {
  const message = "container runtime is down: connect ECONNREFUSED";
  assert.partialDeepStrictEqual(await statusWith({ conditions: failing }), {
    status: "False",
    message,
    images,
  });
});

test("a node without the memory cgroup is not Ready", async () => {
  assert.partialDeepStrictEqual(await statusWith({}, "disabled"), { status: "False", message: "disabled" });
});

test("a node reports that it runs in a user namespace", async () => {
  assert.equal((await statusWith({})).nodeInfo?.runningInUserNamespace, true);
});
