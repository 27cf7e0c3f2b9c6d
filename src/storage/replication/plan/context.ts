/** What one run of the replicated volume controller knows about its volume. */
import { assert } from "#lib/base/assert.ts";
import { patch, splitKey, updateStatus } from "#control-plane/controllers/controller.ts";
import type { Plan, View } from "#control-plane/controllers/controller.ts";
import { canonicalJson } from "#control-plane/controllers/hash.ts";
import { isNodeReady, isNodeShuttingDown } from "#control-plane/controllers/nodes/node-conditions.ts";
import { claimsOfPod, isPodFinished } from "#control-plane/controllers/pod.ts";
import { differenceOf, isShared, reportOf } from "#kube/kinds/storage/replicated-volume.ts";
import type {
  ReplicatedVolume,
  ReplicationStatus,
  VolumeExport,
} from "#kube/kinds/storage/replicated-volume.ts";
import { nodes, persistentVolumeClaims, persistentVolumes, pods } from "#kube/kinds/resources.ts";
import type { PersistentVolume, PersistentVolumeClaim, Pod } from "#kube/kinds/resources.ts";
import { volumeNameOf } from "#storage/local/plan/new-volume.ts";
import { handleOf } from "#storage/local/plan/objects.ts";
import { isSwitchRequested, mustKeepPrimary } from "../protocol/difference.ts";
import { isSameCopySet } from "../protocol/invariants.ts";
import { initialStatus } from "../protocol/verification.ts";
import { replicatedVolumes } from "./resources.ts";

export class VolumeContext {
  readonly view: View;
  readonly nowMs: number;
  readonly id: string;
  /** Undefined until the volume has been provisioned. */
  readonly persistentVolume: PersistentVolume | undefined;
  readonly claim: PersistentVolumeClaim | undefined;
  #volume: ReplicatedVolume;

  constructor(view: View, volume: ReplicatedVolume, nowMs: number) {
    this.view = view;
    this.nowMs = nowMs;
    this.id = volume.metadata.name;
    this.#volume = volume;
    this.persistentVolume = persistentVolumeById(view, this.id);
    const { namespace, name = "" } = this.persistentVolume?.spec.claimRef ?? splitKey(volume.spec.claim);
    const claim = view.get(persistentVolumeClaims, namespace, name);
    this.claim = claim && volumeIdOf(view, claim) === this.id ? claim : undefined;
  }

  get volume(): ReplicatedVolume {
    return this.#volume;
  }

  get status(): ReplicationStatus {
    const { spec, status } = this.#volume;
    // The executor gives an object that it has just created an empty status.
    return status?.phase === undefined ? initialStatus(spec.origin) : status;
  }

  /** Includes pods that are pending or terminating. */
  pods(): Pod[] {
    const { namespace, name = "" } = this.claim?.metadata ?? {};
    if (namespace === undefined) return [];
    return this.view
      .list(pods, namespace)
      .filter((pod) => !isPodFinished(pod) && [...claimsOfPod(pod)].includes(name));
  }

  /** The pods that can use the volume only on its primary. */
  localPods(): Pod[] {
    return isShared(this.persistentVolume) ? [] : this.pods();
  }

  exists(node: string): boolean {
    return this.view.get(nodes, undefined, node) !== undefined;
  }

  isReady(node: string): boolean {
    return isNodeReady(this.view.get(nodes, undefined, node));
  }

  isShuttingDown(node: string): boolean {
    return isNodeShuttingDown(this.view.get(nodes, undefined, node));
  }

  /** Returns the reason why the node cannot serve its copy. */
  faultOf(node: string): string | undefined {
    if (!this.exists(node)) return `node "${node}" is no longer in the cluster`;
    if (!this.isReady(node)) return `node "${node}" is not ready`;
    const { state, error } = reportOf(this.status, node) ?? {};
    if (state === "Missing") return `node "${node}" has lost its copy`;
    const hasFailed = state === "Failed" || (state === "Idle" && error !== undefined);
    return hasFailed
      ? `the copy on node "${node}" has failed${error === undefined ? "" : `: ${error}`}`
      : undefined;
  }

  /** The node whose copy is to move now. A current copy waits while the copies differ: it may be the correct one. */
  get moveFrom(): string | undefined {
    const { moveFrom } = this.#volume.spec;
    const mustWait = differenceOf(this.status) !== undefined && this.status.current.includes(moveFrom ?? "");
    return mustWait ? undefined : moveFrom;
  }

  /** Returns whether the node should hand the volume over. */
  isLeaving(node: string): boolean {
    if (node === this.status.primary && this.isPinnedToPrimary()) return false;
    if (node === this.status.primary && isSwitchRequested(this.status)) return true;
    return node === this.moveFrom || this.view.get(nodes, undefined, node)?.spec.unschedulable === true;
  }

  /** Returns whether the secondary must not take over. Neither a cordon nor a shutdown counts as a failure. */
  isPinnedToPrimary(status = this.status): boolean {
    const { primary } = status;
    return mustKeepPrimary(status) && (this.faultOf(primary) === undefined || this.isShuttingDown(primary));
  }

  *setExport(desired: VolumeExport | undefined): Plan {
    const { metadata, spec } = this.#volume;
    if (canonicalJson(desired ?? {}) === canonicalJson(spec.export ?? {})) return;
    this.#volume = yield* patch(replicatedVolumes, this.#volume, "merge", {
      metadata: { resourceVersion: metadata.resourceVersion },
      spec: { export: desired ? { suspendedOn: null, ...desired } : null },
    });
  }

  /** Fails with a conflict if a node has changed the status since it was read. */
  *update(change: Partial<ReplicationStatus>): Plan {
    const status = { ...this.status, ...change };
    assert(
      isSameCopySet(status, this.status) || status.datastoreId !== this.status.datastoreId,
      "the leader changes a copy set only to verify it",
    );
    // The write that reports a difference thus also cancels a takeover that has not happened yet.
    if (this.isPinnedToPrimary(status)) status.desiredPrimary = undefined;
    if (canonicalJson(status) !== canonicalJson(this.#volume.status ?? {}))
      this.#volume = yield* updateStatus(replicatedVolumes, { ...this.#volume, status });
  }
}

/** A PersistentVolume is named after its id, unless it was restored from a backup. */
export function persistentVolumeById(view: View, id: string): PersistentVolume | undefined {
  const hasId = (volume: PersistentVolume | undefined): boolean => handleOf(volume)?.id === id;
  const named = view.get(persistentVolumes, undefined, id);
  return hasId(named) ? named : view.list(persistentVolumes).find(hasId);
}

/** Returns the id that the PVC's local volume has or will get. */
export function volumeIdOf(view: View, claim: PersistentVolumeClaim): string | undefined {
  const { volumeName } = claim.spec;
  return volumeName ? handleOf(view.get(persistentVolumes, undefined, volumeName))?.id : volumeNameOf(claim);
}
