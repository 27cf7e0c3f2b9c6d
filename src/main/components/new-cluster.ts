/** Enables the default add-ons and stores the chosen pod failover time, when the first node of a new cluster starts. */
import { defaultAddons } from "#kube/contracts/addons.ts";
import { updateEnabledAddons } from "#addons/manager/state.ts";
import { clusterSettings } from "#kube/contracts/cluster-settings.ts";
import { writeSetting } from "#kube/client/cluster-settings.ts";
import type { Client } from "#kube/client/types.ts";
import * as resources from "#kube/kinds/resources.ts";
import type { NodeIdentity } from "#cluster/state/identity.ts";

/**
 * Must be called before the kubelet starts. After a crash before that point, the next start repeats every write. If a
 * Node exists, either this step has completed or an external datastore already contains an older cluster.
 */
export async function applyNewClusterDefaults(
  client: Client,
  { state, initial }: Pick<NodeIdentity, "state" | "initial">,
): Promise<void> {
  if (state !== "creating" || initial === undefined) return;
  const nodes = await client.list(resources.nodes);
  if (nodes.items.length > 0) return;
  // This also creates the ConfigMap, so that users can patch it.
  await writeSetting(client, clusterSettings.podFailover, initial.podFailover);
  await updateEnabledAddons(client, (enabled) => new Set([...enabled, ...defaultAddons]));
}
