/**
 * Resolves names in the cluster zone, as specified by Kubernetes DNS-Based Service Discovery, schema version 1.1.0.
 * Pure: API objects are read through a `ZoneView`.
 */
import { isIP } from "node:net";
import type { Answer, Question, SrvAnswer, StringAnswer } from "dns-packet";
import { canonicalAddress } from "#kube/kinds/canonical-address.ts";
import { formatIp } from "#kube/kinds/ip.ts";
import type { EndpointSlice, Service } from "#network/state/objects.ts";
import type { Rcode } from "./message.ts";
import type { Hosts } from "./settings.ts";

export type { EndpointSlice, Service };

/** Read access to the objects from which the zone is served. */
export interface ZoneView {
  service(namespace: string, name: string): Service | undefined;
  slices(namespace: string, service: string): readonly EndpointSlice[];
  namespaceExists(namespace: string): boolean;
  servicesByAddress(ip: string): readonly Service[];
  slicesByAddress(ip: string): readonly EndpointSlice[];
  /** Returns true if the address is on a node that this node cannot reach. */
  avoids?: (ip: string) => boolean;
  /** Returns the administrator's hosts entries, which take precedence over other records. */
  hosts?: () => Hosts;
  /** Returns the target of each of the administrator's aliases. */
  aliases?: () => ReadonlyMap<string, string>;
}

export interface ZoneOptions {
  /** The domain without leading or trailing dots, such as `cluster.local`. */
  clusterDomain: string;
  dnsServiceIP: string;
  /** The address of `hostName`. */
  hostAddress?: string | undefined;
  ttlSeconds: number;
}

export type ZoneResult =
  /** The name is outside the zone, so the query must be forwarded. */
  | { kind: "forward"; servers?: readonly string[] }
  /** The result for another name is returned under the queried name. */
  | { kind: "rewritten"; name: string; result: ZoneResult }
  | { kind: "empty"; rcode: Rcode }
  | { kind: "unknown-name" }
  /** `answers` may be empty: the name exists, but has no such record. */
  | { kind: "records"; answers: Answer[]; additionals?: Answer[] }
  /** The name is a CNAME, such as that of an ExternalName Service. */
  | { kind: "alias"; answer: StringAnswer };

/** Replaces `resolve` while coredns-custom applies. */
export type Router = typeof resolve;

export const serverFailure: ZoneResult = { kind: "empty", rcode: "SERVFAIL" };
const unknownName: ZoneResult = { kind: "unknown-name" };
const noRecords: ZoneResult = { kind: "records", answers: [] };
const schemaVersion = "1.1.0";
/** The name under which pods reach the machine that runs them. */
const hostName = "host.trivet.internal";

export function resolve(question: Question, view: ZoneView, options: ZoneOptions): ZoneResult {
  const name = question.name.toLowerCase().replace(/\.$/, "");
  const reverse = addressOfReverseName(name);
  if (reverse !== undefined) return resolveReverse(question, reverse, view, options);
  const overridden = resolveOverride(question, name, view, options);
  if (overridden !== undefined) return overridden;
  const { clusterDomain, hostAddress } = options;
  if (name === hostName) return addresses(question, options, hostAddress === undefined ? [] : [hostAddress]);
  if (name === clusterDomain) return resolveApex(question, options);
  if (!name.endsWith(`.${clusterDomain}`)) return { kind: "forward" };

  const labels = name.slice(0, -clusterDomain.length - 1).split(".");
  const root = labels.pop();
  if (root === "dns-version" && labels.length === 0)
    return question.type === "TXT" ? records([record(question, options, schemaVersion)]) : noRecords;
  if (root === "dns" && labels.join() === "ns") return addresses(question, options, [options.dnsServiceIP]);
  if (root === "svc") return resolveService(question, labels, view, options);
  if (root === "pod") return resolvePod(question, labels, view, options);
  return unknownName;
}

/** Applies the most specific hosts entry or alias. A wildcard such as `*.local` does not cover the cluster domain. */
function resolveOverride(
  question: Question,
  name: string,
  view: ZoneView,
  options: ZoneOptions,
): ZoneResult | undefined {
  const [hosts, aliases] = [view.hosts?.().addressesOf, view.aliases?.()];
  if (!hosts?.size && !aliases?.size) return undefined;
  for (let [key, domain] = [name, name]; ; key = `*.${domain}`) {
    const [ips, target] = [hosts?.get(key), aliases?.get(key)];
    // A hosts entry overrides only addresses. Other record types, such as MX, resolve as usual.
    if (ips !== undefined)
      return question.type === "A" || question.type === "AAAA"
        ? addresses(question, options, ips)
        : undefined;
    if (target !== undefined && target !== name)
      return { kind: "alias", answer: alias(question, options, target) };
    if (domain === options.clusterDomain || !domain.includes(".")) return undefined;
    domain = domain.slice(domain.indexOf(".") + 1);
  }
}

