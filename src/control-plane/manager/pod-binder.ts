/**
 * Binds a pod to its node, after its devices are reserved and its volumes are bound. Until the pod's own binding is
 * requested, the process can be cancelled and its reservations undone. That request may succeed even if it reports an
 * error, so nothing is undone after it.
 */
import type { ClaimAllocation } from "#control-plane/dra/demand.ts";
import { isBound } from "#control-plane/scheduler/pod-volumes.ts";
import { isReachable, selectedNodeOf } from "#control-plane/scheduler/volume-demand.ts";
import type { VolumeBindings } from "#control-plane/scheduler/volume-demand.ts";
import type { ResourceClaim } from "#kube/kinds/resource/types.ts";
import { nodes, persistentVolumeClaims, persistentVolumes, pods } from "#kube/kinds/resources.ts";
import type { PersistentVolumeClaim, Pod } from "#kube/kinds/resources.ts";
import { withTimeout } from "#lib/async/wait.ts";
import { errorMessage } from "#lib/base/errors.ts";
import type { Clock } from "#lib/base/ports.ts";
import type { DeviceBinder } from "./device-binder.ts";
import type { SchedulerCache } from "./scheduler-cache.ts";
import type { SchedulerWriter } from "./scheduler-writer.ts";
import type { SharedView } from "./shared-view.ts";

interface Parts {
  view: SharedView;
  clock: Clock;
  cache: SchedulerCache;
  writer: SchedulerWriter;
  devices: DeviceBinder;
}

interface Binding {
  pod: Pod;
  nodeName: string;
  volumes: VolumeBindings;
  grants: readonly ClaimAllocation[];
}

const pollIntervalMs = 5000;
const waitTimeoutMs = 600_000;
/** Errors name the plugin that fails at the same point in kube-scheduler. */
const errorPrefixes = {
  devices: 'running PreBind plugin "DynamicResources"',
  volumes: 'running PreBind plugin "VolumeBinding": binding volumes',
  pod: 'running Bind plugin "DefaultBinder"',
};

export class PodBinder {
  readonly #parts: Parts;
  /** The bindings that can still be cancelled, by pod UID. A cancelled one has its reason. */
  readonly #preparing = new Map<string, string | undefined>();
  readonly #sleepers = new Set<() => void>();

  constructor(parts: Parts) {
    this.#parts = parts;
  }

  /** Rejects with the message for the pod's condition. The volumes count as taken as soon as this is called. */
  async bind(binding: Binding): Promise<void> {
    const { view, cache, writer, devices } = this.#parts;
    const { pod, nodeName, volumes, grants } = binding;
    const { namespace, name, uid } = pod.metadata;
    const releaseVolumes = cache.assumeVolumes(volumes, nodeName);
    let claims: ResourceClaim[] = [];
    let step: keyof typeof errorPrefixes = "devices";
    this.#preparing.set(uid, undefined);
    try {
      if (grants.length > 0 || pod.status.extendedResourceClaimStatus !== undefined) {
        claims = await devices.reserve(pod, grants);
        await this.#prepareDevices(binding, claims);
      }
      if (volumes.bind.length + volumes.provision.length > 0) {
        step = "volumes";
        await this.#requestVolumes(binding).finally(releaseVolumes);
        await this.#until(uid, () => this.#areVolumesBound(binding));
      }
      this.#throwIfCancelled(uid);
      this.#preparing.delete(uid);
      step = "pod";
      await writer.bind(pod, nodeName);
    } catch (cause) {
      releaseVolumes();
      // An earlier attempt whose response was lost may have bound the pod, which then needs its reservations.
      if (step !== "pod" && !writer.isClosed && !view.get(pods, namespace, name)?.spec.nodeName)
        await devices.unreserve(pod, claims);
      throw new Error(`${errorPrefixes[step]}: ${errorMessage(cause)}`, { cause });
    } finally {
      this.#preparing.delete(uid);
    }
  }

