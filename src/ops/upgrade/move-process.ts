/**
 * Runs a move: the step of `trivet upgrade` that restarts the local node on another release. The release runs on trial,
 * and is rolled back if the node or its pods become unhealthy. The move runs in a detached process, which survives
 * both the node's restart and the exit of the CLI. A "tree" is the directory of an unpacked release.
 */
import { once } from "node:events";
import { existsSync } from "node:fs";
import { join } from "node:path";
import { environmentOf } from "#lib/host/processes.ts";
import { systemClock } from "#lib/async/system-clock.ts";
import { readIfExists, writeFileAtomicSync } from "#lib/host/files.ts";
import { parseJson } from "#lib/base/validate.ts";
import { startModule } from "#lib/host/subprocess.ts";
import { errorMessage } from "#lib/base/errors.ts";
import type { ReleaseStore } from "#release/release-store.ts";
import { ownTree, versionOfTree } from "#release/tree.ts";
import { prepareRollbackTree, treeFor } from "./staging.ts";
import type { Move, MoveOutcome } from "./steps.ts";
import { baselinePods, runTrial } from "./trial.ts";
import type { Trial } from "./trial.ts";
import { findNode } from "#ops/service/process-control.ts";
import { requireNode } from "#ops/admin-client/node-access.ts";
import { acquireLock } from "./process-lock.ts";
import { readLocalReleases, checkReadyAtVersion } from "./local-node.ts";
import { withNodeApiClient } from "./node-api-client.ts";
import { createRestarter } from "./restarter.ts";
import { moveOutcomeSchema, moveSchema } from "./steps.ts";

const outcomeName = "last-move.json";
/** The IPC message with which the process confirms its start. Its parent may run an earlier release. */
const accepted = "";

/** Resolves once the move process has taken the lock and started. */
export async function startMoveProcess(dataDir: string, move: Move): Promise<void> {
  const args = ["upgrade-move", JSON.stringify(move), "--data-dir", dataDir];
  const child = await startModule(join(ownTree, "src/main/trivet.ts"), args, {
    detached: true,
    stdio: "ignore",
    cwd: "/",
  });
  const exited = once(child, "disconnect").then(() => ["the upgrade process exited unexpectedly"]);
  const [startError] = (await Promise.race([once(child, "message"), exited])) as [string];
  if (child.connected) child.disconnect();
  child.unref();
  if (startError !== accepted) throw new Error(startError);
}

export function readLastMove(releases: ReleaseStore): MoveOutcome | undefined {
  const text = readIfExists(join(releases.directory, outcomeName));
  return text === undefined ? undefined : parseJson(moveOutcomeSchema, text, outcomeName);
}

export async function runMoveProcess(launcher: string, dataDir: string, json: string): Promise<void> {
  const move = parseJson(moveSchema, json, "the move");
  const { releases } = readLocalReleases(launcher, dataDir);
  const startError = await acquireLock(releases, "move").then(() => undefined, errorMessage);
  // The parent may have exited already.
  process.send?.(startError ?? accepted, () => undefined);
  if (startError !== undefined) return;
  const failure = await prepareTrial(launcher, dataDir, move)
    .then(runTrial)
    .catch((error: Error) => `${requireNode(dataDir).name} failed to switch releases: ${error.message}`);
  writeFileAtomicSync(releases.preparePath(outcomeName), JSON.stringify({ id: move.id, failure }));
}

async function prepareTrial(launcher: string, dataDir: string, move: Move): Promise<Trial> {
  const { to, timeoutMs } = move;
  const local = readLocalReleases(launcher, dataDir);
  const { releases } = local;
  const identity = requireNode(dataDir);
  const tree = to === "previous" ? releases.read("previous") : await treeFor(local, to);
  if (tree === undefined || !existsSync(tree)) throw new Error("the release is no longer on disk");
  const from = { version: local.running.version, tree: await prepareRollbackTree(local) };
  const pods = async () =>
    identity.role === "witness" ? [] : withNodeApiClient(dataDir, identity, (api) => api.pods(identity.name));
  const baseline = await baselinePods(systemClock, move, pods);
  await releases.setLink("installation", local.installed);
  if (to !== "previous") await releases.setLink("previous", from.tree);
  adoptEnvironment(dataDir);
  return {
    node: {
      name: identity.name,
      ...createRestarter(dataDir, launcher),
      notReadyReason: (version) => checkReadyAtVersion(dataDir, version),
      pods,
    },
    releases,
    clock: systemClock,
    from,
    to: { version: versionOfTree(tree) ?? "", tree },
    pods: baseline,
    timeoutMs,
  };
}

/** Copies the running node's environment, so that it keeps its log level and proxies instead of the shell's. */
function adoptEnvironment(dataDir: string): void {
  const node = findNode(dataDir);
  if (node === undefined) return;
  // Drop the preload that the old release's launcher added.
  const { NODE_OPTIONS = "", ...environment } = environmentOf(node.pid);
  process.env = {
    ...environment,
    NODE_OPTIONS: NODE_OPTIONS.replaceAll(/--(?:import|require) "[^"]*strip-types\.cjs"/g, ""),
  };
}
