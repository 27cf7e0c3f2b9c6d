/**
 * `join`, `leave` and `remove-node` with MicroK8s' meaning: a host always has a running node, which changes its cluster.
 * The node keeps its name, settings, images, volumes and backups. The state of its former cluster is moved aside.
 */
import { existsSync, mkdirSync, renameSync, rmdirSync } from "node:fs";
import { join } from "node:path";
import { addonDirectories } from "#kube/contracts/addons.ts";
import type { OperationContext } from "#lib/async/progress.ts";
import { hasReason } from "#lib/base/errors.ts";
import { flushPathSync } from "#lib/host/flush.ts";
import { removeTree } from "#lib/host/remove-tree.ts";
import { parseJoinUrl } from "#cluster/membership/chosen-token.ts";
import { fingerprint } from "#cluster/pki/certificates.ts";
import { archivePath } from "#cluster/recovery/restore.ts";
import { readIdentity } from "#cluster/state/identity.ts";
import type { NodeIdentity } from "#cluster/state/identity.ts";
import { readNodeSettings } from "#cluster/state/node-settings.ts";
import type { NodeRole } from "#cluster/state/token.ts";
import { taintText } from "#kube/contracts/node-identity.ts";
import * as resources from "#kube/kinds/resources.ts";
import { requireNoRealMicrok8s } from "#release/tools/microk8s-command.ts";
import { apiAccessOf, requireNode, withAdminClient } from "#ops/admin-client/node-access.ts";
import { defaultTimeoutSeconds } from "#ops/config/settings.ts";
import { mergeSettings } from "#ops/config/sources.ts";
import type { SettingsInput } from "#ops/config/sources.ts";
import { removeAllButData } from "#ops/reset/shut-down.ts";
import type { AddonTeardown } from "#ops/reset/stop-pods.ts";
import type { DataGuard } from "#ops/setup/membership.ts";
import { leaveCluster, removeOtherNode, requireAbleToLeave, resolveNodeName } from "#ops/setup/membership.ts";
import { withSetupLock } from "#ops/setup/setup-lock.ts";
import { startForUsers } from "#ops/setup/start.ts";
import { joinNode, setUpNode } from "#ops/setup/up.ts";
import { readStatus } from "#ops/status/node-status.ts";
import { firstSettings, setupRequest } from "./node.ts";

interface Host {
  context: OperationContext;
  dataDir: string;
  teardown: AddonTeardown;
}

/** The entries that belong to the cluster. node.json leaves first and returns last, because it marks a complete node. */
const clusterEntries = [
  "node.json",
  "replica",
  "pki",
  "api-servers.json",
  "applied-config.json",
  "backup-destination.json",
  "cni",
  "etcd",
  "kubeconfig",
  "kubeconfig-local",
  "members.json",
  "peers.json",
  "restored",
  "shared-images",
  "undo",
  "wireguard.json",
  ...addonDirectories,
];

/** If the cluster rejects the node, the node returns to its own cluster. */
export async function joinFromSingleNode(
  host: Host,
  url: string,
  role: NodeRole,
  guard: DataGuard,
): Promise<"joined" | "already-member"> {
  const { context, dataDir } = host;
  const identity = readIdentity(dataDir);
  if (identity?.state !== "ready") {
    requireNoRealMicrok8s(context.launcher);
    await joinNode(setupRequest(context, dataDir, firstSettings(dataDir, { role: [role] })), url);
    return "joined";
  }
  const { authority } = await parseJoinUrl(url).verify();
  const ownAuthority = identity.role === "witness" ? undefined : apiAccessOf(dataDir, identity).ca;
  if (ownAuthority && fingerprint(Buffer.from(ownAuthority).toString()) === fingerprint(authority))
    return "already-member";
  if (!(await isSingleNode(dataDir)))
    throw new Error(`node "${identity.name}" is in a cluster with other nodes: run "microk8s leave" first`);
  const request = setupRequest(context, dataDir, sameNodeSettings(dataDir, identity, role));
  await guard(dataDir);
  const archive = await moveClusterAside(host, "join");
  try {
    await joinNode(request, url);
  } catch (error) {
    // A node that has been admitted stays in its new cluster, and the same command continues its start.
    if (readIdentity(dataDir) === undefined) await returnToCluster(host, archive);
    throw error;
  }
  return "joined";
}

