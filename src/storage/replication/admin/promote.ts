/** Implements `trivet volumes promote`, the only way in which a stale copy becomes the primary. */
import { retry } from "#lib/async/wait.ts";
import { hasReason } from "#lib/base/errors.ts";
import type { ApiClient } from "#kube/client/types.ts";
import { replicatedVolumeResource } from "#kube/kinds/storage/replicated-volume.ts";
import { keyOf } from "#control-plane/controllers/controller.ts";
import { readDatastoreId } from "../client.ts";
import { forcePrimary } from "../protocol/verification.ts";
import { claimTitle, listReadyNodes, readReplicatedVolume } from "./claims.ts";
import type { ClaimedVolume } from "./claims.ts";
import { planPromotion } from "./promotion-plan.ts";
import type { Promotion } from "./promotion-plan.ts";

/** Resolves with the new primary. `confirm` rejects to cancel. */
export async function promoteStaleCopy(
  client: ApiClient,
  volume: ClaimedVolume,
  requestedNode: string | undefined,
  confirm: (promotion: Promotion) => Promise<void>,
): Promise<string> {
  const failure = `failed to promote a copy of ${claimTitle(volume.claim)}`;
  async function check(node: string | undefined) {
    const object = await readReplicatedVolume(client, volume);
    const datastoreId = await readDatastoreId(client);
    const readyNodes = (await listReadyNodes(client)).map(keyOf);
    const plan = planPromotion({ status: object.status, datastoreId, readyNodes, requestedNode: node });
    if ("refusal" in plan) throw new Error(`${failure}: ${plan.refusal}`);
    return { object, datastoreId, plan };
  }
  const { plan, object: confirmed } = await check(requestedNode);
  await confirm(plan);
  await retry(
    async () => {
      // The current copy may have returned while the user was reading.
      const { object, datastoreId } = await check(plan.node);
      if (object.status.epoch !== confirmed.status.epoch)
        throw new Error(`${failure}: its current copies have just changed; run the command again`);
      const status = forcePrimary(object.status, plan.node, datastoreId);
      await client.update(replicatedVolumeResource, { ...object, status }, { subresource: "status" });
    },
    { timeoutMs: 10_000, retryOn: (error) => hasReason(error, "Conflict") },
  );
  return plan.node;
}
