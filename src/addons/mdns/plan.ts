/** Computes the table of names that the nodes answer, and the reasons why others are not published. Pure. */
import { isLocalName, isReservedLocalName, localNameOfHost, reportOf } from "#kube/contracts/mdns.ts";
import type { NameTable } from "#kube/contracts/mdns.ts";
import { formatIp, parseIp } from "#kube/kinds/ip.ts";
import { familyOf } from "#kube/kinds/ip-families.ts";
import type { KubeObject } from "#kube/kinds/object.ts";
import { isReady } from "#kube/kinds/readiness.ts";
import type { Node } from "#kube/kinds/types/core-v1.d.ts";
import { nameRequests, namesAnnotation } from "./requests.ts";
import type { NameRequest, Sources } from "./requests.ts";

export interface View extends Sources {
  nodes: readonly Node[];
  clusterDomain: string;
  /** The current table. A name stays with its namespace for as long as that namespace requests it. */
  published: NameTable;
}

export interface Problem {
  object: KubeObject;
  reason: "NameConflict" | "NameNotPublished";
  message: string;
}

export interface Plan {
  table: NameTable;
  problems: Problem[];
  /** The nodes' errors, one line each. */
  errors: string[];
}

/** The annotations of an object are limited to 256 KiB. The rest is for the nodes' addresses. */
const namesBytesMax = 128 * 1024;
const addressesMax = 64;

export function planNames(view: View): Plan {
  const problems = new Map<string, Problem>();
  const report = ({ object, name }: NameRequest, reason: Problem["reason"], cause: string): void => {
    const message = `${name.slice(0, 253)} is not published by mDNS: ${cause}`;
    problems.set(`${titleOf(object)} ${message}`, { object, reason, message });
  };
  const lanAddresses = lanAddressFinder(view);
  const valid = nameRequests(view).flatMap((request) => {
    const addresses = lanAddresses(request.addresses);
    const defect = defectOf(request, addresses, view.clusterDomain);
    if (defect !== undefined) report(request, "NameNotPublished", defect);
    return defect === undefined ? { ...request, addresses } : [];
  });
  const reports = view.nodes.filter(isReady).flatMap((node) => {
    const found = reportOf(node);
    return found ? { ...found, node: node.metadata.name } : [];
  });
  const foreign = new Map(
    reports.flatMap(({ conflicts }) => conflicts.map((each) => [each.name, each.holder])),
  );
  const hostNames = new Map(view.nodes.map(({ metadata: { name = "" } }) => [localNameOfHost(name), name]));
  const namespaces = new Map(view.published.names.map(({ name, namespace }) => [name, namespace]));
  const winners: NameRequest[] = [];
  for (const [name, rivals] of Map.groupBy(valid.sort(oldestFirst), (each) => each.name)) {
    const winner = winnerOf(rivals, namespaces.get(name));
    const holder = hostNames.has(name) ? `node ${hostNames.get(name)}` : foreign.get(name);
    for (const rival of rivals.filter(({ addresses }) => addresses.length > 0))
      if (holder !== undefined) report(rival, "NameConflict", `another host has this name (${holder})`);
      else if (!rival.addresses.some((each) => winner!.addresses.includes(each)))
        report(rival, "NameConflict", `${titleOf(winner!.object)} has this name`);
    // A name with a conflict stays in the table, because the nodes find out when it becomes free.
    if (winner !== undefined && !hostNames.has(name)) winners.push(winner);
  }
  const names: NameTable["names"] = [];
  let bytes = 0;
  for (const winner of inTurns(winners)) {
    const entry = { name: winner.name, namespace: namespaceOf(winner), addresses: winner.addresses };
    bytes += JSON.stringify(entry).length + 1;
    if (bytes <= namesBytesMax) names.push(entry);
    else report(winner, "NameNotPublished", "the cluster has too many names");
  }
  const errors = reports.flatMap(({ node, errors: own }) => own.map((each) => `node ${node}: ${each}`));
  if (errors.length === 0 && reports.length > 0 && reports.every(({ devices }) => devices.length === 0))
    errors.push("no node has its address, or a published address, on an Ethernet or Wi-Fi network");
  return {
    table: { names, nodes: nodesByAddress(view.nodes, names) },
    problems: [...problems.values()],
    errors,
  };
}

