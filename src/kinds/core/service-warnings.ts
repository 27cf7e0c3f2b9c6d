/** Warnings of Services: an annotation that has a new name, and addresses that should be written otherwise. */
import type { ServiceSpec, ServiceStatus } from "kubernetes-types/core/v1.d.ts";
import type { ObjectMeta } from "../object.ts";
import { cidrWarnings, ipWarnings } from "../strict-ip.ts";

const hintsKey = "service.kubernetes.io/topology-aware-hints";

export function serviceWarnings({ metadata, spec }: { metadata: ObjectMeta; spec: ServiceSpec }): string[] {
  const hasAddress = spec.clusterIP && spec.clusterIP !== "None";
  return [
    ...(metadata.annotations?.[hintsKey] === undefined
      ? []
      : [`annotation ${hintsKey} is deprecated, please use service.kubernetes.io/topology-mode instead`]),
    ...(hasAddress ? (spec.clusterIPs ?? []) : []).flatMap((each, index) =>
      ipWarnings(each, `spec.clusterIPs[${index}]`),
    ),
    ...(spec.externalIPs ?? []).flatMap((each, index) => ipWarnings(each, `spec.externalIPs[${index}]`)),
    ...(spec.type === "ExternalName" && (spec.externalIPs ?? []).length > 0
      ? ['spec.externalIPs is ignored when spec.type is "ExternalName"']
      : []),
    ...(spec.externalName && spec.type !== "ExternalName"
      ? ['spec.externalName is ignored when spec.type is not "ExternalName"']
      : []),
    ...(spec.loadBalancerIP ? ipWarnings(spec.loadBalancerIP, "spec.loadBalancerIP") : []),
    ...(spec.loadBalancerSourceRanges ?? []).flatMap((each, index) =>
      cidrWarnings(each, `spec.loadBalancerSourceRanges[${index}]`),
    ),
  ];
}

/** Of the status of a Service or an Ingress. */
export function balancerWarnings({ status }: { status?: Pick<ServiceStatus, "loadBalancer"> }): string[] {
  return (status?.loadBalancer?.ingress ?? []).flatMap(({ ip = "" }, index) =>
    ipWarnings(ip, `status.loadBalancer.ingress[${index}]`),
  );
}
