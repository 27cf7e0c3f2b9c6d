/** The conditions that Trivet adds to Nodes and PVCs. */

/** The Node conditions by which a node reports network rules that are not in effect. They are absent on a healthy node. */
export const networkConditions = {
  policies: "trivet.dev/NetworkPolicyProblem",
  services: "trivet.dev/ServiceProblem",
  dns: "trivet.dev/DNSProblem",
  podCidr: "trivet.dev/PodCIDRProblem",
  ranges: "trivet.dev/AddressRangeProblem",
} as const;

/** A Node condition that is True while the node cannot start any pod. It is absent until the first such failure. */
export const sandboxCondition = "trivet.dev/SandboxProblem";

/** The Node condition that reports whether the node can store copies of replicated volumes, or why it cannot. */
export const replicationCondition = "ReplicatedStorageReady";

/** The message of a Node's Ready condition during a graceful shutdown. As upstream, no other field shows that state. */
export const nodeShutdownMessage = "node is shutting down";

/** The reason if a whole table is not applied. */
export const rulesetRefused = "RulesetRefused";
/** The reason if the table is applied, except for the objects that the message names. */
export const objectsRejected = "ObjectsRejected";

/** The conditions that a node sets on a PVC whose volume is unhealthy. Each type is also the reason of an event. */
export const volumeConditionTypes = ["VolumeReadOnly", "VolumeCorrupt", "VolumeNotReserved"] as const;

export type VolumeConditionType = (typeof volumeConditionTypes)[number];

export interface VolumeCondition {
  type: VolumeConditionType;
  message: string;
}

export function isVolumeConditionType(type: string): type is VolumeConditionType {
  return volumeConditionTypes.some((each) => each === type);
}
