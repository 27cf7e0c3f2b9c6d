/** Warnings of Services: an annotation that has a new name, and addresses that should be written otherwise. */
import type { ServiceSpec } from "kubernetes-types/core/v1.d.ts";
import { formatIp, parseIp } from "../ip.ts";
import type { ObjectMeta } from "../object.ts";
import { strictCidrProblem, strictIpProblem } from "../strict-ip.ts";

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

function ipWarnings(text: string, path: string): string[] {
  const problem = strictIpProblem(text);
  if (problem !== undefined)
    return [
      `${path}: IP address was accepted, but will be invalid in a future Kubernetes release: ${problem}`,
    ];
  return form(text, canonical(text), `${path}: IPv6 address`);
}

function cidrWarnings(text: string, path: string): string[] {
  const [address = "", bits = ""] = text.split("/");
  const problem = strictCidrProblem(text);
  if (problem !== undefined)
    return [
      `${path}: IP prefix was accepted, but will be invalid in a future Kubernetes release: ${problem}`,
    ];
  return form(text, `${canonical(address)}/${bits}`, `${path}: IPv6 prefix`);
}

function form(text: string, wanted: string, what: string): string[] {
  return !text.includes(":") || text === wanted
    ? []
    : [
        `${what} ${JSON.stringify(text)} is not in RFC 5952 canonical format (${JSON.stringify(wanted)}), which may cause controller apply-loops`,
      ];
}

function canonical(text: string): string {
  const ip = parseIp(text);
  if (ip === undefined) return text;
  return `${text.includes(":") && ip.family === 4 ? "::ffff:" : ""}${formatIp(ip)}`;
}
