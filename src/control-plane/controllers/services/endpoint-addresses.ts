/** Selects the pods and ports that back a Service, for both the Endpoints and the EndpointSlice controller. */
import { canonicalAddress } from "#kube/kinds/canonical-address.ts";
import { servingPorts } from "#kube/kinds/core/host-ports.ts";
import { familyOf } from "#kube/kinds/ip-families.ts";
import type { EndpointAddress, EndpointPort, ServicePort } from "#kube/kinds/types/core-v1.d.ts";
import { pods, services } from "#kube/kinds/resources.ts";
import type { Pod, Service } from "#kube/kinds/resources.ts";
import type { View } from "../controller.ts";
import { keyOf } from "../controller.ts";
import { omitEmpty } from "../equality.ts";
import { isPodFinished } from "../pod.ts";
import { selectedBy, selecting } from "../selector.ts";

/**
 * The first change to a Service's pods is written immediately, and later changes are batched, because each write
 * contains all endpoints and is read by every node.
 */
export const endpointsCooldownMs = 100;

const headlessLabel = "service.kubernetes.io/headless";

export function hasSelector(service: Service | undefined): boolean {
  return Object.keys(service?.spec.selector ?? {}).length > 0;
}

/** For other Services, the controllers leave alone even what they wrote earlier. */
export function isBackedByPods(service: Service): boolean {
  return service.spec.type !== "ExternalName" && hasSelector(service);
}

/** The Service must have a selector. */
export function selectedPods(view: View, { metadata, spec }: Service): Pod[] {
  return selectedBy(view, pods, metadata.namespace, { matchLabels: spec.selector! });
}

/** The controllers' work for a Service grows with the product of its ports and its addresses. */
export const maxPortAddressPairs = 100_000;

/** Returns the maximum number of pods that can be endpoints of the Service. */
export function podBudget({ spec }: Service): number {
  return Math.floor(maxPortAddressPairs / Math.max(1, spec.ports?.length ?? 0));
}

/** Returns the pods that have an IP and have not finished, sorted by name and cut to the Service's budget. */
export function servingPods(service: Service, selected: readonly Pod[]): Pod[] {
  return selected
    .filter((pod) => !isPodFinished(pod) && (pod.status.podIP ?? "") !== "")
    .sort((a, b) => (a.metadata.name < b.metadata.name ? -1 : 1))
    .slice(0, podBudget(service));
}

export function servicesOfPod(pod: Pod, view: View): string[] {
  return selecting(view, services, pod).map(keyOf);
}

export function isHeadless(service: Service): boolean {
  return service.spec.clusterIP === "None";
}

/** Returns the labels that the Service passes on to its Endpoints and slices. */
export function inheritedLabels(service: Service): Record<string, string> {
  const { [headlessLabel]: _, ...labels } = service.metadata.labels ?? {};
  return isHeadless(service) ? { ...labels, [headlessLabel]: "" } : labels;
}

/** Groups the pods by the numbers to which they resolve the Service's ports. A port that they lack is omitted. */
export function groupByPorts(
  service: Service,
  members: readonly Pod[],
): { ports: EndpointPort[]; pods: Pod[] }[] {
  const declared = service.spec.ports ?? [];
  const groups = Map.groupBy(members, (pod) => declared.map((each) => targetPort(pod, each)).join());
  return [...groups.values()].map((group) => ({
    pods: group,
    ports: declared.flatMap((each) => {
      const { name, protocol = "TCP", appProtocol } = each;
      const port = targetPort(group[0]!, each);
      return port === undefined
        ? []
        : { ...omitEmpty({ name }), port, protocol, ...omitEmpty({ appProtocol }) };
    }),
  }));
}

/** Resolves the target port for the pod. Returns undefined if the pod has no port with that name. */
function targetPort(pod: Pod, port: ServicePort): number | undefined {
  const target = port.targetPort;
  if (typeof target === "number") return target;
  if (target === undefined || target === "") return port.port;
  return servingPorts(pod.spec).find(
    ({ name, protocol = "TCP" }) => name === target && protocol === (port.protocol ?? "TCP"),
  )?.containerPort;
}

export function familiesOf({ spec }: Service): string[] {
  return spec.ipFamilies?.length ? spec.ipFamilies : ["IPv4"];
}

/** Describes the pod as a backend of the Service. Returns undefined if it has no address of the IP family. */
export function podAddress(service: Service, pod: Pod, family: string): EndpointAddress | undefined {
  const { podIP, podIPs } = pod.status;
  const ip = (podIPs?.length ? podIPs : [{ ip: podIP }])
    .map((each) => canonicalAddress(each.ip ?? ""))
    .find((each) => familyOf(each) === family);
  if (!ip) return undefined;
  const { namespace, name, uid } = pod.metadata;
  const { hostname, subdomain, nodeName } = pod.spec;
  return {
    ip,
    ...(hostname && subdomain === service.metadata.name ? { hostname } : {}),
    ...(nodeName ? { nodeName } : {}),
    targetRef: { kind: "Pod", namespace, name, uid },
  };
}
