/** Finds the volume and the pods of the PVC that a `trivet volumes` command names, and follows the volume's progress. */
import { waitUntil } from "#lib/async/wait.ts";
import { hasReason } from "#lib/base/errors.ts";
import type { Client } from "#kube/client/types.ts";
import type { ReplicatedVolume, ReplicationStatus } from "#kube/kinds/storage/replicated-volume.ts";
import {
  nodes,
  persistentVolumeClaims,
  persistentVolumes,
  pods,
} from "#control-plane/controllers/kubernetes.ts";
import type { Node, PersistentVolume, Pod } from "#control-plane/controllers/kubernetes.ts";
import { claimsOfPod, isPodFinished } from "#control-plane/controllers/pod.ts";
import { isNodeReady } from "#control-plane/controllers/nodes/node-conditions.ts";
import { find } from "#storage/local/orphans.ts";
import type { Handle } from "#storage/local/plan/calls.ts";
import { handleOf } from "#storage/local/plan/objects.ts";
import { findReplicatedVolume } from "../client.ts";

export interface ClaimName {
  namespace: string;
  name: string;
}

export interface ClaimedVolume extends Handle {
  claim: ClaimName;
  persistentVolume: PersistentVolume;
}

export interface ProgressOptions {
  /** How long the volume may make no progress. */
  timeoutMs: number;
  report: (detail: string) => void;
}

export const pollIntervalMs = 500;

export async function readClaimedVolume(client: Client, claim: ClaimName): Promise<ClaimedVolume> {
  const found = await find(client, persistentVolumeClaims, claim);
  if (found === undefined) throw new Error(`${claimTitle(claim)} does not exist`);
  const name = found.status.phase === "Bound" ? found.spec.volumeName : undefined;
  const persistentVolume = name ? await find(client, persistentVolumes, { name }) : undefined;
  if (persistentVolume === undefined) throw new Error(`${claimTitle(claim)} is not bound to a volume`);
  const handle = handleOf(persistentVolume);
  if (handle === undefined) throw new Error(`${claimTitle(claim)} does not use one of Trivet's own volumes`);
  return { ...handle, claim, persistentVolume };
}

export async function readReplicatedVolume(
  client: Client,
  { id, claim }: ClaimedVolume,
): Promise<ReplicatedVolume & { status: ReplicationStatus }> {
  const volume = await findReplicatedVolume(client, id);
  if (volume?.status === undefined)
    throw new Error(`${claimTitle(claim)} is not replicated: see "trivet volumes replicate"`);
  return { ...volume, status: volume.status };
}

/** Returns the pods that use the PVC on the node, including those that are starting or terminating. */
export async function listPods(client: Client, { namespace, name }: ClaimName, node: string): Promise<Pod[]> {
  return (await client.list<Pod>(pods, { namespace })).items.filter(
    (pod) => pod.spec.nodeName === node && !isPodFinished(pod) && [...claimsOfPod(pod)].includes(name),
  );
}

export async function listReadyNodes(client: Client): Promise<Node[]> {
  return (await client.list<Node>(nodes)).items.filter(isNodeReady);
}

/** Resolves with the two current nodes, once the volume is Healthy without a node that it is being moved from. */
export async function waitUntilHealthy(
  client: Client,
  volume: ClaimedVolume,
  { timeoutMs, report }: ProgressOptions,
): Promise<string[]> {
  const retryOn = (error: unknown): boolean => hasReason(error, "ServiceUnavailable", "Timeout");
  let lastState = "";
  async function poll(): Promise<string | string[] | undefined> {
    const { spec, status } = await readReplicatedVolume(client, volume);
    const { phase, progress, current } = status;
    if (phase === "Healthy" && current.length === 2 && !current.includes(spec.moveFrom ?? "")) return current;
    const message = status.message ?? (spec.moveFrom && `moving away from node "${spec.moveFrom}"`);
    const state = `${phase}${progress ? ` ${progress}` : ""}${message ? `: ${message}` : ""}`;
    return state === lastState ? undefined : state;
  }
  for (;;) {
    const result = await waitUntil(poll, { timeoutMs, intervalMs: pollIntervalMs, retryOn });
    if (Array.isArray(result)) return result;
    if (result === undefined)
      throw new Error(
        `${claimTitle(volume.claim)} has made no progress for ${timeoutMs / 1000} s. The cluster keeps trying: see "kubectl describe replicatedvolume ${volume.id}"`,
      );
    lastState = result;
    report(result);
  }
}

export function claimTitle({ namespace, name }: ClaimName): string {
  return `PVC ${namespace}/${name}`;
}
