/** The idempotent steps from a bare host to a Ready node, shared by `up`, `join`, `start` and `restore`. */
import { existsSync } from "node:fs";
import { readIdentity } from "#cluster/state/identity.ts";
import type { NodePorts } from "#cluster/state/identity.ts";
import { nodePaths } from "#cluster/state/paths.ts";
import { checkPki } from "#cluster/pki/pki.ts";
import { ensureOwnRelease } from "#release/release-store.ts";
import { outdatedCniPackages } from "#ops/service/cni-checks.ts";
import { watchForFailedStart } from "#ops/service/failed-start.ts";
import { needsHost, requireFreeHost } from "#ops/service/host-owner.ts";
import type { Account } from "#ops/admin-client/home-files.ts";
import { ownAccount } from "#ops/admin-client/home-files.ts";
import { stopIdleContainerd } from "#ops/service/idle-containerd.ts";
import {
  isStarted,
  readRestarts,
  runState,
  startNode,
  stopNode,
  stopTimeoutMs,
} from "#ops/service/process-control.ts";
import { endPause } from "#ops/service/paused-node.ts";
import { requireNotSuperseded } from "#ops/service/superseded.ts";
import { runBestEffort } from "#lib/async/progress.ts";
import type { OperationContext } from "#lib/async/progress.ts";
import { kubeconfigPath } from "#lib/host/paths.ts";
import { execute } from "#lib/host/subprocess.ts";
import { installKubeconfigs, kubectlUsers } from "#ops/admin-client/user-kubeconfig.ts";
import {
  installPackages,
  requireCgroups,
  requireDisk,
  requireFreePort,
  requireInstallable,
} from "#ops/service/preflight.ts";
import { layoutProblems } from "#ops/service/layout-checks.ts";
import { missingPackages, programProblems } from "#ops/service/program-checks.ts";
import { platformProblems } from "#ops/service/host-platform.ts";
import type { Note, Problem } from "#ops/diagnostics/problem.ts";
import { FatalError } from "#lib/base/errors.ts";
import { readEnvironmentFile } from "#lib/host/environment-file.ts";
import { sandboxProblem, waitReady } from "#ops/status/readiness.ts";
import { requireMountPoints } from "#ops/service/read-only-root.ts";
import { needsBootUnit } from "#ops/service/systemd.ts";
import { prepareCommands } from "./command-tools.ts";

export interface StartOptions {
  dataDir: string;
  /** If false, the node is prepared but not started. */
  start: boolean;
  /** Seconds to wait until the node is Ready. */
  timeout: number;
}

/** Starts the node, and installs kubectl and kubeconfigs for its users. Returns the invoking user's kubeconfig path. */
export async function startForUsers(context: OperationContext, options: StartOptions): Promise<string> {
  requireNotSuperseded(options.dataDir);
  const commands = prepareCommands(context, options);
  const kubeconfig = await startAndWait(context, options, kubectlUsers());
  await commands.finish();
  return kubeconfig;
}

/** Like `startForUsers`, for a node that is already Ready. */
export async function installUserTools(context: OperationContext, options: StartOptions): Promise<string> {
  reportProblems(context, options.dataDir, await layoutProblems(options.dataDir));
  await prepareCommands(context, options).finish();
  return copyKubeconfig(context, options.dataDir, kubectlUsers());
}

/** Checks the host, and installs missing packages. */
export async function prepareHost(context: OperationContext, dataDir: string, cni?: string): Promise<void> {
  await installHostPackages(context, dataDir, await checkHost(context, dataDir, { cni }));
}

/** Changes nothing. Returns the packages to install. A node that has nothing to save starts on a full disk. */
export async function checkHost(
  context: OperationContext,
  dataDir: string,
  { cni, needsSpace = true }: { cni?: string | undefined; needsSpace?: boolean } = {},
): Promise<string[]> {
  if (isUnprivileged(context)) return [];
  requireCgroups();
  requireMountPoints();
  if (needsSpace) requireDisk(dataDir);
  reportProblems(context, dataDir, await platformProblems(dataDir, { cni }));
  const missing = [...missingPackages(), ...(await outdatedCniPackages())];
  await requireInstallable(missing);
  if (missing.length === 0) reportProblems(context, dataDir, await programProblems());
  return missing;
}

export async function installHostPackages(
  context: OperationContext,
  dataDir: string,
  missing: string[],
): Promise<void> {
  await context.progress.step("containerd, runc, CNI plugins, nftables", async (report) => {
    if (missing.length === 0) return "already installed";
    report(`installing ${missing.join(", ")} with apt-get`);
    await installPackages(missing, report);
    await runBestEffort("disabling containerd.service", report, () => stopIdleContainerd(report));
    return "installed";
  });
  if (missing.length > 0) reportProblems(context, dataDir, await programProblems());
}

/** Only a dry run may get here without root. */
function isUnprivileged({ progress }: OperationContext): boolean {
  if (process.getuid?.() === 0) return false;
  progress.line("  note: the host is not checked without root: run the command with sudo");
  return true;
}