/** Returns false, and changes nothing, if the node is already alone. A worker's Node remains until `remove-node`. */
export async function leaveToSingleNode(host: Host, guard: DataGuard): Promise<boolean> {
  const { context, dataDir } = host;
  if (await isSingleNode(dataDir)) return false;
  const identity = requireNode(dataDir);
  const request = setupRequest(context, dataDir, sameNodeSettings(dataDir, identity, "control-plane"));
  if (identity.role === "worker") await guard(dataDir);
  else await leaveCluster(dataDir, await requireAbleToLeave(dataDir), guard);
  await moveClusterAside(host, "leave");
  await setUpNode(request);
  return true;
}

/** Returns undefined if there is no such node, which is normal after `leave`. A datastore member needs `force`. */
export async function removeDepartedNode(
  dataDir: string,
  node: string,
  force: boolean,
  guard: DataGuard,
): Promise<{ name: string; role: NodeRole | undefined } | undefined> {
  const name = await resolveNodeName(dataDir, node);
  const { members } = (await readStatus(dataDir)).highAvailability;
  if (!force && members.some((member) => member.name === name))
    throw new Error(
      `node "${name}" has not left: run "microk8s leave" there, or add --force if it is gone for good`,
    );
  try {
    return { name, role: await removeOtherNode(dataDir, name, force, guard) };
  } catch (error) {
    if (hasReason(error, "NotFound")) return undefined;
    throw error;
  }
}

/** Rejects if a control-plane node is not running. */
export async function isSingleNode(dataDir: string): Promise<boolean> {
  const { role, name } = requireNode(dataDir);
  if (role !== "control-plane" || (await readStatus(dataDir)).highAvailability.members.length > 1)
    return false;
  const { items } = await withAdminClient(dataDir, (client) => client.list(resources.nodes));
  return items.every(({ metadata }) => metadata.name === name);
}

/** config.yaml is not read: its datastore, virtual IP and backup location belong to the former cluster. */
function sameNodeSettings(dataDir: string, identity: NodeIdentity, role: NodeRole): SettingsInput {
  const { name, address, addressGiven, failureDomain, ports } = identity;
  const flags = {
    name: [name],
    role: [role],
    address: addressGiven ? [address] : [],
    "failure-domain": failureDomain ? [failureDomain] : [],
    "api-port": [String(ports.api)],
    "peer-port": [String(ports.peer)],
    "agent-port": [String(ports.agent)],
    taints: readNodeSettings(dataDir).taints.map(taintText),
  };
  return mergeSettings({ flags, environment: {}, directory: "/" });
}

function moveClusterAside(
  { context, dataDir, teardown }: Host,
  operation: "join" | "leave",
): Promise<string> {
  return withSetupLock(dataDir, async () => {
    const archive = archivePath(dataDir, Date.now(), operation);
    mkdirSync(archive, { mode: 0o700 });
    await removeAllButData(context, dataDir, teardown);
    moveEntries(clusterEntries, dataDir, archive);
    context.progress.line(
      `  the former cluster's state, keys and any registry images were moved to ${archive}`,
    );
    return archive;
  });
}

async function returnToCluster({ context, dataDir }: Host, archive: string): Promise<void> {
  context.progress.line("  returning to the former cluster");
  await withSetupLock(dataDir, async () => {
    // A join writes the new keys before node.json.
    await removeTree(join(dataDir, "pki"));
    moveEntries(clusterEntries.toReversed(), archive, dataDir);
    rmdirSync(archive);
    await startForUsers(context, { dataDir, start: true, timeout: defaultTimeoutSeconds.ready });
  });
}

function moveEntries(names: readonly string[], from: string, to: string): void {
  for (const name of names) if (existsSync(join(from, name))) renameSync(join(from, name), join(to, name));
  for (const directory of [to, from]) flushPathSync(directory);
}
