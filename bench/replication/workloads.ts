/** Runs pgbench from outside the guests, and fio in the file system of PostgreSQL's volume. */
import { mountPointOnNode } from "../../e2e/guests/database.ts";
import type { Database } from "../../e2e/guests/database.ts";
import { logProgress } from "../datastore/options.ts";

export interface Duration {
  rounds: number;
  seconds: number;
}

const fioJobs = {
  "fio, 4 KiB random reads/s": "--rw=randread --bs=4k --iodepth=16",
  "fio, 4 KiB random writes/s": "--rw=randwrite --bs=4k --iodepth=16",
  "fio, 4 KiB writes with fsync/s": "--rw=write --bs=4k --fsync=1",
  "fio, sequential writes, MiB/s": "--rw=write --bs=1M --iodepth=4",
};
/** The file is larger than a small activity log covers, so that the cost of updating that log is included. */
const fio = `fio --name=job --filename=${mountPointOnNode}/fio --size=512M --direct=1 --ioengine=libaio --end_fsync=1 --thread`;

/** Returns the rate of each workload in each round. */
export async function runWorkloads(
  database: Database,
  { rounds, seconds }: Duration,
): Promise<Map<string, number[]>> {
  const node = await database.node();
  const timeoutMs = (seconds + 120) * 1000;
  const results = new Map<string, number[]>();
  function record(name: string, rate: number): void {
    logProgress(`${name}: ${rate.toFixed(0)}`);
    results.set(name, [...(results.get(name) ?? []), rate]);
  }

  await database.runClient("pgbench", ["--initialize", "--scale=2", "--quiet"]);
  await database.query("CHECKPOINT");
  await node.must(`${fio} --rw=write --bs=1M`);
  for (let round = 0; round < rounds; round++) {
    for (const [name, flags] of Object.entries(fioJobs)) {
      const command = `${fio} ${flags} --time_based --runtime=${seconds} --gtod_reduce=1 --output-format=json`;
      const { jobs } = JSON.parse(await node.must(command, { timeoutMs })) as {
        jobs: [Record<"read" | "write", { iops: number }>];
      };
      record(name, jobs[0].read.iops + jobs[0].write.iops);
    }
    const report = await database.runClient("pgbench", ["--client=2", `--time=${seconds}`], timeoutMs);
    record("pgbench, transactions/s", Number(/^tps = ([\d.]+)/m.exec(report)?.[1]));
  }
  return results;
}
