/**
 * Writes the default cluster-wide settings and enables the default add-ons, when the first node of a new cluster
 * starts. Upgraded and restored clusters do not get these defaults, so that they keep their behavior.
 */
import { defaultAddons } from "#kube/contracts/addons.ts";
import { updateEnabledAddons } from "#addons/manager/state.ts";
import { auditKey } from "#apiserver/audit/default-policy.ts";
import {
  hugePageLimitsKey,
  privateImagesKey,
  writePodFailover,
  writeSetting,
} from "#kube/client/cluster-settings.ts";
import type { Client } from "#kube/client/types.ts";
import type { NodeIdentity } from "#cluster/state/identity.ts";
import { hostTimeZone } from "#lib/host/time-zone.ts";
import { retentionKey, retentionOfNewClusters } from "#ops/undo/journal/retention.ts";
import { cronJobTimeZoneKey, customDnsKey, flowControlKey, nginxRulesKey } from "#kube/contracts/settings.ts";
import { volumeTrashKey, volumeTrashOfNewClusters } from "#kube/contracts/volume-trash.ts";

/**
 * Must be called before the kubelet starts. After a crash before that point, the next start repeats every write. If a
 * Node exists, either this step has completed or an external datastore already contains an older cluster.
 */
export async function applyNewClusterDefaults(
  client: Client,
  { state, initial }: Pick<NodeIdentity, "state" | "initial">,
): Promise<void> {
  if (state !== "creating" || initial === undefined) return;
  const nodes = await client.list({ group: "", version: "v1", plural: "nodes" });
  if (nodes.items.length > 0) return;
  await writePodFailover(client, initial.podFailoverSeconds);
  await writeSetting(client, retentionKey, retentionOfNewClusters);
  await writeSetting(client, volumeTrashKey, volumeTrashOfNewClusters);
  await writeSetting(client, auditKey, "on");
  await writeSetting(client, flowControlKey, "on");
  await writeSetting(client, nginxRulesKey, "on");
  await writeSetting(client, privateImagesKey, "on");
  await writeSetting(client, hugePageLimitsKey, "on");
  await writeSetting(client, customDnsKey, "on");
  // The zone is stored, so that schedules do not shift when a node in another zone becomes the leader.
  await writeSetting(client, cronJobTimeZoneKey, hostTimeZone());
  await updateEnabledAddons(client, (enabled) => new Set([...enabled, ...defaultAddons]));
}
