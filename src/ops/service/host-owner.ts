/**
 * Allows one node per host. Two nodes would share the pod bridge, the Service rules, the cgroups and /var/lib/kubelet,
 * and answer each other's requests. The node that started last owns the host until it is reset, or its data is gone.
 */
import { existsSync, rmSync, statSync } from "node:fs";
import { dirname, join } from "node:path";
import { identityPath } from "#cluster/state/identity.ts";
import type { NodeIdentity } from "#cluster/state/identity.ts";
import { nodePaths } from "#cluster/state/paths.ts";
import { FatalError } from "#lib/base/errors.ts";
import { readIfExists, writeFileAtomicSync } from "#lib/host/files.ts";
import { canonicalPath, dataDirFlag, defaultDataDir, isOnReadOnlyMount } from "#lib/host/paths.ts";
import { sharesNamespace } from "#lib/host/processes.ts";
import { findDaemon, findShims, otherRuntimeProcesses } from "#node/kubelet/containerd/processes.ts";
import type { RuntimeProcess } from "#node/kubelet/containerd/processes.ts";

/** Contains the owner's data directory. */
const recordPath = isOnReadOnlyMount("/var/lib") ? "/run/trivet.owner" : "/var/lib/trivet.owner";

/** A witness runs no pods, so it changes the host only for WireGuard. */
export function needsHost({ role, settings }: NodeIdentity): boolean {
  return role !== "witness" || settings.wireguard === true;
}

/** Changes nothing. A node whose containerd or pods still run may always return to them. */
export function requireFreeHost(dataDir: string): void {
  const other = findOtherNode(dataDir);
  if (other === undefined || hasRuntimeProcesses(dataDir)) return;
  const reset = `"trivet reset --keep-volumes${dataDirFlag(other)}"`;
  const cause = existsSync(identityPath(other))
    ? `this machine already has a node in ${other}, and two nodes would share one pod network`
    : `the node in ${other} was moved or deleted, but its containers are still running`;
  throw new FatalError(
    "badDataDir",
    `${cause}: run another cluster with "trivet lab up --name NAME", or first remove that node with ${reset}`,
  );
}

export function recordOwner(dataDir: string): void {
  const path = canonicalPath(dataDir);
  if (readIfExists(recordPath) !== path) writeFileAtomicSync(recordPath, path, { mode: 0o644 });
}

/** Keeps the record only if it names another node that still exists. */
export function releaseHost(dataDir: string): void {
  const owner = readOwner();
  if (owner === undefined || owner === canonicalPath(dataDir)) rmSync(recordPath, { force: true });
}

/** Returns whether the host may have pods or rules of this node, even if its data directory is gone. */
export function occupiesHost(dataDir: string): boolean {
  return readIfExists(recordPath) === canonicalPath(dataDir) || hasRuntimeProcesses(dataDir);
}

/** Returns the data directory of another node that runs containers on this host, or that owns it. */
export function findOtherNode(dataDir: string): string | undefined {
  const { containerd, containerdSocket } = nodePaths(dataDir);
  const running = otherRuntimeProcesses(containerd, containerdSocket)
    .filter(({ pid }) => sharesNamespace(pid, "net"))
    .flatMap((each) => dataDirOf(each) ?? [])
    .find((each) => !isSameDirectory(each, dataDir));
  if (running !== undefined) return running;
  // The record is written when a node starts, so a node that is stopped can lack it.
  const owner = readOwner() ?? [dataDir, defaultDataDir].find(hasRunPods);
  return owner === undefined || isSameDirectory(owner, dataDir) ? undefined : owner;
}

/** A link or a bind mount gives one directory two paths. */
function isSameDirectory(...paths: [string, string]): boolean {
  const [one, other] = paths.map((path) => statSync(path, { throwIfNoEntry: false }));
  return one !== undefined && one.dev === other?.dev && one.ino === other.ino;
}

function readOwner(): string | undefined {
  const recorded = readIfExists(recordPath);
  return recorded && existsSync(identityPath(recorded)) ? recorded : undefined;
}

function hasRuntimeProcesses(dataDir: string): boolean {
  const { containerd, containerdSocket } = nodePaths(dataDir);
  return findDaemon(containerd) !== undefined || findShims(containerdSocket).length > 0;
}

/** Returns undefined for the containerd of Docker or other software. */
function dataDirOf({ path }: RuntimeProcess): string | undefined {
  const dataDir = dirname(dirname(path));
  const { containerd, containerdSocket } = nodePaths(dataDir);
  if (path === containerdSocket) return dataDir;
  // /etc/containerd/config.toml has the same form. The file is missing if the data directory was moved or deleted.
  const isNode = existsSync(identityPath(dataDir)) || (dataDir !== "/etc" && !existsSync(path));
  return path === join(containerd, "config.toml") && isNode ? dataDir : undefined;
}

function hasRunPods(dataDir: string): boolean {
  return existsSync(identityPath(dataDir)) && existsSync(nodePaths(dataDir).containerd);
}
