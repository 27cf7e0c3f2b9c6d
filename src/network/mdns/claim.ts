/**
 * Holds the state of one name on one link: probing, announcing, answering and conflict resolution, as in RFC 6762,
 * whose sections the comments cite. A name is never changed to resolve a conflict. The caller supplies the time.
 */
import type { Answer, Packet } from "dns-packet";
import type { Random } from "#lib/base/ports.ts";
import {
  addressOf,
  addressRecord,
  compareProbes,
  probeFor,
  responseFor,
  ttlOf,
  ttlSeconds,
} from "./records.ts";
import type { Publication } from "./records.ts";

const probes = { count: 3, gapMs: 250, deferMs: 1000 };
const announcements = 2;
/**
 * Section 6 requires one second between responses. A cache drops a replaced record after one second, but Avahi starts
 * that second again with each response, so the gap must be longer.
 */
const responseGapMs = 1200;
/** A name is probed again once its holder has not been heard for this long. */
const conflictRetryMs = 30_000;

export class Claim {
  readonly #name: string;
  readonly #random: Random;
  #publication: Publication;
  /** Undefined once probing has succeeded. */
  #probesSent: number | undefined = 0;
  #probeDueMs = Infinity;
  #responsesLeft = 0;
  #responseDueMs = Infinity;
  /** When this node or another last sent the current addresses. */
  #lastResponseMs = -Infinity;
  /** The addresses that clients may have cached. */
  readonly #announced = new Set<string>();
  /** The host outside the cluster that has the name. */
  holder: string | undefined;

  constructor(name: string, publication: Publication, nowMs: number, random: Random) {
    this.#name = name;
    this.#random = random;
    this.#publication = publication;
    this.probe(nowMs);
  }

