/** The kubelet sets it on its Node, together with its version, for as long as the node can roll back an upgrade. */
export const mayRollBackAnnotation = "trivet.dev/may-roll-back";
