/** Defines the annotation with which a migration keeps outside clients away from a node's ports until it has compared them. */
import type { KubeObject } from "#kube/kinds/object.ts";

/** On a Node: TCP ports, separated by commas. Pods and the nodes themselves can still connect. */
export const closedPortsAnnotation = "trivet.dev/closed-ports";

export function closedPortsOf(node: KubeObject | undefined): number[] {
  const words = node?.metadata.annotations?.[closedPortsAnnotation]?.split(",") ?? [];
  return [...new Set(words.map(Number))].filter(
    (port) => Number.isInteger(port) && port > 0 && port < 65_536,
  );
}