  /** Makes a binding fail. Returns false if the pod has none, or if it is too late. */
  cancel(uid: string, reason: string): boolean {
    if (!this.#preparing.has(uid)) return false;
    this.#preparing.set(uid, reason);
    this.wake();
    return true;
  }

  /** Makes the waiting bindings check their conditions again. */
  wake(): void {
    for (const resolve of this.#sleepers) resolve();
  }

  async #prepareDevices({ pod, nodeName, grants }: Binding, claims: readonly ResourceClaim[]): Promise<void> {
    const { writer, devices } = this.#parts;
    const requestMappings = grants.at(-1)?.mappings;
    const generated = requestMappings && { resourceClaimName: claims.at(-1)!.metadata.name, requestMappings };
    // The API server ignores a null for this field, and removes the field if it is empty.
    const emptied = { resourceClaimName: null, requestMappings: null };
    if (generated || pod.status.extendedResourceClaimStatus)
      await writer.patchStatus(pod, { extendedResourceClaimStatus: generated ?? emptied });
    if (devices.areReady(claims)) return;
    await writer.nominate(pod, nodeName);
    writer.record(
      pod,
      "BindingConditionsPending",
      `waiting for binding conditions for device on node ${nodeName}`,
    );
    await this.#until(pod.metadata.uid, () => devices.areReady(claims));
  }

  async #requestVolumes({ pod, nodeName, volumes }: Binding): Promise<void> {
    const { writer } = this.#parts;
    // The nomination tells autoscalers and the next leader where the pod is going.
    await writer.nominate(pod, nodeName);
    this.#throwIfCancelled(pod.metadata.uid);
    for (const { volume, claim } of volumes.bind) await writer.reserveVolume(volume, claim);
    for (const claim of volumes.provision) await writer.selectNode(claim, nodeName);
  }

  /** Throws if the volumes will never be usable on the node. */
  #areVolumesBound({ nodeName, volumes: { bind, provision } }: Binding): boolean {
    const { view } = this.#parts;
    const node = view.get(nodes, undefined, nodeName);
    const latest = ({ metadata }: PersistentVolumeClaim): PersistentVolumeClaim | undefined =>
      view.get(persistentVolumeClaims, metadata.namespace, metadata.name);
    const volumes = [...bind.map(({ claim }) => claim), ...provision]
      .map(latest)
      .map((claim) =>
        isBound(claim) ? view.get(persistentVolumes, undefined, claim!.spec.volumeName!) : undefined,
      );
    const remote = volumes.find((volume) => volume && !(node && isReachable(volume, { node })));
    if (remote)
      throw new Error(`pv "${remote.metadata.name}" node affinity doesn't match node "${nodeName}"`);
    if (!volumes.includes(undefined)) return true;
    // A provisioner removes the annotation to ask for another node.
    const refused = provision.find((claim) => selectedNodeOf(latest(claim)) !== nodeName);
    if (refused) throw new Error(`provisioning failed for PVC "${refused.metadata.name}"`);
    for (const { volume, claim } of bind) {
      const { name, uid } = volume.metadata;
      if (latest(claim)?.metadata.uid !== claim.metadata.uid)
        throw new Error(`persistentvolumeclaim "${claim.metadata.name}" not found`);
      if (view.get(persistentVolumes, undefined, name)?.metadata.uid !== uid)
        throw new Error(`persistentvolume "${name}" not found`);
    }
    return false;
  }

  async #until(uid: string, isDone: () => boolean): Promise<void> {
    const { clock } = this.#parts;
    const deadlineMs = clock.monotonicMs() + waitTimeoutMs;
    for (;;) {
      this.#throwIfCancelled(uid);
      if (isDone()) return;
      if (clock.monotonicMs() >= deadlineMs) throw new Error("context deadline exceeded");
      const { promise, resolve } = Promise.withResolvers<void>();
      this.#sleepers.add(resolve);
      await withTimeout(promise, pollIntervalMs, clock);
      this.#sleepers.delete(resolve);
    }
  }

  #throwIfCancelled(uid: string): void {
    const reason = this.#parts.writer.isClosed ? "the scheduler has stopped" : this.#preparing.get(uid);
    if (reason !== undefined) throw new Error(reason);
  }
}
