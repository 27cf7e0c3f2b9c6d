/**
 * Builds the Services and EndpointSlices that point to the ingress proxies, which run on the nodes' host network. The
 * add-on's Service has all ports that are served on the node addresses. Changing it to a LoadBalancer gives those ports
 * a floating address. The other Services belong to Gateways that need their own (dedicated) address.
 */
import { parseIp } from "#kube/kinds/ip.ts";
import type { KubeObject } from "#kube/kinds/object.ts";
import { httpPort, httpsPort, sliceManager } from "../names.ts";
import type { ProxyAddresses } from "./addresses.ts";
import type { Draft } from "./draft.ts";
import type { DedicatedAddress } from "./dedicated-address.ts";
import { namedPorts, ingressService } from "./service-object.ts";
import { keyOf, namespaceOf } from "./view.ts";
import type { View } from "./view.ts";

export function serviceObjects(
  { view, ports }: Draft,
  addresses: ProxyAddresses,
  dedicatedAddresses: DedicatedAddress[],
): KubeObject[] {
  const shared = [...ports.values()].flatMap(({ port, shownAs: dedicatedServicePort }) =>
    dedicatedServicePort === undefined ? port : [],
  );
  const service = ingressService(shared.sort((a, b) => a - b));
  return [
    service,
    ...slicesOf(view, service, service.spec.ports, addresses.servingAny([httpPort, httpsPort])),
    ...dedicatedAddresses.flatMap((dedicated) => {
      const named = namedPorts([...dedicated.nodePorts.keys()]);
      const targets = named.map((each) => ({ ...each, port: dedicated.nodePorts.get(each.port)! }));
      const nodes = addresses.servingAny([...dedicated.nodePorts.values()]);
      return [dedicated.service, ...slicesOf(view, dedicated.service, targets, nodes)];
    }),
  ];
}

/** Returns no slices until the Service exists, because their owner reference needs its UID. */
function slicesOf(
  view: View,
  service: KubeObject,
  ports: object[],
  nodes: ProxyAddresses["nodes"],
): KubeObject[] {
  const { name = "", uid } = view.get("Service", keyOf(service))?.metadata ?? {};
  if (uid === undefined) return [];
  return ([4, 6] as const).map((family) => ({
    apiVersion: "discovery.k8s.io/v1",
    kind: "EndpointSlice",
    metadata: {
      namespace: namespaceOf(service),
      name: `${name}-ipv${family}`,
      labels: { "kubernetes.io/service-name": name, [sliceManager.label]: sliceManager.value },
      ownerReferences: [{ apiVersion: "v1", kind: "Service", name, uid }],
    },
    addressType: `IPv${family}`,
    ports,
    endpoints: nodes.flatMap(({ name: nodeName, internal }) => {
      const address = internal.find((each) => parseIp(each)?.family === family);
      return address ? [{ addresses: [address], nodeName, conditions: { ready: true } }] : [];
    }),
  }));
}
