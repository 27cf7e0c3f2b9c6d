/**
 * Defines the API contract between the service load balancer's controller and the nodes. The controller sets a
 * condition on each Service that it manages, and nodes act only on those Services. Each node publishes its subnets and
 * free ports in an annotation, called its offer.
 */
import type { Service } from "#kube/kinds/types/core-v1.d.ts";
import { isObject } from "#lib/base/json.ts";
import { isReady } from "#kube/kinds/readiness.ts";
import { sourceRangesKey } from "#kube/kinds/core/service-annotation-keys.ts";
import { familyOf } from "#kube/kinds/ip-families.ts";
import { subnetContains } from "#kube/kinds/ip-ranges.ts";
import type { KubeObject } from "#kube/kinds/object.ts";

export const balancerClass = "trivet.dev/load-balancer";
export const balancerCondition = "trivet.dev/LoadBalancerReady";
/** The annotation with which a Service requests specific addresses. */
export const requestedIpsAnnotation = "trivet.dev/load-balancer-ips";
export const offerAnnotation = "trivet.dev/load-balancer-offer";
const excludeLabel = "node.kubernetes.io/exclude-from-external-load-balancers";

/** NodeAddresses and PoolAddress mean that the Service has been assigned its addresses. */
export type BalancerReason = "NodeAddresses" | "PoolAddress" | "WaitingForNodes" | "PortsTaken" | "NoAddress";

export interface Offer {
  /** The subnets of the links on which the node can announce an address. */
  subnets: string[];
  /** The node's MAC addresses on those links. Other nodes use them to distinguish it from hosts outside the cluster. */
  macs: string[];
  /** The ports that Services request ("80/TCP"), split by whether they are free on the node's own address. */
  freePorts: string[];
  busyPorts: string[];
  /** Pool addresses that a host outside the cluster is already using. */
  foreignAddresses: string[];
}

/** Returns undefined if this load balancer does not manage the Service. */
export function balancerReasonOf({ status }: Pick<Service, "status">): BalancerReason | undefined {
  return status?.conditions?.find(({ type }) => type === balancerCondition)?.reason as
    | BalancerReason
    | undefined;
}

export function portName({ port, protocol = "TCP" }: { port: number; protocol?: string }): string {
  return `${port}/${protocol}`;
}

/**
 * Returns the ports ("80/TCP") that the controller has granted at this address. A port that was added to the Service
 * later may be in use by the node or by another Service. Returns undefined for a Service of another load balancer,
 * whose ports are not restricted.
 */
export function grantedPorts(
  service: Pick<Service, "status">,
  address: { ports?: { port: number; protocol: string }[] },
): Set<string> | undefined {
  return balancerReasonOf(service) === undefined ? undefined : new Set(address.ports?.map(portName));
}

/**
 * Returns the source ranges that a Service allows. An empty list allows all sources.
 *
 * kube-proxy leaves two cases to the load balancer: the annotation, and an IP family with no listed range. This load
 * balancer honours the annotation, and blocks such a family by adding a range that no packet comes from.
 */
export function sourceRangesOf(service: Pick<Service, "metadata" | "spec" | "status">): string[] {
  const trimmed = (ranges: string[] = []) => ranges.map((range) => range.trim()).filter(Boolean);
  const specRanges = trimmed(service.spec?.loadBalancerSourceRanges);
  if (balancerReasonOf(service) === undefined) return specRanges;
  const ranges =
    specRanges.length > 0
      ? specRanges
      : trimmed(service.metadata?.annotations?.[sourceRangesKey]?.split(","));
  const isFamilyMissing = (blockAllRange: string) =>
    !ranges.some((range) => familyOf(range) === familyOf(blockAllRange));
  return ranges.length === 0 ? [] : [...ranges, ...["0.0.0.0/32", "::/128"].filter(isFamilyMissing)];
}

/** Returns undefined if the offer is malformed or missing. */
export function offerOf({ metadata }: KubeObject): Offer | undefined {
  let value: unknown;
  try {
    value = JSON.parse(metadata.annotations?.[offerAnnotation] ?? "null");
  } catch {
    return undefined;
  }
  if (!isObject(value)) return undefined;
  const stringsAt = (key: keyof Offer): string[] =>
    [value[key]].flat().filter((each) => typeof each === "string");
  return {
    subnets: stringsAt("subnets"),
    macs: stringsAt("macs"),
    freePorts: stringsAt("freePorts"),
    busyPorts: stringsAt("busyPorts"),
    foreignAddresses: stringsAt("foreignAddresses"),
  };
}

interface NodeObject extends KubeObject {
  status?: {
    conditions?: { type: string; status: string }[];
    addresses?: { type: string; address: string }[];
  };
}

/** The parts of a Node that the load balancer uses. */
export interface BalancerNode {
  name: string;
  addresses: string[];
  isReady: boolean;
  isExcluded: boolean;
  offer: Offer | undefined;
}

export function toBalancerNode(node: NodeObject): BalancerNode {
  const { addresses = [] } = node.status ?? {};
  return {
    name: node.metadata.name ?? "",
    addresses: addresses.filter(({ type }) => type === "InternalIP").map(({ address }) => address),
    isReady: isReady(node),
    isExcluded: node.metadata.labels?.[excludeLabel] !== undefined,
    offer: offerOf(node),
  };
}

/** Returns true if the node is on the address's subnet and is not excluded from load balancing. */
export function canHoldAddress({ isExcluded, offer }: BalancerNode, address: string): boolean {
  return !isExcluded && offer !== undefined && offer.subnets.some((each) => subnetContains(each, address));
}

/** Filters out irrelevant Node updates, such as the frequent heartbeats. */
export function balancerNodeChanged(node: NodeObject | undefined, old: NodeObject | undefined): boolean {
  return JSON.stringify(node && toBalancerNode(node)) !== JSON.stringify(old && toBalancerNode(old));
}

interface SliceEndpoints {
  endpoints?: { nodeName?: string; conditions?: { ready?: boolean; serving?: boolean } }[];
}

/**
 * Returns the nodes that have ready endpoints. If there are none, falls back to terminating endpoints that still serve.
 */
export function servingNodes(slices: readonly SliceEndpoints[]): Set<string> {
  const all = slices.flatMap(({ endpoints }) => endpoints ?? []);
  const ready = all.filter(({ conditions }) => conditions?.ready !== false);
  const usable = ready.length > 0 ? ready : all.filter(({ conditions }) => conditions?.serving);
  return new Set(usable.flatMap(({ nodeName }) => nodeName ?? []));
}
