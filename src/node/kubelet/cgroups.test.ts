/** Tests the values written to cgroup v1 and v2 hierarchies, which are simulated by plain directories. */
import assert from "node:assert/strict";
import { existsSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import type { TestContext } from "node:test";
import { temporaryDirectory } from "#lib/testing/temporary-directory.test-support.ts";
import { Cgroups } from "./cgroups.ts";
import { requestsOf } from "./plan/admission.ts";
import { container, podOf } from "./plan/pod-fixture.test-support.ts";

function fakeHierarchy(context: TestContext, controllersOfV2?: string) {
  const root = temporaryDirectory(context);
  if (controllersOfV2) writeFileSync(join(root, "cgroup.controllers"), `${controllersOfV2}\n`);
  return {
    root,
    cgroups: new Cgroups("/kubepods", root),
    read: (path: string) => readFileSync(join(root, path), "utf8"),
  };
}

const limited = (memory: string) =>
  container("main", { resources: { requests: { cpu: "1", memory }, limits: { cpu: "1", memory } } });
const burstable = podOf({ containers: [container("main", { resources: { requests: { cpu: "250m" } } })] });
const podRequests = [burstable, burstable, podOf({}), podOf({ containers: [limited("1Mi")] })].map(
  requestsOf,
);
const levels = ["kubepods", "kubepods/burstable", "kubepods/besteffort"];

test("v1: QoS CPU shares reflect the latest set of pods", async (context) => {
  const { cgroups, read } = fakeHierarchy(context);
  await Promise.all([cgroups.setQosWeights(4, []), cgroups.setQosWeights(4, podRequests)]);
  assert.deepEqual(
    levels.map((each) => read(`cpu/${each}/cpu.shares`)),
    ["4096", "512", "2"],
  );
});

test("v2: QoS weights match upstream, and controllers are enabled from the root down", async (context) => {
  const { cgroups, read } = fakeHierarchy(context, "cpuset cpu io memory pids");
  await cgroups.setQosWeights(4, podRequests);
  assert.deepEqual(
    levels.map((each) => read(`${each}/cpu.weight`)),
    ["157", "20", "1"],
  );
  for (const each of ["", ...levels])
    assert.equal(read(`${each}/cgroup.subtree_control`), "+cpu +memory +pids");
});

test("v2: a pod's limits include its overhead, and a limit of 0 means unlimited", async (context) => {
  const { cgroups, read } = fakeHierarchy(context, "cpu memory pids");
  await cgroups.create(podOf({ containers: [limited("1M")], overhead: { cpu: "500m", memory: "2M" } }));
  assert.deepEqual(
    ["cpu.max", "memory.max"].map((each) => read(`kubepods/podu-1/${each}`)),
    ["150000 100000", "3000000"],
  );
  await cgroups.create(podOf({ containers: [limited("1M"), limited("0")] }));
  assert.equal(read("kubepods/burstable/podu-1/cpu.max"), "200000 100000");
  assert.throws(() => read("kubepods/burstable/podu-1/memory.max"), { code: "ENOENT" });
});

test("v1 and v2: reads a pod's limits, and returns undefined for unlimited", async (context) => {
  const limits = { cpuQuotaUs: 20_000, memoryLimitBytes: 4096 };
  const none = { cpuQuotaUs: undefined, memoryLimitBytes: undefined };
  for (const [controllers, files] of [
    ["cpu memory pids", { "POD/cpu.max": "max 100000", "POD/memory.max": "max" }],
    ["", { "cpu/POD/cpu.cfs_quota_us": "-1", "memory/POD/memory.limit_in_bytes": "9223372036854771712" }],
  ] as const) {
    const { cgroups, root } = fakeHierarchy(context, controllers);
    await cgroups.limit(burstable, { cpuShares: 2, ...limits });
    assert.deepEqual(await cgroups.limitsOf(burstable), limits);
    for (const [path, text] of Object.entries(files))
      writeFileSync(join(root, path.replace("POD", cgroups.podPath(burstable))), `${text}\n`);
    assert.deepEqual(await cgroups.limitsOf(burstable), none);
  }
});

test("v2: the error names a disabled controller", async (context) => {
  await assert.rejects(
    fakeHierarchy(context, "cpu pids").cgroups.create(burstable),
    /the cgroup v2 memory controller is disabled/,
  );
});

test("v2: a pod with exclusive CPUs has no quota, and its huge pages are limited", async (context) => {
  const { root, cgroups, read } = fakeHierarchy(context, "cpuset cpu hugetlb memory pids");
  const pod = podOf({ containers: [limited("1Mi")] });
  await cgroups.create(pod, -1, 0);
  await cgroups.limitHugePages(pod, [{ pageSize: "2MB", limit: 4_194_304 }]);
  assert.ok(!existsSync(join(root, "kubepods/podu-1/cpu.max")));
  assert.deepEqual(["kubepods/cgroup.subtree_control", "kubepods/podu-1/hugetlb.2MB.max"].map(read), [
    "+hugetlb",
    "4194304",
  ]);
});

test("an unreadable cgroup file is not treated as missing", async (context) => {
  const { cgroups, root } = fakeHierarchy(context, "cpu memory pids");
  assert.equal(await cgroups.canLimitSwap(), false);
  mkdirSync(join(root, "kubepods/memory.swap.max"), { recursive: true });
  await assert.rejects(cgroups.canLimitSwap(), { code: "EISDIR" });
});
