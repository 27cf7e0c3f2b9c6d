/**
 * Collects the ingress controller's output (the plan) while it is being computed: the routing table for the nodes'
 * nginx proxies, statuses and warnings. Ingresses and Gateway API routes both add to it.
 *
 * A site holds the HTTP routes (candidates) of one port and hostname. A stream is a TLS route that is proxied at the
 * TCP level. A protection is a route's access control. A port has `shownAs`, the port that clients see, only if it is
 * the NodePort of one Gateway's own Service.
 */
import { routeSubjectOf } from "#kube/contracts/host-claims.ts";
import type { KubeObject } from "#kube/kinds/object.ts";
import { httpPort, httpsPort, ingressKey } from "../names.ts";
import { Budgets, fairShare } from "./budgets.ts";
import { CertificateLoads } from "./certificate-loads.ts";
import { parseHeaderLimits } from "./header-limits.ts";
import type { Candidate, Endpoint, Frame, Port, ServerName, Stream, Table } from "./model.ts";
import { HostnameOwners } from "./owners.ts";
import type { Seniority } from "./owners.ts";
import { anyHostname, coveringHostnames } from "./patterns.ts";
import { siteKey } from "./sites.ts";
import type { Entry, HostProtection, Site } from "./sites.ts";
import type { Report } from "./status.ts";
import type { Backend } from "./targets.ts";
import { namespaceOf, oldestFirst, Problem } from "./view.ts";
import type { KeyPair, View } from "./view.ts";

export interface Warning {
  object: KubeObject;
  problem: Problem;
}

export interface DesiredCertificate {
  owner: KubeObject;
  /** The Secret is in the owner's namespace. */
  secretName: string;
  hostnames: string[];
}

interface DesiredStream {
  /** `owner` is the Ingress or Gateway that claims the hostname. `object` is the Ingress or route. */
  owner: KubeObject;
  object: KubeObject;
  port: number;
  stream: Stream;
  isFallback: boolean;
  distance: number;
}

/** The aliases of one hostname within one namespace. Each alias maps to the Ingresses that declare it. */
interface Aliases {
  object: KubeObject;
  hostname: string;
  aliases: Map<string, Set<KubeObject>>;
}

/** nginx rejects a configuration with more listening sockets than a worker may have. */
export const portsMax = 100;
const streamsMax = 1000;
/** This many endpoints count as an additional stream, because they are listed in the configuration. */
const endpointsPerStream = 50;
/** This many certificates that nginx loads for a stream also count as an additional stream. */
const certificatesPerStream = 20;
const causesMax = 5;

