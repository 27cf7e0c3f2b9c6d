/** Lists the API resources that the ingress add-on reads and writes. */
import type { ResourceName } from "#kube/client/types.ts";

export const fieldManager = "trivet-ingress";

function core(plural: string): ResourceName {
  return { group: "", version: "v1", plural };
}

export const builtIn = {
  Ingress: { group: "networking.k8s.io", version: "v1", plural: "ingresses" },
  IngressClass: { group: "networking.k8s.io", version: "v1", plural: "ingressclasses" },
  EndpointSlice: { group: "discovery.k8s.io", version: "v1", plural: "endpointslices" },
  Service: core("services"),
  Secret: core("secrets"),
  ConfigMap: core("configmaps"),
  Namespace: core("namespaces"),
  Node: core("nodes"),
  Pod: core("pods"),
  NetworkPolicy: { group: "networking.k8s.io", version: "v1", plural: "networkpolicies" },
};

export const crdResource = {
  group: "apiextensions.k8s.io",
  version: "v1",
  plural: "customresourcedefinitions",
};

/** The Gateway API kinds, each with its supported versions in order of preference. */
export const gatewayKinds = {
  GatewayClass: { plural: "gatewayclasses", versions: ["v1", "v1beta1"] },
  Gateway: { plural: "gateways", versions: ["v1", "v1beta1"] },
  HTTPRoute: { plural: "httproutes", versions: ["v1", "v1beta1"] },
  GRPCRoute: { plural: "grpcroutes", versions: ["v1", "v1alpha2"] },
  TLSRoute: { plural: "tlsroutes", versions: ["v1", "v1alpha3", "v1alpha2"] },
  ReferenceGrant: { plural: "referencegrants", versions: ["v1", "v1beta1"] },
  BackendTLSPolicy: { plural: "backendtlspolicies", versions: ["v1", "v1alpha3"] },
};
