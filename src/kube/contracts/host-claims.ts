/**
 * Lists the hostnames on which an Ingress, Gateway or route receives requests, and the annotations with which a
 * hostname's owner shares it. Objects are read without trusting their shape, because users can replace the CRDs.
 */
import { isObject } from "#lib/base/json.ts";
import type { JsonObject } from "#lib/base/json.ts";
import type { KubeObject } from "#kube/kinds/object.ts";

/** Lists the namespaces, or "*", that may add paths to the object's hostnames and use the names below its wildcards. */
export const shareHostsAnnotation = "trivet.dev/share-hosts";
/** On an Ingress with a wildcard host: "true" lets other namespaces claim names below the wildcard. */
export const shareWildcardAnnotation = "trivet.dev/share-wildcard";
/** The ConfigMap in kube-system, and its key, that store the order in which namespaces claimed each hostname. */
export const seniorityRecord = { name: "trivet-ingress-hostnames", key: "hostname-claims" };

export const gatewayApiGroup = "gateway.networking.k8s.io";
export const hostResources = [
  { group: "networking.k8s.io", plural: "ingresses", kind: "Ingress" },
  { group: gatewayApiGroup, plural: "gateways", kind: "Gateway" },
  { group: gatewayApiGroup, plural: "httproutes", kind: "HTTPRoute" },
  { group: gatewayApiGroup, plural: "grpcroutes", kind: "GRPCRoute" },
  { group: gatewayApiGroup, plural: "tlsroutes", kind: "TLSRoute" },
] as const;
export type HostKind = (typeof hostResources)[number]["kind"];

/**
 * Maps each hostname, which may be a wildcard or "*", to opaque keys for the requests that the object takes there. An
 * update that adds no key takes no further requests.
 */
export type HostClaims = ReadonlyMap<string, ReadonlySet<string>>;

/** Returns a Gateway by its namespace and name. */
export type GatewayLookup = (namespace: string, name: string) => KubeObject | undefined;

/** A route without hostnames claims those of its listeners, or nothing if `gatewayOf` is not given. */
export function hostClaimsOf(kind: HostKind, object: KubeObject, gatewayOf?: GatewayLookup): HostClaims {
  if (kind === "Ingress") return ingressClaims(object);
  if (kind !== "Gateway") return routeClaims(object, gatewayOf);
  const claims = new Map<string, Set<string>>();
  for (const { hostname, port, protocol, allowedRoutes } of listenersOf(object))
    claims
      .getOrInsert(hostnameOf(hostname), new Set())
      .add(JSON.stringify([specOf(object)["gatewayClassName"], port, protocol, allowedRoutes]));
  return claims;
}

export function listenersOf(gateway: KubeObject): JsonObject[] {
  return objectsIn(specOf(gateway)["listeners"]);
}

export function sharesHostsWith({ metadata }: KubeObject, namespace: string): boolean {
  const names = metadata.annotations?.[shareHostsAnnotation]?.split(/[\s,]+/) ?? [];
  return names.includes("*") || names.includes(namespace);
}

/** Each line is a subject, which is usually a hostname, followed by the namespaces that claim it. */
export function parseSeniority(text: string): ReadonlyMap<string, readonly string[]> {
  const lines = text.split("\n").map((line) => line.match(/\S+/g) ?? []);
  return new Map(
    lines
      .filter(({ length }) => length > 1)
      .map(([subject = "", ...holders]) => [subject, [...new Set(holders)]]),
  );
}

/** Returns the subject that the namespaces of routes compete for. The hostname itself is claimed by their Gateway. */
export function routeSubjectOf(hostname: string): string {
  return `${hostname}/routes`;
}

function ingressClaims(ingress: KubeObject): HostClaims {
  const { rules, tls, defaultBackend, ingressClassName } = specOf(ingress);
  const { annotations = {} } = ingress.metadata;
  const nginx = (name: string): string => annotations[`nginx.ingress.kubernetes.io/${name}`]?.trim() ?? "";
  // These decide whether the paths are served, and whether they are regular expressions.
  const mode = JSON.stringify([
    String(JSON.stringify(ingressClassName ?? annotations["kubernetes.io/ingress.class"])).slice(0, 256),
    /^[t1]/i.test(nginx("use-regex")) || nginx("rewrite-target") !== "",
    /^[t1]/i.test(nginx("canary")),
  ]);
  const implicit = ["host", ...(defaultBackend ? ["default"] : []), ...(nginx("app-root") ? ["root"] : [])];
  const claims = new Map<string, Set<string>>();
  const everything = new Set<string>();
  for (const { host, http } of objectsIn(rules).length > 0 ? objectsIn(rules) : [{}]) {
    const paths = objectsIn(isObject(http) && http["paths"]).map(({ path, pathType }) => [pathType, path]);
    const keys = claims.getOrInsert(hostnameOf(host), new Set());
    for (const key of [...implicit, ...paths].map((each) => mode + JSON.stringify(each))) {
      keys.add(key);
      everything.add(key);
    }
  }
  // Namespaces commonly have copies of one wildcard certificate, which takes no requests.
  for (const host of objectsIn(tls).flatMap(({ hosts }) => stringsIn(hosts)))
    if (!host.startsWith("*")) claims.getOrInsert(host, new Set([mode + JSON.stringify("host")]));
  for (const alias of nginx("server-alias").match(/[^\s,]+/g) ?? []) claims.set(alias, everything);
  return claims;
}

function routeClaims(route: KubeObject, gatewayOf: GatewayLookup | undefined): HostClaims {
  const { hostnames, parentRefs, rules } = specOf(route);
  const parents = objectsIn(parentRefs).filter(({ kind }) => (kind ?? "Gateway") === "Gateway");
  if (parents.length === 0) return new Map();
  const matches = objectsIn(rules).flatMap((rule) =>
    objectsIn(rule["matches"]).length > 0 ? objectsIn(rule["matches"]) : [{}],
  );
  const keys = new Set([...parents, ...matches].map((each) => JSON.stringify(each)));
  const inherited = ({ namespace, name, sectionName, port }: JsonObject): string[] => {
    if (gatewayOf === undefined) return [];
    const gateway = gatewayOf(
      stringsIn(namespace)[0] ?? route.metadata.namespace ?? "",
      stringsIn(name)[0] ?? "",
    );
    const listeners = (gateway ? listenersOf(gateway) : []).filter(
      (each) => each["name"] === (sectionName ?? each["name"]) && each["port"] === (port ?? each["port"]),
    );
    // A listener that is created later can have any hostname.
    return listeners.length > 0 ? listeners.map(({ hostname }) => hostnameOf(hostname)) : ["*"];
  };
  const named = stringsIn(hostnames);
  return new Map((named.length > 0 ? named : parents.flatMap(inherited)).map((each) => [each, keys]));
}

function hostnameOf(value: unknown): string {
  return stringsIn(value)[0] ?? "*";
}

export function specOf({ spec }: KubeObject): JsonObject {
  return isObject(spec) ? spec : {};
}

function objectsIn(value: unknown): JsonObject[] {
  return [value].flat().filter(isObject);
}

function stringsIn(value: unknown): string[] {
  return [value].flat().filter((each): each is string => typeof each === "string" && each !== "");
}