export class Draft {
  readonly view: View;
  readonly owners: HostnameOwners;
  readonly budgets = new Budgets();
  readonly certificateLoads = new CertificateLoads((file) => this.#entries.get(`file ${file}`) as string);
  readonly errors = new Set<string>();
  readonly reports: Report[] = [];
  readonly warnings: Warning[] = [];
  readonly desiredCertificates: DesiredCertificate[] = [];
  /** The objects that are not served in whole or in part, with the causes. */
  readonly closed = new Map<KubeObject, Set<string>>();
  readonly sites = new Map<string, Site>();
  readonly streams: DesiredStream[] = [];
  readonly hostProtections = new Map<string, HostProtection[]>();
  readonly aliases = new Map<string, Aliases>();
  /** The ports that Gateways may open. */
  grantedPorts: ReadonlySet<number> = new Set();
  readonly #entries = new Map<string, unknown>();
  readonly #ports = new Map<number, Port>();

  constructor(view: View, seniority: Seniority) {
    this.view = view;
    this.owners = new HostnameOwners(seniority);
    this.open(httpPort, false);
    this.open(httpsPort, true);
  }

  get ports(): ReadonlyMap<number, Port> {
    return this.#ports;
  }

  open(port: number, isTls: boolean, shownAs?: number): Port {
    return this.#ports.getOrInsertComputed(port, () => ({
      port,
      ...(shownAs !== undefined && { shownAs }),
      isTls,
      takesH2c: false,
      streams: [],
      httpsHostnames: [],
    }));
  }

  warn(object: KubeObject, problem: Problem): void {
    this.warnings.push({ object, problem });
  }

  reportClosed(
    object: KubeObject,
    { reason, message }: Problem,
    outcome = "requests are answered with 503",
  ): void {
    const causes = this.closed.getOrInsertComputed(object, () => new Set());
    if (causes.has(message) || causes.size >= causesMax) return;
    causes.add(message);
    this.warn(object, new Problem(reason, `${message}: ${outcome}`));
  }

  /** Adds a route that belongs to no object, and that the proxy answers itself. */
  addCandidate(port: number, hostname: string, candidate: Candidate): void {
    this.addEntry(port, hostname, { candidate });
  }

  /** Does nothing but warn if another namespace has reserved the hostname. */
  addEntry(port: number, hostname: string, entry: Entry): void {
    const { source } = entry;
    const reservation = source && this.owners.reservationConflict(source.owner, hostname);
    if (reservation && this.#ports.get(port)?.shownAs === undefined)
      return this.reportClosed(source.object, reservation, "the hostname is ignored");
    this.sites
      .getOrInsertComputed(siteKey(port, hostname), () => ({ port, hostname, entries: [] }))
      .entries.push(entry);
  }

  protectHost(hostname: string, protection: HostProtection): void {
    this.hostProtections.getOrInsert(hostname, []).push(protection);
  }

  addAliases(object: KubeObject, hostname: string, names: readonly string[]): void {
    const { aliases } = this.aliases.getOrInsert(`${namespaceOf(object)} ${hostname}`, {
      object,
      hostname,
      aliases: new Map(),
    });
    for (const name of names) if (name !== hostname) aliases.getOrInsert(name, new Set()).add(object);
  }

  /**
   * Returns true if the object may configure TLS for the hostname, and otherwise adds a warning. A Gateway may always
   * do so on its dedicated ports.
   */
  checkTlsOwnership(object: KubeObject, hostname: string, port = httpsPort): boolean {
    if (this.#ports.get(port)?.shownAs !== undefined) return true;
    const conflict = this.owners.tlsConflict(object, hostname);
    if (conflict) this.warn(object, conflict);
    return conflict === undefined;
  }

  /**
   * `owner` is an Ingress or a Gateway. If several streams have the same hostname, the oldest owner wins, and then the
   * smallest `distance`. A fallback is used only if there is no other stream.
   */
  addStream(
    owner: KubeObject,
    port: number,
    stream: Stream,
    { isFallback = false, distance = 0, object = owner } = {},
  ): void {
    this.streams.push({ owner, object, port, stream, isFallback, distance });
  }

  /** The first certificate for a hostname wins. Returns the key of the Secret that is served. */
  addServerName(port: number, hostname: string, name: ServerName, { chain, key }: KeyPair): string {
    const stored = this.put(`sni ${port} ${hostname}`, () => name);
    if (stored === name) this.put(`certificate ${name.certificate}`, () => ({ chain, key }));
    this.open(port, true).httpsHostnames.push(hostname);
    return stored.certificate;
  }

  /** Gives the hostname the certificate that it would have without these wildcards, or else the placeholder. */
  excludeFromWildcards(hostname: string, wildcards: readonly string[]): void {
    const keyOf = (name: string): string => `sni ${httpsPort} ${name}`;
    const names = coveringHostnames(hostname).filter((each) => this.#entries.has(keyOf(each)));
    const name = names.find((each) => !wildcards.includes(each));
    if (name !== names[0])
      this.put(keyOf(hostname), () => (name ? this.#entries.get(keyOf(name)) : { certificate: "" }));
  }

  /** Adds a file to the table, and returns the file's name. */
  addFile(text: string): string {
    const name = this.view.digest(text);
    this.put(`file ${name}`, () => text);
    return name;
  }

  put<T>(key: string, create: () => T): T {
    return this.#entries.getOrInsertComputed(key, create) as T;
  }

  endpointsOf({ key }: Backend): Endpoint[] {
    return this.#entries.get(key) as Endpoint[];
  }

  keyPair(secretKey: string): KeyPair | Problem {
    const secret = this.view.get("Secret", secretKey);
    const pair = secret === undefined ? "does not exist" : this.view.keyPairOf(secret);
    return typeof pair === "string"
      ? new Problem("InvalidCertificateRef", `Secret ${secretKey} ${pair}`)
      : pair;
  }

  /** Serializes the routing table. The argument is the result of `enforceProtections`. */
  table({ sites, profiles }: { sites: Map<string, Candidate[]>; profiles: Frame["profiles"] }): Table {
    const headerLimits = parseHeaderLimits(this.view.get("ConfigMap", ingressKey)?.data ?? {}).limits;
    const frame: Frame = {
      ports: [...this.#ports.values()].sort((a, b) => a.port - b.port),
      profiles,
      headerLimits,
    };
    const table = new Map([["frame", JSON.stringify(frame)]]);
    for (const [key, value] of this.#entries) table.set(key, serialize(value));
    for (const [key, candidates] of sites) table.set(key, serializeSite(candidates));
    return table;
  }

  /** Selects the streams to serve and adds them to their ports. Call this once. */
  finalizeStreams(): void {
    const allowed = this.streams.filter(({ owner, port, stream }) =>
      this.checkTlsOwnership(owner, stream.hostname, port),
    );
    const groups = Map.groupBy(allowed, ({ port, stream }) => `${port} ${stream.hostname}`);
    const demands = [...groups].map(([key, competing]) => {
      const best = competing.sort(
        (a, b) =>
          Number(a.isFallback) - Number(b.isFallback) ||
          oldestFirst(a.owner, b.owner) ||
          a.distance - b.distance ||
          this.owners.compare(routeSubjectOf(a.stream.hostname), a.object, b.object),
      )[0]!;
      const cost =
        1 +
        Math.floor(best.stream.endpoints.length / endpointsPerStream) +
        Math.floor(this.certificateLoads.ofStream(best.stream) / certificatesPerStream);
      return { ...best, key, namespace: namespaceOf(best.object), cost };
    });
    const granted = fairShare(demands, streamsMax);
    const streamOwners = new Map<string, KubeObject>();
    for (const { key, owner, object, port, stream } of demands) {
      if (granted.has(key)) {
        streamOwners.set(key, owner);
        this.open(port, true).streams.push({ ...stream, id: this.view.digest(stream.hostname) });
        continue;
      }
      const message = `TLS passthrough is limited to ${streamsMax} hostnames`;
      this.reportClosed(object, new Problem("BudgetExceeded", message), "some hostnames are not served");
      this.errors.add(`${message}: some hostnames of the namespaces with the most hostnames are not served`);
    }
    for (const [number, port] of this.#ports)
      this.#ports.set(number, this.#withStreamExceptions(port, streamOwners));
  }

  /**
   * Lists the exceptions to wildcard streams: hostnames that have a certificate on this port or belong to another
   * namespace. Other hostnames are not listed, because each new hostname would then cause a reload.
   */
  #withStreamExceptions(port: Port, streamOwners: ReadonlyMap<string, KubeObject>): Port {
    if (port.streams.length === 0) return { ...port, httpsHostnames: [] };
    const secured = new Set(port.httpsHostnames);
    const isException = (hostname: string): boolean => {
      const [exact, ...wider] = coveringHostnames(hostname).map((each) =>
        streamOwners.get(`${port.port} ${each}`),
      );
      const wildcardOwner = exact ? undefined : wider.find(Boolean);
      return (
        wildcardOwner !== undefined &&
        (secured.has(hostname) || !!this.owners.tlsConflict(wildcardOwner, hostname))
      );
    };
    const claimed = port.shownAs === undefined ? this.owners.hostnames : [];
    const httpsHostnames = [...new Set([...secured, ...claimed])].filter(isException);
    // On a port without HTTPS, connections that match no stream are closed before the handshake.
    const isOpen =
      port.port === httpsPort || secured.size > 0 || streamOwners.has(`${port.port} ${anyHostname}`);
    const catchAll = { hostname: anyHostname, endpoints: [], id: this.view.digest(anyHostname) };
    return { ...port, httpsHostnames, streams: isOpen ? port.streams : [...port.streams, catchAll] };
  }
}

/**
 * Caches the JSON of each site, keyed by its first candidate. Unchanged routes reuse their candidates from the previous
 * plan, and an Ingress uses the same candidates on both ports.
 */
const siteJsonCache = new WeakMap<Candidate, { candidates: Candidate[]; text: string }>();

function serializeSite(candidates: Candidate[]): string {
  const cached = siteJsonCache.get(candidates[0]!);
  const isSame =
    cached?.candidates.length === candidates.length &&
    cached.candidates.every((each, index) => each === candidates[index]);
  if (isSame) return cached.text;
  const text = serialize(candidates);
  siteJsonCache.set(candidates[0]!, { candidates, text });
  return text;
}

/** Replaces lone surrogates. Lua's JSON parser would reject the whole entry, including other users' routes in it. */
function serialize(value: unknown): string {
  const text = JSON.stringify(value);
  if (!text.includes("\\ud")) return text;
  return JSON.stringify(value, (_, each: unknown) => (typeof each === "string" ? each.toWellFormed() : each));
}
