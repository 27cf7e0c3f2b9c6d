/** The table and the words to users while they are being written: where Ingresses and routes meet. */
import type { KubeObject } from "#kinds/object.ts";
import { httpPort, httpsPort } from "../names.ts";
import type { Candidate, Endpoint, Filter, Frame, Port, Profile, ServerName } from "./model.ts";
import type { Stream, Table, Target, Transport } from "./model.ts";
import { Owners } from "./owners.ts";
import { anyHostname, widenings } from "./patterns.ts";
import type { Report } from "./status.ts";
import { oldestFirst, Problem } from "./view.ts";
import type { KeyPair, View } from "./view.ts";

export interface Warning {
  object: KubeObject;
  problem: Problem;
}

export interface CertificateWish {
  owner: KubeObject;
  /** In the owner's namespace. */
  secretName: string;
  hostnames: string[];
}

export interface Backend {
  key: string;
  transport: Transport;
}

interface Ranked {
  candidate: Candidate;
  /** How many widenings lie between its site's hostname and its route's own. The nearer goes first, whatever its path. */
  distance: number;
}

/** Always there, so that the first route of a common sort takes no new configuration. */
const commonTransports: Transport[] = [false, true].flatMap((isHttp2) => [{ isHttp2 }, { isHttp2, tls: {} }]);

/** nginx refuses a configuration with more sockets than a worker may have, and each profile slows all that follow. */
export const portsMax = 100;
const streamsMax = 1000;
const profilesMax = 1000;

