/**
 * Tracks the IPs of the pod sandboxes that this process has started, for NetworkPolicy rules. They take precedence over
 * pod statuses: a status gets its address late, and after a reboot it can still show an address that now belongs to
 * another pod. Pure.
 */
import type { Pod } from "#network/state/objects.ts";
import { activeAddressesOf } from "./dns-clients.ts";

export class SandboxAddresses {
  /** The started pods, by UID. */
  readonly #pods = new Map<string | undefined, Pod>();
  /** The static pods of earlier processes. They may have ended, so each counts only while no other pod has its address. */
  #earlier: readonly Pod[];

  constructor(earlierStaticPods: readonly Pod[] = []) {
    this.#earlier = earlierStaticPods;
  }

  staticPods(): Pod[] {
    return [...this.#earlier, ...this.#pods.values().filter(isStatic)];
  }

  add(pod: Pod, ips: readonly string[]): void {
    this.#pods.set(pod.metadata.uid, { ...pod, status: { podIPs: ips.map((ip) => ({ ip })) } });
  }

  /** Forgets the previous holders of these addresses. */
  release(ips: readonly string[]): void {
    this.#earlier = this.#earlier.filter((pod) => !addressesOf(pod).some((ip) => ips.includes(ip)));
    for (const [uid, pod] of this.#pods)
      if (addressesOf(pod).some((ip) => ips.includes(ip))) this.#pods.delete(uid);
  }

  /** Call this when the pod is deleted from the API. */
  remove(deleted: Pod): void {
    this.#earlier = this.#earlier.filter((pod) => !isMirrorOf(deleted, pod));
    for (const [uid, pod] of this.#pods)
      if (uid === deleted.metadata.uid || isMirrorOf(deleted, pod)) this.#pods.delete(uid);
  }

  /** Returns a test for whether a pod's status has none of the started pods' addresses. */
  unusedAddressTest(): (pod: Pod) => boolean {
    const taken = new Set(this.#pods.values().flatMap(addressesOf));
    return (pod) => !addressesOf(pod).some((ip) => taken.has(ip));
  }

  /** Corrects the addresses of the API's pods on this node, and adds the pods that the API does not show. */
  merge(listed: readonly Pod[]): Pod[] {
    const own = new Map(this.#pods);
    const hasUnusedAddress = this.unusedAddressTest();
    const others: Pod[] = [];
    for (const pod of listed) {
      const { uid, resourceVersion } = pod.metadata;
      const started = own.get(uid);
      if (started === undefined) {
        if (hasUnusedAddress(pod)) others.push(pod);
      } else if (Number(resourceVersion) > Number(started.metadata.resourceVersion))
        own.set(uid, { ...pod, status: { ...pod.status, ...started.status } });
    }
    const taken = new Set(this.#earlier.length > 0 ? others.flatMap(activeAddressesOf) : []);
    const earlier = this.#earlier.filter((pod) => !addressesOf(pod).some((ip) => taken.has(ip)));
    return [...others, ...own.values(), ...earlier];
  }
}

function addressesOf({ status }: Pod): string[] {
  return (status?.podIPs ?? []).flatMap(({ ip }) => ip ?? []);
}

function isStatic({ metadata }: Pod): boolean {
  return metadata.resourceVersion === undefined;
}

/** A mirror pod has a different UID than its static pod. */
function isMirrorOf(mirror: Pod, pod: Pod): boolean {
  const identity = (each: Pod) => [each.metadata.namespace, each.metadata.name, ...addressesOf(each)].join();
  return isStatic(pod) && identity(mirror) === identity(pod);
}
