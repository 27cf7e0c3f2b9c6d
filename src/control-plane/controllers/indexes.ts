/** Defines the cache indexes, which let plans find objects without a full scan. */
import type { KubeObject } from "#kube/kinds/object.ts";
import { claimKeysOf, poolKey } from "#kube/kinds/resource/claim-consumers.ts";
import type { ServiceSpec } from "#kube/kinds/types/core-v1.d.ts";
import type { Pod, ResourceClaim, ResourceSlice } from "#kube/kinds/resources.ts";
import { controllerOf, orphanIndexKey } from "./owner.ts";
import { claimKeysOfPod } from "./pod.ts";
import { labelsIndex, selectorIndex } from "./selector.ts";

/**
 * - controller: objects by the UID of their controller, or by `orphanIndexKey` if they have none.
 * - owner: objects by the UID of each owner.
 * - job: pods by the key of the Job that controls them, which may have been deleted.
 * - held: Services by their cluster IPs and node ports.
 * - podBlock: nodes by their pod CIDRs.
 * - devices: pods by the keys of their ResourceClaims; ResourceClaims and ResourceSlices by pool.
 * - claims: pods by the keys of their PVCs.
 * - labels, selector: see `selector.ts`.
 * - node: pods and VolumeAttachments by node name.
 */
export const viewIndexes: Readonly<Record<string, (object: KubeObject) => readonly string[]>> = {
  controller(object) {
    const owner = controllerOf(object);
    return [owner?.uid ?? orphanIndexKey(object.metadata.namespace)];
  },
  labels: labelsIndex,
  selector: selectorIndex,
  owner: (object) => (object.metadata.ownerReferences ?? []).map((each) => each.uid),
  job(object) {
    if (object.kind !== "Pod") return [];
    const owner = controllerOf(object);
    return owner?.kind === "Job" ? [`${object.metadata.namespace}/${owner.name}`] : [];
  },
  held(object) {
    if (object.kind !== "Service" || object["spec"] === undefined) return [];
    const { addresses, ports } = serviceAllocations({ spec: object["spec"] as object });
    return [...addresses, ...ports.map(String)];
  },
  podBlock(object) {
    if (object.kind !== "Node" || object["spec"] === undefined) return [];
    const { podCIDR, podCIDRs } = object["spec"] as { podCIDR?: string; podCIDRs?: string[] };
    return podCIDRs ?? (podCIDR === undefined ? [] : [podCIDR]);
  },
  devices(object) {
    if (object["spec"] === undefined) return [];
    if (object.kind === "Pod") return claimKeysOf(object as Pod);
    if (object.apiVersion !== "resource.k8s.io/v1") return [];
    const { driver, pool } = (object as ResourceSlice).spec;
    if (object.kind === "ResourceSlice") return [poolKey(driver, pool.name)];
    const results = (object as Partial<ResourceClaim>).status?.allocation?.devices.results ?? [];
    return results.map((each) => poolKey(each.driver, each.pool));
  },
  claims: (object) =>
    object.kind === "Pod" && object["spec"] !== undefined ? [...claimKeysOfPod(object as Pod)] : [],
  node(object) {
    if (object.kind !== "Pod" && object.kind !== "VolumeAttachment") return [];
    const { nodeName } = (object["spec"] ?? {}) as { nodeName?: string };
    return nodeName === undefined || nodeName === "" ? [] : [nodeName];
  },
};

/** Returns the cluster IPs and node ports that are allocated to a Service. */
export function serviceAllocations({ spec }: { spec: ServiceSpec }): {
  addresses: string[];
  ports: number[];
} {
  const addresses = spec.type === "ExternalName" ? [] : (spec.clusterIPs ?? [spec.clusterIP ?? ""]);
  const ports = [...(spec.ports ?? []).map((each) => each.nodePort ?? 0), spec.healthCheckNodePort ?? 0];
  return {
    addresses: addresses.filter((each) => each !== "" && each !== "None"),
    ports: [...new Set(ports.filter((each) => each !== 0))],
  };
}