/** Returns undefined if the entries contain neither the name nor, for a reverse lookup, the address. */
export function resolveFromHosts(
  question: Question,
  hosts: Hosts,
  ttlSeconds: number,
): ZoneResult | undefined {
  const name = question.name.toLowerCase();
  const names = question.type === "PTR" && hosts.namesOf.get(addressOfReverseName(name) ?? "");
  if (names) return records(names.map((each) => record(question, { ttlSeconds }, each)));
  const ips = hosts.addressesOf.get(name);
  return ips && addresses(question, { ttlSeconds }, ips);
}

/** Returns the SOA record, which sets the TTL of negative responses. */
export function startOfAuthority({ clusterDomain, ttlSeconds }: ZoneOptions): Answer {
  return {
    type: "SOA",
    name: clusterDomain,
    ttl: ttlSeconds,
    data: {
      mname: `ns.dns.${clusterDomain}`,
      rname: `hostmaster.${clusterDomain}`,
      serial: 1,
      refresh: 7200,
      retry: 1800,
      expire: 86_400,
      minimum: ttlSeconds,
    },
  };
}

function resolveApex(question: Question, options: ZoneOptions): ZoneResult {
  if (question.type === "SOA") return records([startOfAuthority(options)]);
  if (question.type === "NS") return records([record(question, options, `ns.dns.${options.clusterDomain}`)]);
  return noRecords;
}

/** `labels` are the labels before `svc`: [[_port, _protocol | endpoint], service], namespace. */
function resolveService(
  question: Question,
  labels: string[],
  view: ZoneView,
  options: ZoneOptions,
): ZoneResult {
  const namespace = labels.pop();
  if (namespace === undefined) return noRecords;
  const serviceName = labels.pop();
  if (serviceName === undefined) return view.namespaceExists(namespace) ? noRecords : unknownName;
  const service = view.service(namespace, serviceName);
  if (service === undefined || labels.length > 2) return unknownName;
  const [port, protocol] = labels.length === 2 ? labels.map((label) => label.replace(/^_/, "")) : [];
  const endpoint = labels.length === 1 ? labels[0] : undefined;

  if (service.spec?.type === "ExternalName") {
    if (endpoint !== undefined) return unknownName;
    return { kind: "alias", answer: alias(question, options, service.spec.externalName ?? "") };
  }
  // The most common query needs neither ports nor endpoints.
  if (labels.length === 0 && question.type !== "SRV" && !isHeadless(service))
    return addresses(question, options, clusterIPs(service));
  const portsOf = (ports: readonly Port[]): readonly Port[] => {
    const matching =
      port === undefined
        ? ports
        : ports.filter(
            (each) => (each.name ?? "") === port && (each.protocol ?? "TCP").toLowerCase() === protocol,
          );
    // Address records are the same for every port.
    return question.type === "SRV" ? matching : matching.slice(0, 1);
  };
  const allTargets =
    isHeadless(service) || endpoint !== undefined
      ? endpointTargets(service, view.slices(namespace, serviceName), endpoint, portsOf, options)
          .take(targetsMax)
          .toArray()
      : serviceTargets(service, portsOf(service.spec?.ports ?? []).slice(0, targetsMax), options);
  const targets = reachableTargets(allTargets, service, view);
  if (targets.length === 0) return unknownName;
  if (question.type === "SRV") return srvRecords(question, targets, options);
  return addresses(question, options, [...new Set(targets.map(({ ip }) => ip))]);
}

/** Bounds the product of a Service's ports and endpoints. The limit is higher than what fits into a DNS message. */
const targetsMax = 10_000;

type Port = NonNullable<EndpointSlice["ports"]>[number];

/** An address and port, with the DNS name of the address. An endpoint without ports is a single target. */
interface Target {
  name: string;
  ip: string;
  port: number | undefined;
}

/**
 * Drops targets on unreachable nodes, unless none would remain. A Service with `publishNotReadyAddresses` keeps all
 * targets, because its pods use them for peer discovery.
 */
function reachableTargets(targets: Target[], service: Service, { avoids }: ZoneView): Target[] {
  if (avoids === undefined || service.spec?.publishNotReadyAddresses === true) return targets;
  const reachable = targets.filter(({ ip }) => !avoids(ip));
  return reachable.length > 0 ? reachable : targets;
}

function serviceTargets(service: Service, ports: readonly Port[], options: ZoneOptions): Target[] {
  return ports.flatMap(({ port }) =>
    clusterIPs(service).map((ip) => ({ name: nameOf(service, options), ip, port })),
  );
}

function* endpointTargets(
  service: Service,
  slices: readonly EndpointSlice[],
  endpointLabel: string | undefined,
  portsOf: (ports: readonly Port[]) => readonly Port[],
  options: ZoneOptions,
): Generator<Target> {
  for (const slice of slices) {
    const ports = portsOf(slice.ports?.length ? slice.ports : [{}]);
    for (const { label, ip } of endpointsOf([slice])) {
      if (endpointLabel !== undefined && label !== endpointLabel) continue;
      for (const { port } of ports) yield { name: `${label}.${nameOf(service, options)}`, ip, port };
    }
  }
}

