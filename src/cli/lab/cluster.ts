/**
 * Implements the commands that create, start, stop and remove a lab, and formats `lab status`. A lab is a multi-node test
 * cluster on one host. A witness is a node that counts toward datastore quorum but runs no pods.
 */
import { parseSetting } from "#ops/config/sources.ts";
import { labAddNode, labDown, labUp, trivetProgram } from "#lab/cluster.ts";
import { openLab } from "#lab/lab.ts";
import type { HostStatus, Lab } from "#lab/lab.ts";
import { defaultLabDir, labCommand, labNameOf } from "#lab/names.ts";
import { formatPublishedPort, parsePublishedPort } from "#lab/published-ports.ts";
import { startLab, stopLab } from "#lab/restart.ts";
import { findExecutable } from "#lib/host/paths.ts";
import type { CommandContext } from "../shared/context.ts";
import { trivetCommand } from "../shared/hints.ts";
import { table } from "../shared/output.ts";
import { selectedLabDir } from "./selection.ts";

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
  internet?: boolean;
  publish?: string[];
  format: string;
}

export async function labUpCommand(
  context: CommandContext,
  serveOptions: string[],
  flags: UpFlags,
): Promise<void> {
  const dir = await selectedLabDir(flags);
  const ports = (flags.publish ?? []).map(parsePublishedPort);
  if (flags.podFailover !== undefined)
    serveOptions.push("--pod-failover", String(parseSetting("pod-failover", flags.podFailover)));
  const families = flags.ipFamilies && parseSetting("ip-families", flags.ipFamilies);
  if (families) serveOptions.push("--ip-families", families.join());
  const { prepareHost } = await import("#ops/setup/start.ts");
  await prepareHost(context, dir);
  if (flags.internet && findExecutable("slirp4netns") === undefined) {
    const { installPackages } = await import("#ops/service/preflight.ts");
    await context.progress.step("slirp4netns", async (report) => {
      await installPackages(["slirp4netns"], report);
      return "installed";
    });
  }
  const summary = await labUp({
    dir,
    internet: flags.internet === true,
    ports,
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
        ...ports.map((port) => `  published: ${formatPublishedPort(port)}`),
        "",
        "Next steps:",
        summary.context === undefined
          ? `  export KUBECONFIG=${summary.kubeconfig}`
          : `  kubectl config use-context ${summary.context}    # or, as root: export KUBECONFIG=${summary.kubeconfig}`,
        "  kubectl get nodes",
        `  ${trivet} ${labCommand(dir, "exec")} n1 -- trivet status`,
        `  ${trivet} ${labCommand(dir, "drill")} --samples    shows what applications see when a node loses power`,
        `  ${trivet} ${labCommand(dir, "kill")} n1     kills a node to test failover; "${labCommand(dir, "start")} n1" restarts it`,
        `  ${trivet} ${labCommand(dir, "down")}        removes everything`,
      ].join("\n"),
    );
}

/** Without a node, starts the whole lab and waits for it. */
export async function labStartCommand(
  context: CommandContext,
  lab: Lab,
  node: string | undefined,
  timeoutSeconds: number,
): Promise<void> {
  if (node !== undefined) return lab.start(node).then(() => lab.connect());
  const progress = (message: string): void => context.progress.line(message);
  const options = { program: trivetProgram([context.launcher]), timeoutSeconds, progress };
  const { resumeLab } = await import("#lab/snapshots/snapshots.ts");
  const wasPaused = await resumeLab(lab.dir, options);
  await startLab(wasPaused ? await openLab(lab.dir) : lab, options);
}

export async function labStopCommand(
  context: CommandContext,
  lab: Lab,
  node: string | undefined,
): Promise<void> {
  if (node !== undefined) return lab.stop(node);
  await stopLab(lab, (message) => context.progress.line(message));
  context.progress.line(`the lab is stopped; "trivet ${labCommand(lab.dir, "start")}" starts it again`);
}

export async function labDownCommand(context: CommandContext, dir: string): Promise<void> {
  const report = (message: string): void => context.progress.line(message);
  const lab = dir === defaultLabDir ? "lab" : `lab ${labNameOf(dir)}`;
  report((await labDown({ dir }, report)) ? `the ${lab} was removed` : `there is no ${lab}: nothing to do`);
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
