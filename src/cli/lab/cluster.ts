/**
 * Implements `trivet lab up` and `lab add-node`, and formats `lab status`. The lab is a multi-node test cluster on one
 * host. A witness is a node that counts toward datastore quorum but runs no pods.
 */
import { parseSetting } from "#ops/config/sources.ts";
import { labAddNode, labUp, trivetProgram } from "#lab/cluster.ts";
import { defaultLabDir } from "#lab/lab.ts";
import type { HostStatus, Lab } from "#lab/lab.ts";
import type { CommandContext } from "../shared/context.ts";
import { trivetCommand } from "../shared/hints.ts";
import { table } from "../shared/output.ts";

interface UpFlags {
  nodes: number;
  workers: number;
  witnesses: number;
  timeout: number;
  podFailover?: string;
  delay?: number;
  diskSize?: number;
  ipFamilies?: string;
  clockSkew?: boolean;
  format: string;
}

export async function labUpCommand(
  context: CommandContext,
  serveOptions: string[],
  flags: UpFlags,
): Promise<void> {
  if (flags.podFailover !== undefined)
    serveOptions.push("--pod-failover", String(parseSetting("pod-failover", flags.podFailover)));
  const families = flags.ipFamilies && parseSetting("ip-families", flags.ipFamilies);
  if (families) serveOptions.push("--ip-families", families.join());
  const { prepareHost } = await import("#ops/setup/start.ts");
  await prepareHost(context, defaultLabDir);
  const summary = await labUp({
    nodes: flags.nodes,
    workers: flags.workers,
    witnesses: flags.witnesses,
    ...(flags.delay === undefined ? {} : { delayMs: flags.delay }),
    ...(flags.diskSize === undefined ? {} : { diskSizeMiB: flags.diskSize }),
    ...(families && { families }),
    movableClocks: flags.clockSkew === true,
    program: trivetProgram([context.launcher], serveOptions),
    timeoutSeconds: flags.timeout,
    progress: (message) => context.progress.line(message),
  });
  const trivet = trivetCommand(context.launcher);
  if (flags.format === "json") context.print(JSON.stringify(summary));
  else
    context.print(
      [
        "",
        ...summary.nodes.map((node) => `  ${node.name}  ${node.address}`),
        "",
        "Next steps:",
        `  export KUBECONFIG=${summary.kubeconfig}`,
        "  kubectl get nodes",
        `  ${trivet} lab exec n1 -- trivet status`,
        `  ${trivet} lab drill --samples    shows what applications see when a node loses power`,
        `  ${trivet} lab kill n1     kills a node to test failover; "lab start n1" restarts it`,
        `  ${trivet} lab down        removes everything`,
      ].join("\n"),
    );
}

export async function labAddNodeCommand(
  context: CommandContext,
  lab: Lab,
  flags: { worker?: boolean; witness?: boolean; timeout: number },
): Promise<void> {
  if (flags.worker && flags.witness) throw new Error("--worker and --witness cannot be combined");
  const role = flags.worker ? "worker" : flags.witness ? "witness" : "control-plane";
  const { name, address } = await labAddNode(lab, role, {
    program: trivetProgram([context.launcher]),
    timeoutSeconds: flags.timeout,
    progress: (message) => context.progress.line(message),
  });
  context.print(`${name} is up at ${address}`);
}

export function formatStatus(hosts: readonly HostStatus[]): string {
  const rows = hosts.map(({ name, address, role, state, pid = "-", processes, cutOffFrom }) =>
    [name, address, role, state, pid, processes, cutOffFrom.join(",") || "-"].map(String),
  );
  return table(["NAME", "ADDRESS", "ROLE", "STATE", "PID", "PROCESSES", "PARTITIONED FROM"], rows, "   ");
}
