/**
 * Builds the Service that points to the ingress proxies on the nodes. The type is left unset, so that users can change
 * it.
 */
import { httpPort, httpsPort, ingressMetadata } from "../names.ts";

const names = new Map([
  [httpPort, "http"],
  [httpsPort, "https"],
]);

export function ingressService(ports: readonly number[]) {
  return {
    apiVersion: "v1",
    kind: "Service",
    metadata: ingressMetadata,
    spec: { ipFamilyPolicy: "PreferDualStack", ports: namedPorts(ports) },
  };
}

export function namedPorts(ports: readonly number[]): { name: string; protocol: string; port: number }[] {
  return ports.map((port) => ({ name: names.get(port) ?? `port-${port}`, protocol: "TCP", port }));
}
