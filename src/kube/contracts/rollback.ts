/** Tells whether a node may still need the data of the previous release. */
import { ownCapability } from "#lib/base/capability.ts";
import type { Node } from "#kube/kinds/types/core-v1.d.ts";
import { capabilityOfNode } from "./node-capability.ts";

/** The kubelet sets it on its Node, together with its version, for as long as the node can roll back an upgrade. */
export const mayRollBackAnnotation = "trivet.dev/may-roll-back";

export function mayRunPreviousRelease(node: Node): boolean {
  const isOlder = (capabilityOfNode(node) ?? Infinity) < ownCapability;
  return isOlder || node.metadata.annotations?.[mayRollBackAnnotation] !== undefined;
}