  /** The time at which `poll` has something to send, or Infinity. */
  get dueMs(): number {
    return Math.min(this.#probeDueMs, this.#responseDueMs);
  }

  get isDeleted(): boolean {
    return this.#publication.addresses.length === 0;
  }

  /** The addresses with which the name may be answered now. */
  get addresses(): readonly string[] {
    return this.#probesSent === undefined ? this.#publication.addresses : [];
  }

  /** New addresses need no probing (8.4). An empty list deletes the name. */
  update(publication: Publication, nowMs: number): void {
    const before = this.#publication;
    this.#publication = publication;
    if (JSON.stringify(before) === JSON.stringify(publication)) return;
    if (before.addresses.length === 0) return this.probe(nowMs);
    if (this.isDeleted) [this.#probeDueMs, this.holder] = [Infinity, undefined];
    this.#announce(nowMs);
  }

  /** Stops answering until a new round of probes has succeeded (8.1). */
  probe(fromMs: number): void {
    this.#probesSent = 0;
    this.#probeDueMs = this.isDeleted ? Infinity : fromMs + this.#random.integer(probes.gapMs);
  }

  poll(nowMs: number): { probe?: Packet; responses: Packet[] } {
    if (this.#probesSent === probes.count && nowMs >= this.#probeDueMs) {
      [this.#probesSent, this.#probeDueMs, this.holder] = [undefined, Infinity, undefined];
      this.#announce(nowMs);
    }
    const responses = nowMs >= this.#responseDueMs ? this.#respond(nowMs) : [];
    if (nowMs < this.#probeDueMs) return { responses };
    this.#probesSent!++;
    this.#probeDueMs = nowMs + probes.gapMs;
    return { probe: probeFor(this.#name, this.#publication), responses };
  }

  /** All nodes hear a query. The one with the shortest random delay answers, and the others then stay silent (7.4). */
  onQuery(type: string, known: readonly Answer[], nowMs: number): void {
    const cached = known.filter((each) => ttlOf(each) >= ttlSeconds / 2).map(addressOf);
    const requested = this.addresses.filter(
      (each) => addressRecord(this.#name, each, 0, false).type === type,
    );
    // The client lists the answers that it already has (7.1).
    if (requested.length > 0 && requested.every((each) => cached.includes(each))) return;
    if (this.addresses.length > 0 && this.#responsesLeft === 0) this.#respondAt(this.#nextResponseMs(nowMs));
  }

  /** Handles the probe of a host outside the cluster. */
  onProbe(records: readonly Answer[], nowMs: number): void {
    if (this.isDeleted || records.every((each) => this.#isEcho(each))) return;
    if (this.#probesSent === undefined) this.#respondAt(Math.max(nowMs, this.#lastResponseMs + probes.gapMs));
    // The holder is restarting, and must get its name back.
    else if (this.holder !== undefined) this.probe(nowMs + conflictRetryMs);
    else if (compareProbes(probeFor(this.#name, this.#publication).authorities!, records) <= 0)
      this.probe(nowMs + probes.deferMs);
  }

  /** Handles a response from outside the cluster. It restarts probing (9), or ends it with a conflict (8.1). */
  onResponse(records: readonly Answer[], source: string, nowMs: number): void {
    if (this.isDeleted || records.every((each) => this.#isEcho(each))) return;
    if (this.#probesSent === undefined) return this.probe(nowMs);
    // A response from before the first probe may be stale.
    if (this.#probesSent === 0 && this.holder === undefined) return;
    // The holder may have one of the cluster's addresses: that of its own host.
    for (const each of records) this.#announced.delete(addressOf(each) ?? "");
    this.probe(nowMs + conflictRetryMs);
    if (this.holder === undefined) this.#announce(nowMs);
    this.holder ??= source;
  }

  /** Handles a response of another node. If it says all that this node would, it counts as this node's (7.4). */
  onPeerResponse(records: readonly Answer[], nowMs: number): void {
    const sent = records.flatMap((each) => (ttlOf(each) > 0 && addressOf(each)) || []);
    if (sent.length === 0 || sent.join() !== this.addresses.join()) return;
    for (const each of records) if (ttlOf(each) === 0) this.#announced.delete(addressOf(each) ?? "");
    if (this.#withdrawn().length === 0) this.#countResponse(nowMs);
  }

  /** A reflector or an access point repeats records without the signature. Other hosts use longer TTLs. */
  #isEcho(record: Answer): boolean {
    const address = addressOf(record) ?? "";
    const isOwn = this.#announced.has(address) || this.#publication.addresses.includes(address);
    return ttlOf(record) <= ttlSeconds && (isOwn || record.type === "NSEC");
  }

  #announce(nowMs: number): void {
    for (const each of this.addresses) this.#announced.add(each);
    this.#responsesLeft = announcements;
    this.#responseDueMs = nowMs;
  }

  #respondAt(dueMs: number): void {
    this.#responsesLeft ||= 1;
    this.#responseDueMs = Math.min(this.#responseDueMs, dueMs);
  }

  #nextResponseMs(nowMs: number): number {
    return Math.max(nowMs, this.#lastResponseMs + responseGapMs) + 20 + this.#random.integer(100);
  }

  /** A record with a TTL of zero removes an address from clients' caches (10.1). */
  #respond(nowMs: number): Packet[] {
    const withdrawn = this.#withdrawn();
    const goodbyes = withdrawn.map((each) => ({ answers: [addressRecord(this.#name, each, 0, false)] }));
    this.#countResponse(nowMs);
    if (this.#responsesLeft === 0) for (const each of withdrawn) this.#announced.delete(each);
    return this.addresses.length === 0 ? goodbyes : [...goodbyes, responseFor(this.#name, this.#publication)];
  }

  #withdrawn(): string[] {
    const { addresses, isPartial } = this.#publication;
    const isLost = this.holder !== undefined;
    return [...this.#announced].filter((each) => isLost || !(isPartial || addresses.includes(each)));
  }

  #countResponse(nowMs: number): void {
    this.#lastResponseMs = nowMs;
    this.#responsesLeft = Math.max(0, this.#responsesLeft - 1);
    this.#responseDueMs = this.#responsesLeft > 0 ? this.#nextResponseMs(nowMs) : Infinity;
  }
}
