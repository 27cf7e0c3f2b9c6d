/**
 * The checks that this release makes before a node is upgraded to it. They run in `trivet upgrade-check`, while the node
 * still runs its old release, and change nothing.
 */
import { ownCapability } from "#lib/base/capability.ts";
import { errorMessage } from "#lib/base/errors.ts";
import { capabilityOfRelease } from "#lib/base/old-releases.ts";
import { replacesEtcdAuthority } from "#cluster/pki/etcd-authority-migration.ts";
import { releaseOfServer } from "#kube/client/server-release.ts";
import type { ApiClient } from "#kube/client/types.ts";
import { isMirrorPod } from "#kube/kinds/core/pod-references.ts";
import { pods } from "#kube/kinds/resources.ts";
import { requireNode } from "#ops/admin-client/node-access.ts";
import { runningVersion } from "#ops/service/process-control.ts";
import { checkChangedDefaults } from "./changed-defaults.ts";
import { checkIngress } from "./ingress-checks.ts";
import { checkCredentials, kubeconfigNotes } from "./credential-checks.ts";
import { checkNetwork } from "./network-checks.ts";
import { withNodeApiClient } from "./node-api-client.ts";
import { checkPaths } from "./path-checks.ts";
import type { Findings } from "./steps.ts";

/** A check that fails is a risk, so that `--force` can still upgrade a broken cluster. */
export async function checkRelease(dataDir: string, isCluster: boolean): Promise<Findings> {
  const { risks, notes } = await checkDefaults(dataDir, isCluster);
  return { risks: [...checkPaths(dataDir), ...risks], notes };
}

async function checkDefaults(dataDir: string, isCluster: boolean): Promise<Findings> {
  const identity = requireNode(dataDir);
  const isChecked = identity.role === "control-plane" || (identity.role === "worker" && !isCluster);
  if (!isChecked || !hasOldDefaults(runningVersion(dataDir))) return { risks: [], notes: [] };
  const check = async (client: ApiClient): Promise<Findings> => {
    if (identity.role === "worker") return checkControlPlane(client);
    const all = [
      await checkCluster(client),
      await checkNetwork(client, identity.settings),
      await checkCredentials(client, dataDir),
      { risks: [], notes: await kubeconfigNotes() },
    ];
    return { risks: all.flatMap(({ risks }) => risks), notes: all.flatMap(({ notes }) => notes) };
  };
  try {
    const findings = await withNodeApiClient(dataDir, identity, ({ client }) => check(client));
    if (identity.settings.etcdApiPort !== undefined && replacesEtcdAuthority(dataDir))
      findings.risks.push(
        `the etcd API will get a new CA, because witnesses can read the key of its current CA: upgrade with --force, and copy the files in ${dataDir}/etcd to its clients again`,
      );
    return findings;
  } catch (error) {
    return { risks: [`failed to check the effect of the upgrade: ${errorMessage(error)}`], notes: [] };
  }
}

export async function checkCluster(client: ApiClient): Promise<Findings> {
  const { risks, notes } = await checkChangedDefaults(client);
  const ingress = await checkIngress(client);
  return {
    risks: [...risks, ...ingress.risks, ...(await checkStaticPods(client))],
    notes: [...notes, ...ingress.notes],
  };
}

/** The previous release dropped two volume sources from a static pod, which left an empty source in its mirror pod. */
async function checkStaticPods(client: ApiClient): Promise<string[]> {
  const names = (await client.list(pods)).items
    .filter(isMirrorPod)
    .filter(({ spec }) => spec?.volumes?.some(({ projected }) => projected?.sources?.some(isEmpty)))
    .map(({ metadata }) => `${metadata.namespace}/${metadata.name}`);
  const remedy = "remove the volume sources clusterTrustBundle and podCertificate from their manifests";
  return names.length === 0 ? [] : [`the static pods ${names.join(", ")} will stop: ${remedy}`];
}

function isEmpty(object: object): boolean {
  return Object.keys(object).length === 0;
}

/** A worker applies the new defaults as soon as it restarts, but may not list the objects that they affect. */
async function checkControlPlane(client: ApiClient): Promise<Findings> {
  const release = releaseOfServer(await client.getPath("/version"));
  const risk =
    "upgrade the control-plane nodes first, because only they can check the effect of the new defaults";
  return { risks: hasOldDefaults(release) ? [risk] : [], notes: [] };
}

function hasOldDefaults(version: string | undefined): boolean {
  return version !== undefined && capabilityOfRelease(version) < ownCapability;
}