/** Returns SRV records, with the addresses of their targets as additional records. */
function srvRecords({ name }: Question, targets: Target[], { ttlSeconds: ttl }: ZoneOptions): ZoneResult {
  const weight = Math.max(1, Math.floor(100 / targets.length));
  const answers = new Map<string, SrvAnswer>();
  const additionals = new Map<string, Answer>();
  for (const { name: target, ip, port } of targets) {
    if (port === undefined) continue;
    answers.set(`${target}:${port}`, {
      type: "SRV",
      name,
      ttl,
      data: { priority: 0, weight, port, target },
    });
    additionals.set(`${target} ${ip}`, {
      type: ip.includes(":") ? "AAAA" : "A",
      name: target,
      ttl,
      data: ip,
    });
  }
  return { kind: "records", answers: [...answers.values()], additionals: [...additionals.values()] };
}

/** Resolves `a-b-c-d.namespace.pod` to the address in the name. Any address in an existing namespace resolves. */
function resolvePod(question: Question, labels: string[], view: ZoneView, options: ZoneOptions): ZoneResult {
  const namespace = labels.pop();
  if (namespace === undefined) return noRecords;
  if (!view.namespaceExists(namespace)) return unknownName;
  const dashed = labels.pop();
  if (dashed === undefined) return noRecords;
  if (labels.length > 0) return unknownName;
  const ip = /^\d+(-\d+){3}$/.test(dashed) ? dashed.replaceAll("-", ".") : dashed.replaceAll("-", ":");
  return isIP(ip) > 0 ? addresses(question, options, [ip]) : unknownName;
}

function resolveReverse(question: Question, ip: string, view: ZoneView, options: ZoneOptions): ZoneResult {
  const names = [
    ...(view.hosts?.().namesOf.get(ip) ??
      view.servicesByAddress(ip).map((service) => nameOf(service, options))),
  ];
  for (const slice of names.length > 0 ? [] : view.slicesByAddress(ip)) {
    const { namespace, labels } = slice.metadata;
    const service = view.service(namespace, labels?.["kubernetes.io/service-name"] ?? "");
    if (service === undefined) continue;
    for (const endpoint of endpointsOf([slice]))
      if (endpoint.ip === ip) names.push(`${endpoint.label}.${nameOf(service, options)}`);
  }
  if (names.length === 0) return { kind: "forward" };
  if (question.type !== "PTR") return noRecords;
  return records([...new Set(names)].map((name) => record(question, options, name)));
}

interface NamedEndpoint {
  /** The endpoint's hostname, or else its address with dashes. */
  label: string;
  ip: string;
}

function endpointsOf(slices: readonly EndpointSlice[]): NamedEndpoint[] {
  const found: NamedEndpoint[] = [];
  for (const slice of slices) {
    if (slice.addressType === "FQDN") continue;
    for (const { addresses: ips, conditions, hostname } of slice.endpoints ?? []) {
      if (conditions?.ready === false) continue;
      for (const ip of ips.map(canonicalAddress))
        found.push({ label: hostname ?? ip.replaceAll(/[.:]/g, "-"), ip });
    }
  }
  return found;
}

function isHeadless(service: Service): boolean {
  return service.spec?.clusterIP === "None";
}

export function clusterIPs(service: Service): string[] {
  const { clusterIP, clusterIPs: all } = service.spec ?? {};
  return (all ?? (clusterIP ? [clusterIP] : [])).map(canonicalAddress);
}

function nameOf(service: Service, { clusterDomain }: ZoneOptions): string {
  return `${service.metadata.name}.${service.metadata.namespace}.svc.${clusterDomain}`;
}

function records(answers: Answer[]): ZoneResult {
  return { kind: "records", answers };
}

/** Returns A or AAAA records for the addresses that match the query type. */
function addresses(question: Question, options: { ttlSeconds: number }, ips: readonly string[]): ZoneResult {
  const matchingIPs = ips.filter((ip) => question.type === (ip.includes(":") ? "AAAA" : "A"));
  return records(
    matchingIPs.map((ip) => ({
      type: ip.includes(":") ? "AAAA" : "A",
      name: question.name,
      ttl: options.ttlSeconds,
      data: ip,
    })),
  );
}

/** Returns a record with the question's name and type. */
function record(question: Question, { ttlSeconds }: { ttlSeconds: number }, data: string): Answer {
  return { type: question.type, name: question.name, ttl: ttlSeconds, data } as Answer;
}

function alias(question: Question, { ttlSeconds }: ZoneOptions, target: string): StringAnswer {
  return { type: "CNAME", name: question.name, ttl: ttlSeconds, data: target.replace(/\.$/, "") };
}

function addressOfReverseName(name: string): string | undefined {
  if (name.endsWith(".in-addr.arpa")) {
    const ip = name.slice(0, -".in-addr.arpa".length).split(".").toReversed().join(".");
    return isIP(ip) > 0 ? ip : undefined;
  }
  if (!name.endsWith(".ip6.arpa")) return undefined;
  const nibbles = name.slice(0, -".ip6.arpa".length).split(".").toReversed().join("");
  return /^[0-9a-f]{32}$/.test(nibbles) ? formatIp({ family: 6, value: BigInt(`0x${nibbles}`) }) : undefined;
}
