import assert from "node:assert/strict";
import { mkdirSync, writeFileSync } from "node:fs";
import { cpus, totalmem } from "node:os";
import { dirname, join } from "node:path";
import { test } from "node:test";
import type { TestContext } from "node:test";
import { temporaryDirectory } from "#lib/testing/temporary-directory.test-support.ts";
import { readCapacity, readCpuNanoSeconds, readMemory } from "./machine.ts";
import { NodeLimits } from "./node-limits.ts";

function limitsOf(context: TestContext, files: Record<string, string>): NodeLimits {
  const root = temporaryDirectory(context);
  for (const [path, text] of Object.entries(files)) {
    mkdirSync(dirname(join(root, path)), { recursive: true });
    writeFileSync(join(root, path), `${text}\n`);
  }
  return new NodeLimits(root);
}

const containers = {
  v1: {
    "memory/memory.stat":
      "hierarchical_memory_limit 8000\ntotal_inactive_file 500\ntotal_active_file 1500\ntotal_rss 3000",
    "memory/memory.usage_in_bytes": "7000",
    "cpu/cpu.cfs_quota_us": "25000",
    "cpu/cpu.cfs_period_us": "50000",
    "cpuacct/cpuacct.usage": "9000",
  },
  v2: {
    "cgroup.controllers": "cpu memory",
    "memory.max": "8000",
    "memory.stat": "anon 3000\ninactive_file 500\nactive_file 1400\nslab_reclaimable 100",
    "memory.current": "7000",
    "cpu.max": "25000 50000",
    "cpu.stat": "usage_usec 9",
  },
};

for (const [version, files] of Object.entries(containers))
  test(`${version}: capacity and usage are those of the node's container`, async (context) => {
    const limits = limitsOf(context, files);
    assert.equal((await readCapacity(limits)).cpuCount, 0.5);
    assert.equal(await readCpuNanoSeconds(limits), 9000);
    assert.partialDeepStrictEqual(await readMemory(limits), {
      memoryBytes: 8000,
      availableBytes: 3000,
      freeBytes: 1000,
      anonymousBytes: 3000,
    });
  });

test("without limits, or with higher ones, the capacity is the machine's", async (context) => {
  for (const files of [
    { "cgroup.controllers": "cpu memory" },
    { ...containers.v2, "memory.max": "max", "cpu.max": "max 100000" },
    { ...containers.v2, "memory.max": String(2 ** 50), "cpu.max": "900000000 100000" },
    {
      ...containers.v1,
      "memory/memory.stat": "hierarchical_memory_limit 9223372036854771712",
      "cpu/cpu.cfs_quota_us": "-1",
    },
  ])
    assert.partialDeepStrictEqual(await readCapacity(limitsOf(context, files)), {
      cpuCount: cpus().length,
      memoryBytes: totalmem(),
    });
});

test("a cpuset limits the number of CPUs", async (context) => {
  assert.equal(await limitsOf(context, { "cpuset/cpuset.effective_cpus": "0-1,6" }).cpuCount(), 3);
  assert.equal(
    await limitsOf(context, { "cgroup.controllers": "cpuset", "cpuset.cpus.effective": "4" }).cpuCount(),
    1,
  );
});