/** A failure prevents a new node. An existing node may have worked despite it, so its test sandbox decides. */
function reportProblems(
  context: OperationContext,
  dataDir: string,
  problems: readonly (Problem | Note)[],
): void {
  for (const { severity, title, cause, nextStep } of problems) {
    const message = `${title}: ${cause} ${nextStep}`;
    if (severity === "failure" && !existsSync(nodePaths(dataDir).agent))
      throw new FatalError("unsupported", message);
    context.progress.line(`  ${severity === "note" ? "note" : "warning"}: ${message}`);
  }
}

/** Rejects if neither the kernel nor a userspace implementation can provide a device. Returns the packages to install. */
export async function checkWireGuard(context: OperationContext): Promise<string[]> {
  if (isUnprivileged(context)) return [];
  const missing = await (await import("#network/wireguard/device.ts")).missingPackages();
  await requireInstallable(missing);
  return missing;
}

export async function prepareWireGuard(context: OperationContext): Promise<void> {
  await context.progress.step("WireGuard", async (report) => {
    const missing = await checkWireGuard(context);
    if (missing.length === 0) return "already installed";
    report(`installing ${missing.join(", ")} with apt-get`);
    await installPackages(missing, report);
    return "installed";
  });
}

export async function requireFreePorts(ports: NodePorts): Promise<void> {
  await requireFreePort(ports.api, "api");
  await requireFreePort(ports.peer, "peer");
  await requireFreePort(ports.agent, "agent");
}

/**
 * Waits until the node is Ready, and installs a kubeconfig for each of `users`. Returns the last user's kubeconfig
 * path.
 */
export async function startAndWait(
  context: OperationContext,
  options: StartOptions,
  users: readonly Account[] = [ownAccount()],
): Promise<string> {
  if (!options.start) return kubeconfigPath(options.dataDir);
  const timeoutMs = options.timeout * 1000;
  const identity = readIdentity(options.dataDir);
  if (identity !== undefined && needsHost(identity)) requireFreeHost(options.dataDir);
  // Check the PKI here, so that the user sees the error and its exit code. The node would only log them.
  if (identity !== undefined) checkPki(options.dataDir, identity.role);
  for (const error of readEnvironmentFile().errors) context.progress.line(`  warning: ignoring ${error}`);
  // Skip the backoff after a failure, because the user may have fixed the cause.
  if (runState(options.dataDir).phase === "restarting" || sandboxProblem(options.dataDir) !== undefined)
    await stopNode(options.dataDir, stopTimeoutMs);
  const previousExit = isStarted(options.dataDir) ? readRestarts(options.dataDir) : undefined;
  await context.progress.step("code bundle", async () => {
    if (!isStarted(options.dataDir)) await ensureOwnRelease(options.dataDir, context.launcher);
    // Ignore a failure: the node runs without the bundle, and reports any real error itself.
    await execute(context.launcher, ["--compile", "--data-dir", options.dataDir], { timeoutMs: Infinity });
    return "done";
  });
  await endPause(options.dataDir);
  await context.progress.step("node", async () =>
    (await startNode(options.dataDir, context.launcher)) === "running"
      ? "already running"
      : "started in the background",
  );
  if (needsBootUnit(options.dataDir))
    context.progress.line(
      '  note: /etc is read-only, so the node starts at boot only if the image has a unit trivet-up.service that runs "trivet up"',
    );
  await context.progress.step("waiting until the node is Ready", async (report) => {
    const stopWatching = new AbortController();
    // An external CNI plugin can be installed only after the node has started.
    const allowMissingNetwork = identity?.settings.cni === "none";
    try {
      const outcome = await Promise.race([
        waitReady(options.dataDir, {
          timeoutMs,
          report,
          signal: stopWatching.signal,
          allowMissingNetwork,
          failFast: true,
        }),
        watchForFailedStart(options.dataDir, previousExit, stopWatching.signal),
      ]);
      if (outcome === "no-network")
        return "running; the node becomes Ready once a network plugin is installed";
    } catch (error) {
      if (!(error instanceof FatalError) || error.kind !== "corrupt") throw error;
      const { restoreAdvice } = await import("#ops/backup/restore-advice.ts");
      const advice = await restoreAdvice(options.dataDir, Date.now());
      throw new FatalError("corrupt", `${error.message}; ${advice}`, { cause: error });
    } finally {
      stopWatching.abort();
      if (!isStarted(options.dataDir))
        await (await import("#ops/reset/disarm-fencing.ts")).disarmFencing(options.dataDir, report);
    }
    return "Ready";
  });
  reportProblems(context, options.dataDir, await layoutProblems(options.dataDir));
  return copyKubeconfig(context, options.dataDir, users);
}

async function copyKubeconfig(
  context: OperationContext,
  dataDir: string,
  users: readonly Account[],
): Promise<string> {
  const original = kubeconfigPath(dataDir);
  let copies: (string | undefined)[] = [];
  if (existsSync(original))
    await context.progress.step("kubeconfig", async (report) => {
      copies = await installKubeconfigs(dataDir, users, report);
      const paths = copies.filter(Boolean).join(" and ");
      return paths === "" ? original : `${original}, copied to ${paths}`;
    });
  return copies.at(-1) ?? original;
}
