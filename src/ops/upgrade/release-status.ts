/** Provides the release section of `trivet status`: mixed versions, and pending or unfinished upgrades. */
import type { NodeIdentity } from "#cluster/state/identity.ts";
import { explainOldServer } from "#kube/client/server-release.ts";
import { explainTooOld, isTooOld } from "#lib/base/old-releases.ts";
import { ReleaseStore } from "#release/release-store.ts";
import { compareVersions } from "#release/versions.ts";
import { nodeHealth } from "./health.ts";
import { readUpgrade } from "./lock.ts";
import { runningVersion } from "#ops/service/process-control.ts";
import { withNodeApiClient } from "./node-api-client.ts";
import type { NodeApiClient } from "./node-api-client.ts";

export interface ReleaseStatus {
  /**
   * Node names by version. Set only if versions differ. Voting-only nodes are omitted, because they have no Node
   * object.
   */
  releases?: Record<string, string[]>;
  /** Describes a running, unfinished, pending or required upgrade. */
  upgrade?: string;
  /** Why the other nodes' versions and the upgrade record could not be read. */
  releasesNotChecked?: string;
}

const deadlineMs = 2_000;

/** Never rejects, because the rest of the status matters most when the cluster is unreachable. */
export async function releaseStatus(
  dataDir: string,
  identity: NodeIdentity,
  commandVersion: string,
  queryCluster: boolean,
): Promise<ReleaseStatus> {
  const running = runningVersion(dataDir);
  if (running !== undefined && isTooOld(running)) return { upgrade: explainTooOld(identity.name, running) };
  const query = (read: (api: NodeApiClient) => Promise<ReleaseStatus>) =>
    withNodeApiClient(dataDir, identity, read, { deadlineMs });
  const local = readLocalStatus(dataDir, commandVersion);
  // The rest of a worker's status reports an unreachable API.
  if (identity.role === "worker" && running !== undefined)
    return { ...local, ...(await query(readServerStatus).catch(() => ({}))) };
  if (!queryCluster) return local;
  return {
    ...local,
    ...(await query(readClusterStatus).catch(({ message }: Error) => ({ releasesNotChecked: message }))),
  };
}

async function readServerStatus({ client }: NodeApiClient): Promise<ReleaseStatus> {
  const upgrade = explainOldServer("the API server", await client.getPath("/version"));
  return upgrade === undefined ? {} : { upgrade };
}

function readLocalStatus(dataDir: string, commandVersion: string): ReleaseStatus {
  if (new ReleaseStore(dataDir).read("previous") !== undefined)
    return { upgrade: "not finished on this node; if the upgrade command has exited, run it again" };
  if (compareVersions(runningVersion(dataDir) ?? commandVersion, commandVersion) >= 0) return {};
  return { upgrade: `${commandVersion} is installed; run "trivet upgrade" to switch this node to it` };
}

async function readClusterStatus(api: NodeApiClient): Promise<ReleaseStatus> {
  const [nodes, record] = await Promise.all([api.nodes(), readUpgrade(api.client, Date.now())]);
  const byVersion = new Map<string, string[]>();
  for (const { name, version } of nodes.map(nodeHealth))
    if (version !== undefined) byVersion.set(version, [...(byVersion.get(version) ?? []), name]);
  const [tooOld] = byVersion.entries().filter(([version]) => isTooOld(version));
  const state = record?.isRunning ? "is running" : "is unfinished; run the same command again to finish it";
  return {
    ...(byVersion.size > 1 && { releases: Object.fromEntries(byVersion) }),
    ...(record && { upgrade: `to ${record.version}, started on ${record.node}, ${state}` }),
    ...(tooOld && { upgrade: explainTooOld(tooOld[1][0]!, tooOld[0]) }),
  };
}
