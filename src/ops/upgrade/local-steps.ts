/**
 * Implements the upgrade steps on the local node: inspect, stage, move (restart on another release) and finish. The
 * local CLI and the upgrade endpoint both call them.
 */
import { statfsSync } from "node:fs";
import { join } from "node:path";
import { waitForProcessExit } from "#lib/host/processes.ts";
import { errorMessage, hasCode } from "#lib/base/errors.ts";
import { readIssuedKeys } from "#cluster/pki/issued-keys.ts";
import { readTrust } from "#cluster/pki/key-state.ts";
import { isBefore } from "#cluster/pki/phases.ts";
import type { NodeRole } from "#cluster/state/token.ts";
import { installationKind } from "#release/install.ts";
import { ReleaseStore } from "#release/release-store.ts";
import { versionOfTree } from "#release/tree.ts";
import { polling, pollUntilHealthy } from "./polling.ts";
import { canRollBack, finalizeRelease, runReleaseChecks, stageRelease } from "./staging.ts";
import type { NodeFacts, NodeSteps } from "./steps.ts";
import { isStarted } from "#ops/service/process-control.ts";
import { readStoredFormat } from "#datastore/store/stored-format.ts";
import { requireNode } from "#ops/admin-client/node-access.ts";
import { lockHolders, requireUnlocked } from "./process-lock.ts";
import { readLocalReleases, checkReadyAtVersion } from "./local-node.ts";
import { readBootFacts, rebootMachine } from "./machine.ts";
import { readLastMove, startMoveProcess } from "./move-process.ts";

const maxMoveMs = 900_000;
/** The free space that a node needs to start: a few Raft log segments. */
const minFreeBytes = 32 * 2 ** 20;
/** Waits this long for Ready, because a node is briefly not Ready during an election or under heavy load. */
const readyTimeoutMs = 5_000;

/** `isCluster` tells the checks of a staged release that all nodes are being upgraded. */
export function localSteps(launcher: string, dataDir: string, isCluster = false): NodeSteps {
  const releases = new ReleaseStore(dataDir);
  const { name } = requireNode(dataDir);
  const waitForRunningMove = () =>
    waitForProcessExit(() => lockHolders(releases, "move").length > 0, maxMoveMs);

  async function runStep<T>(failure: string, work: () => Promise<T>): Promise<T> {
    try {
      await waitForRunningMove();
      for (const purpose of ["command", "move"] as const) requireUnlocked(releases, purpose);
      return await work();
    } catch (cause) {
      throw new Error(
        hasCode(cause, "ENOSPC")
          ? `the disk of ${name} is full: free up space and try again`
          : `${name} ${failure}: ${errorMessage(cause)}`,
        { cause },
      );
    }
  }

  return {
    inspect: () => waitForRunningMove().then(() => gatherFacts(launcher, dataDir)),
    stage: (release, content) =>
      runStep(`failed to stage ${release.version}`, async () => {
        const local = readLocalReleases(launcher, dataDir);
        await stageRelease(local, release, content);
        return runReleaseChecks(local, release, isCluster);
      }),
    move: (move) =>
      runStep("failed to switch releases", async () => {
        if (readLastMove(releases)?.id === move.id) return;
        if (freeBytes(dataDir) < minFreeBytes)
          throw new Error("the disk is full, so the node would not start again");
        await startMoveProcess(dataDir, move);
      }),
    finish: () =>
      runStep("failed to install the package", () => finalizeRelease(readLocalReleases(launcher, dataDir))),
    reboot: (bootId) => runStep("failed to reboot", async () => rebootMachine(dataDir, name, bootId)),
  };
}

async function gatherFacts(launcher: string, dataDir: string): Promise<NodeFacts> {
  const { name, role, migrations } = requireNode(dataDir);
  const local = readLocalReleases(launcher, dataDir);
  const { releases, installed, running } = local;
  const previous = releases.read("previous");
  // Remove the leftovers of an interrupted step, so that they do not reduce the reported free space.
  await releases.removeAbandoned();
  return {
    name,
    role,
    version: running.version,
    notReadyReason: await pollUntilHealthy(
      () => checkReadyAtVersion(dataDir, running.version),
      polling(isStarted(dataDir) ? readyTimeoutMs : 0),
    ),
    installed: { version: versionOfTree(installed) ?? "nothing", kind: installationKind(installed) },
    architecture: process.arch === "x64" ? "amd64" : process.arch,
    glibc: glibcVersion(),
    nodeVersion: process.versions.node,
    freeBytes: freeBytes(dataDir),
    storedFormat: readStoredFormat(join(dataDir, "replica/state.db")),
    isMigrated: migrations !== undefined,
    keys: readKeyFacts(dataDir, role),
    boot: readBootFacts(dataDir, name),
    staged: releases.names().flatMap((each) => /^(.+)_[\da-f]+$/.exec(each)?.[1] ?? []),
    canRollBack: canRollBack(local),
    previous: previous && versionOfTree(previous),
    lastMove: readLastMove(releases),
  };
}

function readKeyFacts(dataDir: string, role: NodeRole): NodeFacts["keys"] {
  const { position } = role === "control-plane" ? readTrust(dataDir) : readIssuedKeys(dataDir, role);
  // Other nodes are not told when the leader has finished.
  const phase = role === "control-plane" ? "done" : "rekey";
  return { generation: position.generation, isRotating: isBefore(position, { ...position, phase }) };
}

function freeBytes(directory: string): number {
  const { bavail, bsize } = statfsSync(directory);
  return bavail * bsize;
}

function glibcVersion(): string {
  // Otherwise the report would do a reverse DNS lookup for every open socket.
  Object.assign(process.report, { excludeNetwork: true });
  const { header } = process.report.getReport() as { header: { glibcVersionRuntime?: string } };
  return header.glibcVersionRuntime ?? "0";
}
