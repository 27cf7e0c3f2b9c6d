/** Builds the Gateway API CRDs that the add-on installs. */
import type { KubeObject } from "#kube/kinds/object.ts";
import { gatewayGroup } from "../plan/gateway-api.ts";
import { backendTlsPolicy, gateway, gatewayClass, referenceGrant } from "./gateways.ts";
import { grpcRoute, httpRoute, tlsRoute } from "./routes.ts";
import { object } from "./schema.ts";
import type { Schema } from "./schema.ts";

/** Increment this whenever a CRD changes. Otherwise existing clusters keep their old CRDs. */
export const crdRevision = 5;
export const revisionAnnotation = "trivet.dev/definitions-revision";

interface CrdSpec {
  kind: string;
  plural: string;
  shortName?: string;
  description: string;
  /** The first version is the storage version. */
  versions: string[];
  fields: Record<string, Schema>;
  columns?: Record<string, string>;
}

const hostnames = { Hostnames: ".spec.hostnames" };
const statusOf = (type: string): string => `.status.conditions[?(@.type=="${type}")].status`;

const crdSpecs: CrdSpec[] = [
  {
    kind: "GatewayClass",
    plural: "gatewayclasses",
    shortName: "gc",
    description: "Specifies the controller that manages a class of Gateways.",
    versions: ["v1", "v1beta1"],
    fields: gatewayClass,
    columns: { Controller: ".spec.controllerName", Accepted: statusOf("Accepted") },
  },
  {
    kind: "Gateway",
    plural: "gateways",
    shortName: "gtw",
    description:
      "Defines the ports and hostnames on which traffic enters the cluster, and which routes may attach.",
    versions: ["v1", "v1beta1"],
    fields: gateway,
    columns: {
      Class: ".spec.gatewayClassName",
      Address: ".status.addresses[*].value",
      Programmed: statusOf("Programmed"),
    },
  },
  {
    kind: "HTTPRoute",
    plural: "httproutes",
    description: "Routes HTTP requests from a Gateway to Services, and can modify them.",
    versions: ["v1", "v1beta1"],
    fields: httpRoute,
    columns: hostnames,
  },
  {
    kind: "GRPCRoute",
    plural: "grpcroutes",
    description: "Routes gRPC calls from a Gateway to Services.",
    versions: ["v1"],
    fields: grpcRoute,
    columns: hostnames,
  },
  {
    kind: "TLSRoute",
    plural: "tlsroutes",
    description: "Routes TLS connections from a Gateway to Services, based on SNI.",
    versions: ["v1", "v1alpha2", "v1alpha3"],
    fields: tlsRoute,
  },
  {
    kind: "ReferenceGrant",
    plural: "referencegrants",
    shortName: "refgrant",
    description:
      "Allows Gateways and routes in other namespaces to reference Secrets and Services in this namespace.",
    versions: ["v1beta1", "v1"],
    fields: referenceGrant,
  },
  {
    kind: "BackendTLSPolicy",
    plural: "backendtlspolicies",
    shortName: "btlspolicy",
    description: "Configures Gateways to connect to a Service with TLS, and specifies the CAs to trust.",
    versions: ["v1", "v1alpha3"],
    fields: backendTlsPolicy,
  },
];

export function gatewayApiCrds(): KubeObject[] {
  return crdSpecs.map(({ kind, plural, shortName, description, versions, fields, columns = {} }) => ({
    apiVersion: "apiextensions.k8s.io/v1",
    kind: "CustomResourceDefinition",
    metadata: {
      name: `${plural}.${gatewayGroup}`,
      annotations: {
        "api-approved.kubernetes.io": "unapproved, written after the Gateway API's specification",
        [`${gatewayGroup}/bundle-version`]: "v1.6.0",
        // `retry` and `sessionPersistence` are experimental. Upstream allows either of its channels to replace this
        // one.
        [`${gatewayGroup}/channel`]: "experimental",
        [revisionAnnotation]: String(crdRevision),
      },
      ...(kind.endsWith("Policy") && { labels: { [`${gatewayGroup}/policy`]: "Direct" } }),
    },
    spec: {
      group: gatewayGroup,
      scope: kind === "GatewayClass" ? "Cluster" : "Namespaced",
      names: { kind, plural, categories: ["gateway-api"], ...(shortName && { shortNames: [shortName] }) },
      versions: versions.map((name, index) => ({
        name,
        served: true,
        storage: index === 0,
        ...("status" in fields && { subresources: { status: {} } }),
        additionalPrinterColumns: [
          ...Object.entries(columns).map(([title, jsonPath]) => ({ name: title, type: "string", jsonPath })),
          { name: "Age", type: "date", jsonPath: ".metadata.creationTimestamp" },
        ],
        schema: {
          openAPIV3Schema: object(
            {
              apiVersion: { type: "string" },
              kind: { type: "string" },
              metadata: { type: "object" },
              ...fields,
            },
            { description },
          ),
        },
      })),
    },
  }));
}
