import assert from "node:assert/strict";
import { test } from "node:test";
import { cgroupCounts } from "./cgroup-counts.ts";

const files: Record<1 | 2, Record<string, string>> = {
  1: {
    "cpu.stat": "nr_periods 9\nnr_throttled 4\nthrottled_time 1500000000\n",
    "memory.stat": "cache 1\ntotal_cache 4096\ntotal_swap 8192\n",
    "memory.oom_control": "oom_kill_disable 0\nunder_oom 0\noom_kill 2\n",
    "blkio.throttle.io_serviced_recursive": "8:0 Read 3\n8:0 Write 5\n8:0 Total 8\nTotal 8\n",
    "blkio.throttle.io_service_bytes_recursive": "8:0 Read 300\n8:0 Write 500\nTotal 800\n",
  },
  2: {
    "cpu.stat": "usage_usec 7\nnr_periods 9\nnr_throttled 4\nthrottled_usec 1500000\n",
    "memory.stat": "anon 1\nfile 4096\nfile_mapped 2\n",
    "memory.swap.current": "8192\n",
    "memory.events": "max 9\noom 3\noom_kill 2\noom_group_kill 1\n",
    "io.stat": "8:0 rbytes=300 wbytes=500 rios=3 wios=5 dbytes=0 dios=0\n253:0 \n",
  },
};

for (const version of [1, 2] as const)
  test(`reports cgroup v${version} counters under cAdvisor's names`, async () => {
    const counts = await cgroupCounts(version, async (_controller, file) => files[version][file] ?? "");
    assert.deepEqual(counts, [
      { name: "cpu_cfs_periods_total", value: 9 },
      { name: "cpu_cfs_throttled_periods_total", value: 4 },
      { name: "cpu_cfs_throttled_seconds_total", value: 1.5 },
      { name: "memory_cache", value: 4096 },
      { name: "memory_swap", value: 8192 },
      { name: "oom_events_total", value: 2 },
      { name: "fs_reads_total", device: "8:0", value: 3 },
      { name: "fs_writes_total", device: "8:0", value: 5 },
      { name: "fs_reads_bytes_total", device: "8:0", value: 300 },
      { name: "fs_writes_bytes_total", device: "8:0", value: 500 },
    ]);
  });
