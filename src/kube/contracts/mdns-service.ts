/** Defines the Service that exists while the `mdns` add-on is enabled. Every node loads this file; see `mdns.ts`. */

export const mdnsService = {
  apiVersion: "v1",
  kind: "Service",
  metadata: { namespace: "kube-system", name: "trivet-mdns" },
  spec: { clusterIP: "None" },
};
export const mdnsServiceKey = `${mdnsService.metadata.namespace}/${mdnsService.metadata.name}`;
