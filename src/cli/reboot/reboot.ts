/** `trivet reboot`: starts or cancels a rolling reboot, and follows it. The leader does the work. */
import { retry, sleep } from "#lib/async/wait.ts";
import { requireControlPlane, requireServingNode } from "#ops/admin-client/node-access.ts";
import { openRebootCluster } from "#ops/reboot/cluster.ts";
import { drive } from "#ops/reboot/driver.ts";
import { readReboot, writeReboot } from "#ops/reboot/record-client.ts";
import { describeReboot } from "#ops/reboot/record.ts";
import type { Reboot } from "#ops/reboot/record.ts";
import { requireRoot } from "#ops/service/preflight.ts";
import type { CommandContext } from "../shared/context.ts";
import { table } from "../shared/output.ts";

interface RebootFlags {
  dataDir: string;
  cluster?: boolean;
  required?: boolean;
  dryRun?: boolean;
  cancel?: boolean;
  timeout: number;
}

const pollIntervalMs = 1_000;

export async function rebootCommand(context: CommandContext, flags: RebootFlags): Promise<void> {
  const { dataDir } = flags;
  if (!flags.cluster && !flags.cancel)
    throw new Error(
      'pass --cluster to reboot all nodes; to reboot only this machine, run "systemctl reboot"',
    );
  requireRoot("reboot");
  requireControlPlane(dataDir);
  await requireServingNode(dataDir);
  const last = await readReboot(dataDir);
  if (flags.cancel) {
    if (last?.state !== "running" && last?.state !== "failed")
      return context.print("no rolling reboot is running");
    await retry(() => cancel(dataDir), { timeoutMs: 10_000 });
  } else if (last?.state === "running") {
    if (flags.dryRun) throw new Error(`a rolling reboot is running: ${describeReboot(last)}`);
  } else if (!(await start(context, flags, last))) return;
  const reboot = await follow(context, flags);
  const names = reboot.rebooted.join(", ") || "no node";
  if (reboot.state === "failed" || (reboot.state === "cancelled" && !flags.cancel))
    throw new Error(`the rolling reboot ${describeReboot(reboot) ?? "was cancelled"}`);
  context.print(`${reboot.state === "cancelled" ? "cancelled; " : ""}rebooted ${names}`);
}

export async function driverCommand(
  { launcher }: CommandContext,
  { dataDir, window }: { dataDir: string; window?: string },
): Promise<void> {
  await using cluster = await openRebootCluster(launcher, dataDir);
  // The node closes this pipe when it is no longer the leader.
  const exit = (): never => process.exit();
  process.stdin.on("end", exit).resume();
  await drive(cluster, window).finally(() => process.stdin.off("end", exit).destroy());
}

/** Returns whether there is a reboot to follow. */
async function start(
  context: CommandContext,
  flags: RebootFlags,
  last: Reboot | undefined,
): Promise<boolean> {
  await using cluster = await openRebootCluster(context.launcher, flags.dataDir);
  const request = { onlyRequired: flags.required === true, timeoutMs: flags.timeout * 1000 };
  const { reboot, blockers } = await cluster.plan(request);
  if (blockers.length > 0) throw new Error(`${blockers.join("; ")}; nothing was changed`);
  for (const workload of Object.keys(reboot.tolerated.pods))
    context.progress.line(`  note: ${workload} is not Ready now, and will not be waited for`);
  if (reboot.remaining.length === 0) context.print("no node needs a reboot");
  else if (flags.dryRun) {
    const rows = reboot.remaining.map(({ name, role }) => [name, role]);
    context.print(`${table(["NODE", "ROLE"], rows)}\nThe checks have passed; nothing was changed (dry run).`);
  } else {
    await cluster.write({ ...reboot, revision: last?.revision ?? 0 });
    context.progress.line('  the cluster continues when this machine reboots: see "trivet status"');
    return true;
  }
  return false;
}

/** Only the driver ends a running reboot, because it has to remove its cordon. */
async function cancel(dataDir: string): Promise<void> {
  const reboot = (await readReboot(dataDir))!;
  const change = reboot.state === "running" ? { isCancelRequested: true } : { state: "cancelled" as const };
  await writeReboot(dataDir, { ...reboot, ...change });
}

async function follow({ progress }: CommandContext, { dataDir, timeout }: RebootFlags): Promise<Reboot> {
  const patience = { timeoutMs: timeout * 1000, intervalMs: pollIntervalMs };
  for (let shown: string | undefined; ; await sleep(pollIntervalMs)) {
    const reboot = await retry(() => readReboot(dataDir), patience);
    // A node that is starting lacks the route.
    if (reboot === undefined) continue;
    if (reboot.state !== "running") return reboot;
    const line = describeReboot(reboot);
    if (line !== shown) progress.line(`  ${(shown = line)}`);
  }
}
