/**
 * Finds the `.local` names that Services, Ingresses, Gateways and routes request. The addresses come from the objects'
 * statuses, so any ingress controller or load balancer works, and an object that none serves has no address. Pure.
 */
import * as v from "valibot";
import type { KubeObject } from "#kube/kinds/object.ts";
import type { Service } from "#kube/kinds/types/core-v1.d.ts";
import type { Ingress } from "#kube/kinds/types/networking-v1.d.ts";

export const namesAnnotation = "trivet.dev/mdns-names";
/** With the value "false", the names of an object are not published. On a Gateway, that includes its routes. */
export const publishAnnotation = "trivet.dev/mdns";
export const gatewayGroup = "gateway.networking.k8s.io";

export interface Sources {
  services: readonly Service[];
  ingresses: readonly Ingress[];
  gateways: readonly KubeObject[];
  routes: readonly KubeObject[];
}

/** The name and the addresses are not validated yet. */
export interface NameRequest {
  object: KubeObject;
  name: string;
  addresses: string[];
}

/** Users can install their own Gateway API CRDs, so the API server may not have validated these fields. */
const conditions = v.optional(v.array(v.object({ type: v.string(), status: v.string() })));
const gatewaySchema = v.object({
  spec: v.object({
    listeners: v.array(v.object({ name: v.string(), port: v.number(), hostname: v.optional(v.string()) })),
  }),
  status: v.object({
    addresses: v.optional(v.array(v.object({ value: v.string() }))),
    listeners: v.optional(v.array(v.object({ name: v.string(), conditions }))),
  }),
});
const parentRef = v.object({
  name: v.string(),
  kind: v.optional(v.string()),
  namespace: v.optional(v.string()),
  sectionName: v.optional(v.string()),
  port: v.optional(v.number()),
});
const routeSchema = v.object({
  spec: v.object({ hostnames: v.array(v.string()) }),
  status: v.object({ parents: v.array(v.object({ parentRef, conditions })) }),
});

export function nameRequests({ services, ingresses, gateways, routes }: Sources): NameRequest[] {
  const published = gateways.filter(isPublished);
  const byKey = new Map(published.map((each) => [`${each.metadata.namespace}/${each.metadata.name}`, each]));
  const hosts = [
    ...ingresses.filter(isPublished).flatMap(ofIngress),
    ...published.flatMap(ofGateway),
    ...routes.filter(isPublished).flatMap((route) => ofRoute(route, byKey)),
  ];
  return [
    ...services.filter(isPublished).flatMap(ofService),
    ...hosts.filter(({ name }) => name.endsWith(".local")),
  ];
}

function isPublished({ metadata }: KubeObject): boolean {
  return metadata.annotations?.[publishAnnotation] !== "false";
}

function ofService(object: Service): NameRequest[] {
  const names = (object.metadata.annotations?.[namesAnnotation] ?? "").toLowerCase().split(/[\s,]+/);
  const addresses = loadBalancerAddresses(object);
  return names.filter(Boolean).map((name) => ({ object, name, addresses }));
}

function ofIngress(object: Ingress): NameRequest[] {
  const addresses = loadBalancerAddresses(object);
  return (object.spec?.rules ?? []).map(({ host = "" }) => ({ object, name: host, addresses }));
}

function loadBalancerAddresses({ status }: Service | Ingress): string[] {
  return (status?.loadBalancer?.ingress ?? []).flatMap(({ ip }) => ip ?? []);
}

/** A wildcard listener is no mistake: its routes have the names. */
function ofGateway(object: KubeObject): NameRequest[] {
  return listenersOf(object)
    .filter(({ hostname }) => !hostname.startsWith("*"))
    .map(({ hostname, addresses }) => ({ object, name: hostname, addresses }));
}

function ofRoute(object: KubeObject, gateways: ReadonlyMap<string, KubeObject>): NameRequest[] {
  const own = object.metadata.namespace;
  const route = v.safeParse(routeSchema, object);
  if (!route.success) return [];
  const listeners = route.output.status.parents.flatMap((parent) => {
    const { kind = "Gateway", namespace = own, name, sectionName, port } = parent.parentRef;
    if (kind !== "Gateway" || !isTrue(parent.conditions, "Accepted")) return [];
    return listenersOf(gateways.get(`${namespace}/${name}`)).filter(
      (each) => each.name === (sectionName ?? each.name) && each.port === (port ?? each.port),
    );
  });
  return route.output.spec.hostnames.flatMap((name) =>
    listeners
      .filter(({ hostname }) => hostname.startsWith("*") && name.endsWith(hostname.slice(1)))
      .map(({ addresses }) => ({ object, name, addresses })),
  );
}

/** A listener that is not programmed has no addresses. */
function listenersOf(
  object: KubeObject | undefined,
): { name: string; port: number; hostname: string; addresses: string[] }[] {
  const gateway = v.safeParse(gatewaySchema, object);
  if (!gateway.success) return [];
  const { spec, status } = gateway.output;
  const addresses = (status.addresses ?? []).map(({ value }) => value);
  return spec.listeners.map(({ name, port, hostname = "*" }) => {
    const isServed = isTrue(status.listeners?.find((each) => each.name === name)?.conditions, "Programmed");
    return { name, port, hostname, addresses: isServed ? addresses : [] };
  });
}

function isTrue(all: v.InferOutput<typeof conditions>, type: string): boolean {
  return all?.some((each) => each.type === type && each.status === "True") === true;
}