export class Draft {
  readonly view: View;
  readonly owners = new Owners();
  readonly troubles = new Set<string>();
  readonly reports: Report[] = [];
  readonly warnings: Warning[] = [];
  readonly wishes: CertificateWish[] = [];
  readonly #entries = new Map<string, unknown>();
  readonly #sites = new Map<string, Ranked[]>();
  readonly #ports = new Map<number, Port>();
  readonly #streams: {
    owner: KubeObject;
    port: number;
    stream: Stream;
    isFallback: boolean;
    distance: number;
  }[] = [];
  readonly #profiles = new Map<string, Profile>();

  constructor(view: View) {
    this.view = view;
    this.open(httpPort, false);
    this.open(httpsPort, true);
    for (const transport of commonTransports) this.#profile({ transport });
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

  /** Of candidates that are equally specific, the one that was added first wins. */
  addCandidate(port: number, hostname: string, candidate: Candidate, distance = 0): void {
    this.#sites.getOrInsert(`site ${port} ${hostname}`, []).push({ candidate, distance });
  }

  /** Whether it may decide about the hostname's TLS, as a Gateway does on its own ports. If not, it is told. */
  mayDecide(object: KubeObject, hostname: string, port = httpsPort): boolean {
    if (this.#ports.get(port)?.shownAs !== undefined) return true;
    const objection = this.owners.objectionTo(object, hostname);
    if (objection) this.warn(object, objection);
    return objection === undefined;
  }

  /** `owner` is an Ingress or a Gateway. Of several for a hostname, the oldest's nearest stays, and a fallback only alone. */
  addStream(
    owner: KubeObject,
    port: number,
    stream: Stream,
    { isFallback = false, distance = 0 } = {},
  ): void {
    this.#streams.push({ owner, port, stream, isFallback, distance });
  }

  /** The first for a hostname stays. Returns the Secret that is served for it. */
  addServerName(port: number, hostname: string, name: ServerName, { chain, key }: KeyPair): string {
    const stored = this.put(`sni ${port} ${hostname}`, () => name);
    if (stored === name) this.put(`certificate ${name.certificate}`, () => ({ chain, key }));
    this.open(port, true).httpsHostnames.push(hostname);
    return stored.certificate;
  }

  /** Returns its name. */
  addFile(text: string): string {
    const name = this.view.digest(text);
    this.put(`file ${name}`, () => text);
    return name;
  }

  put<T>(key: string, make: () => T): T {
    return this.#entries.getOrInsertComputed(key, make) as T;
  }

  hasEndpoints({ key }: Backend): boolean {
    return (this.#entries.get(key) as Endpoint[]).length > 0;
  }

  keyPair(secretKey: string): KeyPair | Problem {
    const secret = this.view.get("Secret", secretKey);
    const pair = secret === undefined ? "does not exist" : this.view.keyPairOf(secret);
    return typeof pair === "string"
      ? new Problem("InvalidCertificateRef", `Secret ${secretKey} ${pair}`)
      : pair;
  }

  /** A target with the profile that its backend and filters need. */
  target(
    weight: number,
    backend: Backend,
    filters: Filter[],
    {
      retryCodes = [],
      headerBytesMax,
    }: { retryCodes?: number[] | undefined; headerBytesMax?: number | undefined },
  ): Target {
    const profile: Profile = { transport: backend.transport, ...(headerBytesMax && { headerBytesMax }) };
    if (retryCodes.length > 0) profile.retryCodes = retryCodes.toSorted((a, b) => a - b);
    for (const filter of filters) {
      if (filter.type === "mirror") (profile.mirrors ??= []).push(filter.transport);
      if (filter.type === "externalAuth") profile.externalAuth = filter.transport;
      if (filter.type === "basicAuth") profile.basicAuth = true;
      if (filter.type === "bodyLimit") profile.bodyBytesMax = filter.bytes;
    }
    const isPlain = filters.length + retryCodes.length === 0 && !headerBytesMax && !backend.transport.isHttp2;
    if (isPlain && backend.transport.tls === undefined) return { weight, backend: backend.key };
    const name = this.#profile(profile);
    return name ? { weight, backend: backend.key, filters, profile: name } : answering(weight, 503);
  }

  /** Once, when all has been added. */
  table(): Table {
    const passed = this.#settleStreams();
    const frame: Frame = {
      ports: [...this.#ports.values()]
        .map((port) => this.#settled(port, passed))
        .sort((a, b) => a.port - b.port),
      profiles: Object.fromEntries([...this.#profiles].sort(([a], [b]) => (a < b ? -1 : 1))),
    };
    const table = new Map([["frame", JSON.stringify(frame)]]);
    for (const [key, value] of this.#entries) table.set(key, textOf(value));
    for (const [key, ranked] of this.#sites)
      table.set(key, siteText(ranked.sort(byPrecedence).map(({ candidate }) => candidate)));
    return table;
  }

  /** Returns their owners, by port and hostname. */
  #settleStreams(): Map<string, KubeObject> {
    const served = new Map<string, KubeObject>();
    this.#streams.sort(
      (a, b) =>
        Number(a.isFallback) - Number(b.isFallback) ||
        oldestFirst(a.owner, b.owner) ||
        a.distance - b.distance,
    );
    for (const { owner, port, stream } of this.#streams) {
      const key = `${port} ${stream.hostname}`;
      if (!this.mayDecide(owner, stream.hostname, port) || served.has(key)) continue;
      if (served.size < streamsMax) {
        served.set(key, owner);
        this.open(port, true).streams.push({ ...stream, id: this.view.digest(stream.hostname) });
      } else this.troubles.add(`TLS is passed on for ${streamsMax} hostnames, and for no newer ones`);
    }
    return served;
  }

  /**
   * A stream's wildcard takes no hostname that has a certificate here, and none of another namespace. Only such are named, or each
   * new hostname would change the configuration.
   */
  #settled(port: Port, passed: ReadonlyMap<string, KubeObject>): Port {
    if (port.streams.length === 0) return { ...port, httpsHostnames: [] };
    const secured = new Set(port.httpsHostnames);
    const isKept = (hostname: string): boolean => {
      const [exact, ...wider] = widenings(hostname).map((each) => passed.get(`${port.port} ${each}`));
      const taker = exact ? undefined : wider.find(Boolean);
      return taker !== undefined && (secured.has(hostname) || !!this.owners.objectionTo(taker, hostname));
    };
    const claimed = port.shownAs === undefined ? this.owners.hostnames : [];
    const httpsHostnames = [...new Set([...secured, ...claimed])].filter(isKept);
    // Where nobody serves HTTPS, a name that no stream has gets no handshake.
    const isOpen = port.port === httpsPort || secured.size > 0 || passed.has(`${port.port} ${anyHostname}`);
    const rest = { hostname: anyHostname, endpoints: [], id: this.view.digest(anyHostname) };
    return { ...port, httpsHostnames, streams: isOpen ? port.streams : [...port.streams, rest] };
  }

  #profile(profile: Profile): string | undefined {
    const text = JSON.stringify(profile);
    // The scripts know it by this name.
    const name = text === '{"transport":{"isHttp2":false}}' ? "http" : this.view.digest(text);
    if (this.#profiles.size < profilesMax) this.#profiles.set(name, profile);
    if (this.#profiles.has(name)) return name;
    this.troubles.add(
      `routes differ in over ${profilesMax} ways in backends' TLS, mirrors, retries and body sizes: some answer 503`,
    );
    return undefined;
  }
}

export function answering(weight: number, status: number, before: Filter[] = []): Target {
  return { weight, filters: [...before, { type: "answer", status }] };
}

/** By a site's first candidate. Those of routes that have not changed are the last plan's, and both ports have an Ingress's. */
const siteTexts = new WeakMap<Candidate, { candidates: Candidate[]; text: string }>();

function siteText(candidates: Candidate[]): string {
  const known = siteTexts.get(candidates[0]!);
  const isSame =
    known?.candidates.length === candidates.length &&
    known.candidates.every((each, index) => each === candidates[index]);
  if (isSame) return known.text;
  const text = textOf(candidates);
  siteTexts.set(candidates[0]!, { candidates, text });
  return text;
}

/** Lua's parser refuses half a surrogate pair, and with it the entry that others' routes stand in. */
function textOf(value: unknown): string {
  const text = JSON.stringify(value);
  if (!text.includes("\\ud")) return text;
  return JSON.stringify(value, (_, each: unknown) => (typeof each === "string" ? each.toWellFormed() : each));
}

/** The Gateway API's order, which an Ingress's fits into. An expression counts by its length, as in ingress-nginx. */
function byPrecedence(first: Ranked, second: Ranked): number {
  const [a, b] = [first.candidate, second.candidate];
  return (
    Number(a.isFallback === true) - Number(b.isFallback === true) ||
    first.distance - second.distance ||
    Number(b.path.type === "exact") - Number(a.path.type === "exact") ||
    lengthOf(b) - lengthOf(a) ||
    Number(b.method !== undefined) - Number(a.method !== undefined) ||
    (b.headers?.length ?? 0) - (a.headers?.length ?? 0) ||
    (b.query?.length ?? 0) - (a.query?.length ?? 0)
  );
}

function lengthOf({ path: { type, value } }: Candidate): number {
  return type === "regex" ? value.replace(/^(\(\?i\))?\^\(\?:(.*)\)\$?$/s, "$2").length : value.length;
}
