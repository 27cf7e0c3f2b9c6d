/** Lists the ports that a pod uses, and detects conflicts between host ports. */
import type { ContainerPort, PodSpec } from "#kube/kinds/types/core-v1.d.ts";

export interface HostPort {
  ip: string;
  protocol: string;
  port: number;
}

export function hostPorts(pod: { spec: PodSpec }): HostPort[] {
  return servingPorts(pod.spec).flatMap(({ hostIP, protocol = "TCP", hostPort = 0 }) =>
    hostPort > 0 ? { ip: hostIP || "0.0.0.0", protocol, port: hostPort } : [],
  );
}

/** Returns the ports of app containers and sidecars. Other init containers have exited before the pod serves. */
export function servingPorts({ containers, initContainers = [] }: PodSpec): ContainerPort[] {
  const sidecars = initContainers.filter((each) => each.restartPolicy === "Always");
  return [...containers, ...sidecars].flatMap(({ ports }) => ports ?? []);
}

export function hostPortsConflict(a: HostPort, b: HostPort): boolean {
  if (a.port !== b.port || a.protocol !== b.protocol) return false;
  return a.ip === b.ip || a.ip === "0.0.0.0" || b.ip === "0.0.0.0";
}
