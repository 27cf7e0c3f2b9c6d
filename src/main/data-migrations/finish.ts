/** Finishes a node's and the cluster's migrations in the background, once no rollback is possible. */
import { existsSync } from "node:fs";
import { nodePaths } from "#cluster/state/paths.ts";
import type { ReplicaHandle } from "#datastore/replica/types.ts";
import { releaseOfServer } from "#kube/client/server-release.ts";
import type { ApiClient, Client } from "#kube/client/types.ts";
import { mayRollBackAnnotation } from "#kube/contracts/rollback.ts";
import { nodes } from "#kube/kinds/resources.ts";
import { Reconciler } from "#lib/async/reconciler.ts";
import { systemClock } from "#lib/async/system-clock.ts";
import { backoffMs } from "#lib/base/backoff.ts";
import { parseKubeletVersion, version } from "#lib/base/version.ts";
import { compareVersions } from "#release/versions.ts";
import type { NodeContext } from "../components/context.ts";

const polling = { initialMs: 500, maxMs: 30_000 };

/**
 * `findBlocker` returns the reason why the cluster may still need an earlier release, if there is one. A node that was
 * updated without `trivet upgrade` has no release to roll back to, but may have to return to its cluster's.
 */
export function finishMigrations(
  { dataDir, lifecycle, logger }: Pick<NodeContext, "dataDir" | "lifecycle" | "logger">,
  lists: readonly { finish(): Promise<void> }[],
  findBlocker: () => Promise<string | undefined>,
): void {
  let polls = 0;
  let lastReason: string | undefined;
  const reconciler = new Reconciler({ name: "data migration", clock: systemClock, logger }, async () => {
    // The command that finishes an upgrade removes the link without restarting the node.
    const mayRollBack = existsSync(nodePaths(dataDir).previousRelease);
    const reason = mayRollBack ? "this node can still roll back its upgrade" : await findBlocker();
    if (reason === undefined) {
      for (const list of lists) await list.finish();
      return undefined;
    }
    if (reason !== lastReason) logger.info("waiting to finish the data migrations", { reason });
    lastReason = reason;
    return backoffMs(polling, polls++);
  });
  lifecycle.add("data migrations", reconciler).trigger();
}

/** For a control-plane node. A witness is not asked, because it reads only what the datastore's format covers. */
export async function findNodeBlocker(
  ownName: string,
  client: Client,
  replica: Pick<ReplicaHandle, "members">,
): Promise<string | undefined> {
  const { items } = await client.list(nodes);
  for (const { metadata, status } of items) {
    const release = parseKubeletVersion(status?.nodeInfo?.kubeletVersion)?.version;
    if (release === undefined) continue;
    if (compareVersions(release, version) < 0) return `node ${metadata.name} runs ${release}`;
    if (metadata.annotations?.[mayRollBackAnnotation] !== undefined)
      return `node ${metadata.name} can still roll back its upgrade`;
  }
  const known = new Set([ownName, ...items.map(({ metadata }) => metadata.name)]);
  const unknown = (await replica.members()).find(({ name, witness }) => !witness && !known.has(name));
  return unknown && `node ${unknown.name} has not reported its release`;
}

/** For a worker. */
export async function findServerBlocker(client: Pick<ApiClient, "getPath">): Promise<string | undefined> {
  const release = releaseOfServer(await client.getPath("/version"));
  const isCurrent = release !== undefined && compareVersions(release, version) >= 0;
  return isCurrent ? undefined : `the API server runs ${release ?? "an unknown release"}`;
}
