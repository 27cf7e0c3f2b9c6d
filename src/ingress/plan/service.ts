/** The add-on's Service leads to the proxies on all their ports. Made a LoadBalancer, it gives them an address that moves. */
import { parseIp } from "#kinds/ip.ts";
import type { KubeObject } from "#kinds/object.ts";
import { controllerName, httpPort, httpsPort, ownKey, ownObject } from "../names.ts";
import type { Addresses } from "./addresses.ts";
import { serviceWith } from "./service-object.ts";
import type { View } from "./view.ts";

const portsPerSliceMax = 100;

export function serviceObjects(view: View, allPorts: number[], addresses: Addresses): KubeObject[] {
  const ports = allPorts.slice(0, portsPerSliceMax).sort((a, b) => a - b);
  const service = serviceWith(ports);
  const uid = view.get("Service", ownKey)?.metadata.uid;
  if (uid === undefined) return [service];
  const nodes = [...new Set([...addresses.serving([httpPort]), ...addresses.serving([httpsPort])])];
  const slices = ([4, 6] as const).map((family) => ({
    apiVersion: "discovery.k8s.io/v1",
    kind: "EndpointSlice",
    metadata: {
      namespace: ownObject.namespace,
      name: `${ownObject.name}-ipv${family}`,
      labels: {
        "kubernetes.io/service-name": ownObject.name,
        "endpointslice.kubernetes.io/managed-by": controllerName.replace("/", "-"),
      },
      ownerReferences: [{ apiVersion: "v1", kind: "Service", name: ownObject.name, uid }],
    },
    addressType: `IPv${family}`,
    ports: service.spec.ports,
    endpoints: nodes.flatMap(({ name, internal }) => {
      const address = internal.find((each) => parseIp(each)?.family === family);
      return address ? [{ addresses: [address], nodeName: name, conditions: { ready: true } }] : [];
    }),
  }));
  return [service, ...slices];
}
