/**
 * Handles ResourceClaims for the scheduler: keeps the device inventory current, and writes a pod's allocations and
 * reservations before the pod is bound.
 *
 * No device is allocated twice. Devices are assumed (held in memory) as soon as the scheduler selects them. They stay
 * assumed until the view shows either the allocation, or a resourceVersion against which the write can no longer
 * succeed. A new leader starts from a consistent list, and the previous leader's writes are fenced.
 */
import { errorMessage, hasReason, StatusError } from "#lib/base/errors.ts";
import type { Clock, Logger, Random } from "#lib/base/ports.ts";
import { newUid } from "#lib/base/uid.ts";
import type { ApiClient } from "#kube/client/types.ts";
import { keyOf } from "#control-plane/controllers/controller.ts";
import { equal } from "#control-plane/controllers/equality.ts";
import { bindingState } from "#control-plane/dra/binding-conditions.ts";
import { deviceDemandOf } from "#control-plane/dra/demand.ts";
import type { Demand, ClaimAllocation } from "#control-plane/dra/demand.ts";
import { resourcesFromClasses } from "#control-plane/dra/extended-resources.ts";
import { Inventory } from "#control-plane/dra/inventory.ts";
import type { KubeObject, Resource } from "#kube/kinds/object.ts";
import {
  isProtected,
  isReservedFor,
  withProtection,
  withReservation,
} from "#kube/kinds/resource/claim-consumers.ts";
import type { ResourceClaim } from "#kube/kinds/resource/types.ts";
import { timestamp } from "#kube/kinds/time.ts";
import type { ClusterChange } from "#control-plane/scheduler/queueing-hints.ts";
import type { NodeInfo } from "#control-plane/scheduler/types.ts";
import {
  deviceClasses,
  deviceTaintRules,
  pods,
  resourceClaims,
  resourceSlices,
} from "#kube/kinds/resources.ts";
import type { Pod } from "#kube/kinds/resources.ts";
import type { SharedView } from "./shared-view.ts";

export interface DeviceBinderOptions {
  client: ApiClient;
  view: SharedView;
  clock: Clock;
  random: Random;
  logger: Logger;
  write: { fenceTerm: number; fieldManager: string };
  /** Called when unschedulable pods may have become schedulable. */
  onChange: (change: ClusterChange) => void;
  /** Called with the pods that use a ResourceClaim when that claim changes. */
  onClaimChange(users: readonly Pod[]): void;
}

const maxConflicts = 5;
const rollbackRetryMs = 1000;

export class DeviceBinder {
  readonly #options: DeviceBinderOptions;
  readonly #inventory = new Inventory();
  /** The latest pending write by claim UID. It serializes the writes for pods that share a claim. */
  readonly #pendingWrites = new Map<string, Promise<unknown>>();
  #isStopped = false;