export function titleOf({ kind, metadata }: KubeObject): string {
  return `${kind} ${metadata.namespace}/${metadata.name}`;
}

function defectOf(request: NameRequest, lanAddresses: string[], clusterDomain: string): string | undefined {
  const { object, name, addresses } = request;
  if (name.startsWith("*")) return "mDNS has no wildcards";
  if (!isLocalName(name)) return "it is not a valid DNS name that ends in .local";
  if (isReservedLocalName(name)) return "the name is reserved, because clients trust it automatically";
  if (`.${name}`.endsWith(`.${clusterDomain}`)) return "it is in the cluster's own DNS domain";
  if (object.kind === "Service" && (object["spec"] as { type?: string }).type !== "LoadBalancer")
    return `${namesAnnotation} requires a Service of type LoadBalancer`;
  if (addresses.length > 0 && lanAddresses.length === 0) return "it has no IP address outside the cluster";
  return undefined;
}

/** Returns a function that drops cluster IPs, and adds the internal address of a node that is behind NAT. */
function lanAddressFinder({ services, nodes }: View): (addresses: string[]) => string[] {
  const clusterIPs = new Set(services.flatMap(({ spec }) => spec?.clusterIPs ?? []));
  const internal = new Map(
    nodes.flatMap((node) =>
      addressesOf(node, "ExternalIP").map((external) => [
        external,
        addressesOf(node, "InternalIP").filter((each) => familyOf(each) === familyOf(external)),
      ]),
    ),
  );
  return (addresses) => {
    const outside = addresses.flatMap(canonical).filter((each) => !clusterIPs.has(each));
    return [...new Set(outside.flatMap((each) => [...(internal.get(each) ?? []), each]))].slice(
      0,
      addressesMax,
    );
  };
}

function winnerOf(rivals: NameRequest[], holderNamespace: string | undefined): NameRequest | undefined {
  const own = rivals.filter((each) => namespaceOf(each) === holderNamespace);
  return (own.length > 0 ? own : rivals).find(({ addresses }) => addresses.length > 0) ?? own[0];
}

/** Lets the namespaces take turns, so that the one with the most names is the first to reach the limit. */
function inTurns(requests: NameRequest[]): NameRequest[] {
  return [...Map.groupBy(requests, namespaceOf).values()]
    .flatMap((own) => own.map((request, turn) => ({ request, turn })))
    .sort((a, b) => a.turn - b.turn)
    .map(({ request }) => request);
}

function nodesByAddress(nodes: readonly Node[], names: NameTable["names"]): NameTable["nodes"] {
  const used = new Set(names.flatMap(({ addresses }) => addresses));
  const all = nodes.flatMap((node) =>
    [...addressesOf(node, "InternalIP"), ...addressesOf(node, "ExternalIP")].map(
      (address) => [address, node.metadata.name ?? ""] as const,
    ),
  );
  return Object.fromEntries(
    all.filter(([address]) => used.has(address)).sort(([a], [b]) => (a < b ? -1 : 1)),
  );
}

function addressesOf({ status }: Node, type: string): string[] {
  return (status?.addresses ?? []).flatMap((each) => (each.type === type ? canonical(each.address) : []));
}

function canonical(address: string): string[] {
  const ip = parseIp(address);
  return ip ? [formatIp(ip)] : [];
}

function namespaceOf({ object }: NameRequest): string {
  return object.metadata.namespace ?? "";
}

function oldestFirst(a: NameRequest, b: NameRequest): number {
  const keyOf = ({ object }: NameRequest): string =>
    `${object.metadata.creationTimestamp} ${titleOf(object)}`;
  return Number(keyOf(a) > keyOf(b)) - Number(keyOf(a) < keyOf(b));
}
