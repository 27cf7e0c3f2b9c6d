/** Implements `trivet volumes compare`, and the choice between two differing copies with `promote` and `resolve`. */
import { retry } from "#lib/async/wait.ts";
import { hasReason } from "#lib/base/errors.ts";
import type { Client } from "#kube/client/types.ts";
import {
  describeReplication,
  differenceOf,
  replicatedVolumeResource,
} from "#kube/kinds/storage/replicated-volume.ts";
import type { ReplicatedVolume, ReplicationStatus } from "#kube/kinds/storage/replicated-volume.ts";
import { keyOf } from "#control-plane/controllers/controller.ts";
import { blockBytes, isRechecking } from "../comparison/scan.ts";
import { isComparable, newComparison } from "../comparison/state.ts";
import { mebibyte } from "#storage/local/plan/placement.ts";
import {
  claimTitle,
  describePhase,
  followProgress,
  listPods,
  readReplicatedVolume,
  requireNewNode,
} from "./claims.ts";
import type { ClaimedVolume, ProgressOptions } from "./claims.ts";

/** A running comparison continues. */
export async function requestComparison(client: Client, volume: ClaimedVolume): Promise<void> {
  await updateStatus(client, volume, (old) => ({
    comparison: old.comparison ?? newComparison(old, Date.now()),
  }));
}

/** Resolves with the difference, if there is one. */
export async function waitForComparison(
  client: Client,
  volume: ClaimedVolume,
  options: ProgressOptions,
): Promise<string | undefined> {
  return differenceOf(
    await followProgress(client, volume, options, ({ status }) => describeProgress(status)),
  );
}

/**
 * Makes `node` the primary if it has the second of two current copies that differ, and resolves with false otherwise.
 * Both copies remain.
 */
export async function switchToDifferingCopy(
  client: Client,
  volume: ClaimedVolume,
  node: string,
  options: ProgressOptions,
): Promise<boolean> {
  const { status } = await readReplicatedVolume(client, volume);
  if (!isComparable(status) || differenceOf(status) === undefined || node !== status.secondary) return false;
  const title = claimTitle(volume.claim);
  if (node === status.unreadableOn)
    throw new Error(`the copy of ${title} on node "${node}" cannot be read completely`);
  const users = await listPods(client, volume.claim);
  if (users.length > 0)
    throw new Error(`${title} is in use by ${users.map(keyOf).join(", ")}: stop these pods first`);
  await updateStatus(client, volume, ({ primary, epoch }) =>
    primary === node ? {} : { switchEpoch: epoch },
  );
  await followProgress(client, volume, options, ({ status: now }) =>
    now.primary === node && isComparable(now) ? undefined : describePhase(now),
  );
  return true;
}

/**
 * Has the leader replace the secondary's copy with a new one, and then compare the copies again. `confirm` receives the
 * node that loses its copy, and rejects to cancel.
 */
export async function resolveDifference(
  client: Client,
  volume: ClaimedVolume,
  keep: string,
  confirm: (discarded: string) => Promise<void>,
): Promise<void> {
  const title = claimTitle(volume.claim);
  const { namespace, name } = volume.claim;
  const { status } = await readComparable(client, volume);
  const { primary, secondary = "", current, epoch } = status;
  if (differenceOf(status) === undefined)
    throw new Error(`the copies of ${title} are not known to differ: see "trivet volumes compare"`);
  if (!current.includes(keep))
    throw new Error(`${title} has no copy on node "${keep}", only on ${current.join(" and ")}`);
  if (keep === status.unreadableOn)
    throw new Error(`the copy of ${title} on node "${keep}" cannot be read completely: keep the other one`);
  if (keep !== primary)
    throw new Error(
      `${title} is served from the copy on node "${primary}": stop its pods, run "trivet volumes promote ${name} -n ${namespace} --node ${keep}", and repeat this command`,
    );
  await requireNewNode(client, volume, [keep], 0);
  await confirm(secondary);
  await updateStatus(client, volume, (now) => {
    if (now.epoch !== epoch)
      throw new Error(`the current copies of ${title} have just changed: run the command again`);
    return { secondary: undefined, desiredPrimary: undefined, comparison: newComparison(now, Date.now()) };
  });
}

function describeProgress(status: ReplicationStatus): string | undefined {
  const { comparison } = status;
  if (comparison === undefined) return undefined;
  if (!isComparable(status)) return describePhase(status);
  if (comparison.error !== undefined) return comparison.error;
  if (isRechecking(comparison)) return `rechecking mismatches, round ${comparison.rechecks + 1}`;
  const [done, total] = [comparison.nextBlock, comparison.totalBlocks].map((blocks) =>
    Math.floor((blocks * blockBytes) / mebibyte),
  );
  return total === 0 ? "starting" : `${done} of ${total} MiB`;
}

async function readComparable(
  client: Client,
  volume: ClaimedVolume,
): ReturnType<typeof readReplicatedVolume> {
  const object = await readReplicatedVolume(client, volume);
  if (isComparable(object.status)) return object;
  throw new Error(`${describeReplication(object)} needs two current copies for this command`);
}

function updateStatus(
  client: Client,
  volume: ClaimedVolume,
  change: (status: ReplicationStatus) => Partial<ReplicationStatus>,
): Promise<ReplicatedVolume> {
  return retry(
    async () => {
      const object = await readComparable(client, volume);
      const status = { ...object.status, ...change(object.status) };
      return client.update(replicatedVolumeResource, { ...object, status }, { subresource: "status" });
    },
    { timeoutMs: 10_000, retryOn: (error) => hasReason(error, "Conflict") },
  );
}