  constructor(options: DeviceBinderOptions) {
    const { view, onChange: changed } = (this.#options = options);
    const watch = <T extends KubeObject>(
      resource: Resource<T>,
      handler: (object?: T, old?: T) => void,
    ): void => {
      view.ensure(resource);
      view.onChange(resource, (_resource, object, old) => handler(object as T, old as T));
    };
    watch(deviceClasses, (deviceClass, old) => {
      this.#inventory.onClass(deviceClass, old);
      changed("deviceClasses");
    });
    watch(resourceSlices, (slice, old) => {
      this.#inventory.onSlice(slice, old);
      changed("devices");
    });
    watch(deviceTaintRules, (rule, old) => {
      if (rule?.metadata.generation === old?.metadata.generation) return;
      this.#inventory.onRule(rule, old);
      if (old !== undefined) changed("devices");
    });
    watch(resourceClaims, (claim, old) => {
      this.#inventory.onClaim(claim, old);
      if (old?.status.allocation && !equal(claim?.status.allocation, old.status.allocation))
        changed("devices");
      this.#notifyConsumers((claim ?? old)!);
    });
  }

  stop(): void {
    this.#isStopped = true;
  }

  demandOf(pod: Pod): Demand | "waits" | undefined {
    const { view, clock } = this.#options;
    if (pod.spec.resourceClaims === undefined && !this.#inventory.hasClasses) return undefined;
    const claims = {
      byName: (name: string) => view.get(resourceClaims, pod.metadata.namespace, name),
      ownedByPod: () =>
        view
          .byIndex(resourceClaims, "controller", pod.metadata.uid)
          .filter(({ metadata }) => metadata.namespace === pod.metadata.namespace),
    };
    return deviceDemandOf(pod, claims, this.#inventory, clock.nowMs());
  }

  resourcesFromClasses(pod: Pod): string[] {
    return resourcesFromClasses(pod, this.#inventory);
  }

  /** Holds the selected devices in memory, so that no other claim gets them. The caller must then call `reserve`. */
  assume(demand: Demand, info: NodeInfo): ClaimAllocation[] {
    const { clock, random } = this.#options;
    const context = { nodeName: info.name, now: timestamp(clock.nowMs()), newUid: () => newUid(random) };
    const grants = demand.allocationsFor(info, context);
    for (const { claim, allocation } of grants)
      if (allocation !== undefined) this.#inventory.reserve(assumedKey(claim), allocation);
    return grants;
  }

  /** Writes the allocations and reservations. Returns the stored claims in the order of `grants`. */
  async reserve(pod: Pod, grants: readonly ClaimAllocation[]): Promise<ResourceClaim[]> {
    const outcomes = await Promise.allSettled(grants.map((grant) => this.#commit(pod, grant)));
    const stored = outcomes.flatMap((each) => (each.status === "fulfilled" ? [each.value] : []));
    const failure = outcomes.find((each) => each.status === "rejected");
    if (failure === undefined) return stored;
    await this.unreserve(pod, stored);
    throw failure.reason;
  }

  /** Returns whether the claims' devices are attached. Throws if they never will be. */
  areReady(claims: readonly ResourceClaim[]): boolean {
    const { view, clock } = this.#options;
    return claims.every(({ metadata: { namespace, name = "" }, status }) => {
      const claim = view.get(resourceClaims, namespace, name);
      if (claim === undefined || !equal(claim.status.allocation, status.allocation))
        throw new StatusError("Conflict", `claim ${name} is no longer allocated to the selected devices`);
      const state = bindingState(claim, clock.nowMs());
      if (typeof state !== "string") throw new StatusError("Conflict", state.failure);
      return state === "ready";
    });
  }

  /**
   * Removes the reservations of a pod that is known not to be bound. The claims stay allocated. If this fails, the
   * reservation is removed when the pod is deleted.
   */
  async unreserve({ metadata: { uid } }: Pod, claims: readonly ResourceClaim[]): Promise<void> {
    const { client, view, write } = this.#options;
    await Promise.allSettled(
      claims.map(async ({ metadata }) => {
        const patch = {
          metadata: { uid: metadata.uid },
          status: { reservedFor: [{ $patch: "delete", uid }] },
        };
        const options = { ...write, subresource: "status" };
        view.apply(
          resourceClaims,
          await client.patch(
            resourceClaims,
            metadata.namespace,
            metadata.name ?? "",
            "strategic",
            patch,
            options,
          ),
        );
      }),
    );
  }

  /** Deallocates or deletes a claim that makes its pod unschedulable on every node. */
  async deallocate(pod: Pod, { claim, remedy }: NonNullable<Demand["blockingClaim"]>): Promise<void> {
    const { client, write } = this.#options;
    const { namespace, name = "", uid = "" } = claim.metadata;
    // A binding whose response was lost may have succeeded.
    const current = await client.get(pods, namespace, pod.metadata.name);
    if (current.spec.nodeName) return;
    const freed = await this.#update({ ...claim, status: {} }, "status");
    if (isProtected(freed)) await this.#update(withProtection(freed, false));
    if (remedy === "deletion")
      await client.delete(resourceClaims, namespace, name, {
        preconditions: { uid },
        fenceTerm: write.fenceTerm,
      });
  }

  async #commit(pod: Pod, grant: ClaimAllocation): Promise<ResourceClaim> {
    const { allocation } = grant;
    const claim = grant.mappings === undefined ? grant.claim : await this.#create(grant);
    const uid = claim.metadata.uid!;
    const write = () => this.#write(pod, { ...grant, claim });
    const pending = this.#pendingWrites.get(uid)?.then(write, write) ?? write();
    this.#pendingWrites.set(uid, pending);
    try {
      const stored = await pending;
      if (allocation !== undefined) this.#release(claim);
      return stored;
    } catch (error) {
      if (allocation !== undefined) void this.#rollBack(claim);
      throw error;
    } finally {
      if (this.#pendingWrites.get(uid) === pending) this.#pendingWrites.delete(uid);
    }
  }

  /** Creates the claim, and moves the assumed allocation to its new UID. */
  async #create({ claim, allocation }: ClaimAllocation): Promise<ResourceClaim> {
    const { client, view, write } = this.#options;
    try {
      const created = await client.create(resourceClaims, claim, write);
      this.#inventory.reserve(assumedKey(created), allocation!);
      view.apply(resourceClaims, created);
      return created;
    } catch (error) {
      this.#options.onChange("devices");
      throw error;
    } finally {
      this.#inventory.release(assumedKey(claim));
    }
  }

  async #write(pod: Pod, { claim: snapshot, allocation }: ClaimAllocation): Promise<ResourceClaim> {
    const { namespace, name = "", uid } = snapshot.metadata;
    const conflict = (cause: string) =>
      new StatusError("Conflict", `claim ${keyOf(snapshot)} ${cause} in the meantime`);
    let claim: ResourceClaim | undefined = this.#options.view.get(resourceClaims, namespace, name);
    for (let conflicts = 0; ; conflicts++) {
      if (claim === undefined || claim.metadata.uid !== uid || claim.metadata.deletionTimestamp !== undefined)
        throw conflict("got deleted");
      if (!equal(claim.status.allocation, snapshot.status.allocation))
        throw conflict(claim.status.allocation ? "got allocated elsewhere" : "got deallocated");
      if (isReservedFor(claim, pod)) return claim;
      try {
        if (allocation !== undefined && !isProtected(claim))
          claim = await this.#update(withProtection(claim, true));
        const status = { ...claim.status, ...(allocation && { allocation }) };
        return await this.#update(withReservation({ ...claim, status }, pod), "status");
      } catch (error) {
        if (!hasReason(error, "Conflict") || conflicts === maxConflicts) throw error;
        claim = await this.#refresh(snapshot);
      }
    }
  }

  /**
   * Releases assumed devices after a failed write. That write may still be applied, so the finalizer is removed first,
   * which changes the resourceVersion and makes the write conflict.
   */
  async #rollBack(assumed: ResourceClaim): Promise<void> {
    while (!this.#isStopped) {
      try {
        const claim = await this.#refresh(assumed);
        if (
          claim?.metadata.uid === assumed.metadata.uid &&
          claim &&
          !claim.status.allocation &&
          isProtected(claim)
        )
          await this.#update(withProtection(claim, false));
        this.#release(assumed);
        this.#options.onChange("devices");
        return;
      } catch (error) {
        const fields = { claim: keyOf(assumed), error: errorMessage(error) };
        this.#options.logger.debug(
          "failed to roll back ResourceClaim allocation; its devices stay reserved until a retry succeeds",
          fields,
        );
        await new Promise<void>((resolve) => this.#options.clock.setTimer(rollbackRetryMs, resolve));
      }
    }
  }

  #release(claim: ResourceClaim): void {
    this.#inventory.release(assumedKey(claim));
    this.#notifyConsumers(claim);
  }

  #notifyConsumers(claim: ResourceClaim): void {
    if (!this.#isStopped)
      this.#options.onClaimChange(this.#options.view.byIndex(pods, "devices", keyOf(claim)));
  }

  async #update(claim: ResourceClaim, subresource?: "status"): Promise<ResourceClaim> {
    const { client, view, write } = this.#options;
    const stored = await client.update(resourceClaims, claim, {
      ...write,
      ...(subresource && { subresource }),
    });
    view.apply(resourceClaims, stored);
    return stored;
  }

  async #refresh({ metadata }: ResourceClaim): Promise<ResourceClaim | undefined> {
    const { client, view } = this.#options;
    try {
      const claim = await client.get(resourceClaims, metadata.namespace, metadata.name ?? "");
      view.apply(resourceClaims, claim);
      return claim;
    } catch (error) {
      if (hasReason(error, "NotFound")) return undefined;
      throw error;
    }
  }
}

/** A claim that is not yet created is keyed by its pod's UID. */
function assumedKey({ metadata }: ResourceClaim): string {
  return metadata.uid ?? metadata.ownerReferences![0]!.uid;
}
