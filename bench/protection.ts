/**
 * Measures the overhead of the default audit policy and encryption at rest, by alternating between a server with both
 * and a server with neither.
 *
 *     npm run bench -- protection [--quick] [--rounds 15]
 */
import { parseArgs } from "node:util";
import { clusterSettings } from "#kube/contracts/cluster-settings.ts";
import { ApiProcess } from "./api/server.ts";
import { formatMedian, runAlternating } from "./api/alternating-rounds.ts";
import { createOnlyWorkloads } from "./api/workloads.ts";
import { median, printTable } from "./table.ts";

const { values } = parseArgs({
  options: { quick: { type: "boolean" }, rounds: { type: "string" } },
  strict: false,
});
const size = { objects: 2000, rounds: Number(values.rounds ?? (values.quick ? 3 : 15)) };

const servers = [new ApiProcess(), new ApiProcess()] as const;
process.once("exit", () => servers.forEach((each) => each.remove()));
await Promise.all(servers.map((each) => each.start()));
await servers[1].disableSettings(clusterSettings.auditLog.key);
await servers[1].call({ method: "POST", path: "/trivet/v1/encryption/disable", body: "" });

const targets = servers.map(({ credentials, pid }) => ({ credentials, pids: [pid] }));
const [enabledResults = [], disabledResults = []] = await runAlternating(
  targets,
  size,
  createOnlyWorkloads(1000),
);
printTable(
  `Creates per second: medians of ${size.rounds} rounds`,
  ["workload", "audit and encryption", "neither", "overhead (target: 10 %)", "CPU ms/request"],
  enabledResults.map((enabled, index) => {
    const disabled = disabledResults[index]!;
    const overhead = median(enabled.rounds.map((rate, round) => 1 - rate / disabled.rounds[round]!));
    const cpuCell = [enabled, disabled].map((each) => each.cpuMsPerRequest.toFixed(2)).join(" / ");
    return [
      enabled.label,
      formatMedian(enabled),
      formatMedian(disabled),
      `${(100 * overhead).toFixed(0)} %`,
      cpuCell,
    ];
  }),
);
process.exit(0);
