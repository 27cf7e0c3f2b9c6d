/** `trivet upgrade`: reads the flags, and prints the plan, the progress and the result. */
import { setTimeout as delay } from "node:timers/promises";
import type { CommandContext } from "../shared/context.ts";
import { declaredReleaseSource } from "#ops/setup/release-source.ts";
import { requireRoot } from "#ops/service/preflight.ts";
import { table } from "../shared/output.ts";
import { errorMessage } from "#lib/base/errors.ts";
import { requireNode } from "#ops/admin-client/node-access.ts";
import { switchesWhileStopped, switchStoppedNode } from "#ops/upgrade/stopped-node.ts";
import { Upgrade } from "#ops/upgrade/upgrade.ts";
import type { CheckedPlan, UpgradeResult } from "#ops/upgrade/upgrade.ts";

interface UpgradeFlags {
  dataDir: string;
  cluster?: boolean;
  dryRun?: boolean;
  force?: boolean;
  allowUnsigned?: boolean;
  releaseSource?: string;
  timeout: number;
}

const resumeHint = "run the same command again to finish the upgrade";
const unlockTimeoutMs = 2_000;

export async function upgradeCommand(
  context: CommandContext,
  target: string | undefined,
  flags: UpgradeFlags,
): Promise<void> {
  requireRoot("upgrade");
  const { launcher, progress } = context;
  if (target === undefined && !flags.cluster && !flags.force && switchesWhileStopped(launcher, flags.dataDir))
    return upgradeStoppedNode(context, flags);
  const upgrade = new Upgrade({
    launcher,
    dataDir: flags.dataDir,
    timeoutMs: flags.timeout * 1000,
    isCluster: flags.cluster === true,
    isDryRun: flags.dryRun === true,
    isForced: flags.force === true,
    allowsUnsigned: flags.allowUnsigned === true,
    step: (title, work) => progress.step(title, work),
    report({ risks, notes }) {
      for (const note of notes) progress.line(`  note: ${note}`);
      for (const risk of risks) progress.line(`  warning: ${risk}`);
    },
  });
  for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"])
    process.once(signal, () => void interrupt(context, upgrade));
  try {
    const release = await upgrade.resolve(target, target && sourceOf(target, flags));
    if (release.warning) progress.line(`  warning: ${release.warning}`);
    progress.line(`  checking ${flags.cluster ? "the cluster" : "this node"} for ${release.version}`);
    const plan = await upgrade.check(release);
    for (const note of plan.notes) progress.line(`  note: ${note}`);
    for (const blocker of plan.blockers) progress.line(`trivet: ${blocker}`);
    if (plan.blockers.length > 0) {
      process.exitCode = 1;
      return;
    }
    for (const risk of plan.risks) progress.line(`  warning: ${risk}`);
    context.print(flags.dryRun ? describePlan(plan) : describeResult(plan, await upgrade.apply(plan)));
  } catch (cause) {
    throw upgrade.state === "unfinished"
      ? new Error(`${errorMessage(cause)}; ${resumeHint}`, { cause })
      : cause;
  } finally {
    await upgrade.close();
  }
}

async function upgradeStoppedNode(context: CommandContext, { dataDir, dryRun }: UpgradeFlags): Promise<void> {
  const { name } = requireNode(dataDir);
  if (dryRun)
    return context.print(`${name} is stopped, and would be switched to ${context.version} (dry run)`);
  await switchStoppedNode(context.launcher, dataDir);
  context.print(`${name} is stopped; "trivet start" starts it on ${context.version}`);
}

/** Reads config.yaml only for a version, so that an error in it does not prevent an upgrade from a file. */
function sourceOf(target: string, { releaseSource, dataDir }: UpgradeFlags): string | undefined {
  return releaseSource || (/^(v?\d|latest$)/.test(target) ? declaredReleaseSource(dataDir) : undefined);
}

function describePlan(plan: CheckedPlan): string {
  if (plan.moves.length === 0) return describeResult(plan, { outcome: "up-to-date" });
  const rows = plan.moves.map(({ name, role, version }) => [name, role, version, plan.version]);
  return `${table(["NODE", "ROLE", "FROM", "TO"], rows)}\nThe checks have passed; nothing was changed (dry run).`;
}

/** Throws if the result is a failure. */
function describeResult({ nodes, version }: CheckedPlan, result: UpgradeResult): string {
  if (result.outcome === "not-staged")
    throw new Error(`${result.cause.message}; nothing was changed`, { cause: result.cause });
  if (result.outcome === "rolled-back") {
    const { cause, remaining } = result;
    const state =
      remaining.length === 0
        ? "the upgrade was rolled back"
        : `${version} is still running on ${remaining.join(", ")}`;
    throw new Error(`${cause.message}; ${state}`, { cause });
  }
  const names = nodes.map(({ facts }) => facts.name).toSorted();
  const summary = `${names.join(", ")} ${names.length === 1 ? "runs" : "run"} ${version}`;
  return result.outcome === "upgraded" ? summary : `${summary} already: nothing to do`;
}

async function interrupt({ progress }: CommandContext, upgrade: Upgrade): Promise<void> {
  const state =
    upgrade.state === "untouched"
      ? "no node was changed"
      : "a restarting node will finish or roll back automatically";
  await Promise.race([upgrade.unlock(), delay(unlockTimeoutMs)]);
  progress.line(`\ntrivet: interrupted: ${state}; ${resumeHint}`);
  process.exit(130);
}
