/**
 * Restricts a node's writes to pods. A node can update the status of its own pods, delete or evict them, and create
 * mirror pods that reference no other objects.
 */
import { isMirrorPod, podSpecOf, firstReferencedResource } from "#kube/kinds/core/pod-references.ts";
import { isExplicitlyEmpty } from "#kube/kinds/decode.ts";
import { deepEqual } from "#kube/kinds/equality.ts";
import type { KubeObject } from "#kube/kinds/object.ts";
import type { AdmissionRequest } from "../admission.ts";
import type { Caller, DenyReason } from "./caller.ts";
import { changedLabels, requireObject } from "./caller.ts";

const ownPods = "pods with spec.nodeName set to itself";

/** Status fields that grant a node read access to ResourceClaims. The typo "statues" matches upstream. */
const claimStatuses = {
  resourceClaimStatuses: "resource claim statues",
  extendedResourceClaimStatus: "extended resource claim status",
  nodeAllocatableResourceClaimStatuses: "node allocatable resource claim statuses",
};

export function checkPodWrite(request: AdmissionRequest, caller: Caller): DenyReason {
  const { operation, subresource, namespace, name, object, old } = request;
  const { node } = caller;
  const isOnOtherNode = (): boolean =>
    podSpecOf(old ?? requireObject(caller, "pod", namespace, name)).nodeName !== node;
  if (subresource === "eviction") return isOnOtherNode() && `node ${node} can only evict ${ownPods}`;
  if (subresource === "status")
    return isOnOtherNode()
      ? `node "${node}" can only update pod status for ${ownPods}`
      : checkStatusUpdate(request, node);
  if (subresource !== "")
    return `unexpected pod subresource "${subresource}", only 'status' and 'eviction' are allowed`;
  if (operation === "CREATE") return checkMirrorPod(object!, caller);
  if (operation === "DELETE") return isOnOtherNode() && `node "${node}" can only delete ${ownPods}`;
  return `unexpected operation "${operation}", node "${node}" can only create and delete mirror pods`;
}

function checkStatusUpdate({ object, old }: AdmissionRequest, node: string): DenyReason {
  if (changedLabels(object, old).length > 0) return `node "${node}" cannot update labels through pod status`;
  const [after, before] = [object, old].map((pod) => pod?.["status"] as Record<string, unknown> | undefined);
  // The update keeps the stored value of a field that it omits.
  const isSubmitted = (field: string) => after?.[field] !== undefined || isExplicitlyEmpty(after, field);
  const changed = Object.entries(claimStatuses).find(
    ([field]) => isSubmitted(field) && !deepEqual(after?.[field], before?.[field]),
  );
  return changed !== undefined && `node "${node}" cannot update ${changed[1]}`;
}

function checkMirrorPod(pod: KubeObject, caller: Caller): DenyReason {
  const { node } = caller;
  const canOnlyCreate = `node "${node}" can only create`;
  if (!isMirrorPod(pod))
    return `pod does not have "kubernetes.io/config.mirror" annotation, ${canOnlyCreate} mirror pods`;
  if (podSpecOf(pod).nodeName !== node) return `${canOnlyCreate} ${ownPods}`;
  const [owner, second] = pod.metadata.ownerReferences ?? [];
  if (second !== undefined) return `${canOnlyCreate} pods with a single owner reference set to itself`;
  if (owner?.apiVersion !== "v1" || owner.kind !== "Node" || owner.name !== node)
    return `${canOnlyCreate} pods with an owner reference set to itself`;
  if (!owner.controller) return `${canOnlyCreate} pods with a controller owner reference set to itself`;
  if (owner.blockOwnerDeletion) return `node "${node}" must not set blockOwnerDeletion on an owner reference`;
  const { uid } = requireObject(caller, "node", "", node).metadata;
  if (owner.uid !== uid) return `node ${node} UID mismatch: expected ${owner.uid} got ${uid}`;
  const referenced = firstReferencedResource(pod);
  return referenced !== undefined && `node "${node}" can not create pods that reference ${referenced}`;
}
