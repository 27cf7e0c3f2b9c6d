/**
 * Answers mDNS queries for the cluster's names on one link. Every node answers with the same records, so a failover
 * needs no election and no probing. The nodes sign their packets, and never treat each other's as conflicts. The caller
 * owns the sockets.
 */
import type { Packet, Question } from "dns-packet";
import type { Clock, Random, Timer } from "#lib/base/ports.ts";
import { mdnsPort } from "#network/firewall/allow-rules.ts";
import { Claim } from "./claim.ts";
import { isInAny } from "./link-names.ts";
import {
  addressRecord,
  recordsByName,
  ttlOf,
  mergePackets,
  sign,
  signatureOf,
  ttlSeconds,
} from "./records.ts";
import type { Publication, Signature } from "./records.ts";

export interface Endpoint {
  address: string;
  port: number;
}

export interface ResponderOptions {
  cluster: string;
  /** The link's subnets. */
  subnets: readonly string[];
  clock: Clock;
  random: Random;
  /** Without `to`, the packet goes to the multicast groups. */
  send(packet: Packet, to?: Endpoint): void;
  onConflictsChange(): void;
}

const linkLocalSubnets = ["169.254.0.0/16", "fe80::/10"];
const opcodeAndRcodeMask = 0x780f;
const authoritative = 0x400;
/** How long a node with an outdated table stays silent, before its probes show whether that is still so. */
const outdatedMs = 30_000;
const correctionGapMs = 200;
/** Names that are due within one tick share their packets. */
const tickMs = 20;

export class Responder {
  readonly #options: ResponderOptions;
  readonly #claims = new Map<string, Claim>();
  readonly #signature: Signature;
  /** Set while another node has a newer table, which may lack some of this node's names. */
  #outdated: { revision: number; untilMs: number } | undefined;
  #lastCorrectionMs = -Infinity;
  #conflicts = "[]";
  #timer: Timer | undefined;

  constructor(options: ResponderOptions) {
    this.#options = options;
    const sender = Buffer.from(options.random.bytes(6)).toString("hex");
    this.#signature = { cluster: options.cluster, revision: 0, sender };
  }

  get conflicts(): { name: string; holder: string }[] {
    return [...this.#claims].flatMap(([name, { holder }]) => (holder === undefined ? [] : { name, holder }));
  }

  /** Replaces all names. Those that are missing are withdrawn before this call returns. */
  publish(names: ReadonlyMap<string, Publication>, revision: number): void {
    const { clock, random } = this.#options;
    const nowMs = clock.monotonicMs();
    this.#signature.revision = revision;
    if (this.#outdated !== undefined && revision >= this.#outdated.revision) this.#outdated = undefined;
    for (const [name, claim] of this.#claims)
      claim.update(names.get(name) ?? { addresses: [], isPartial: false }, nowMs);
    for (const [name, publication] of names)
      if (!this.#claims.has(name)) this.#claims.set(name, new Claim(name, publication, nowMs, random));
    this.#poll();
  }

  /** Call this if probes may have been lost. */
  probeAgain(): void {
    for (const claim of this.#claims.values()) claim.probe(this.#options.clock.monotonicMs());
    this.#schedule();
  }

  /** The packet is untrusted. It must have been sent to the multicast group, on this link. */
  receive(packet: Packet, from: Endpoint): void {
    if (((packet.flags ?? 0) & opcodeAndRcodeMask) !== 0) return;
    const signature = signatureOf(packet);
    if (from.port === mdnsPort && signature?.cluster === this.#signature.cluster) {
      if (signature.sender !== this.#signature.sender) this.#onPeerPacket(packet, signature);
    } else if (packet.type === "response") this.#onResponse(packet, from);
    else if (isInAny([...this.#options.subnets, ...linkLocalSubnets], from.address.split("%")[0]!)) {
      if (from.port === mdnsPort) this.#onQuery(packet);
      else this.#onLegacyQuery(packet, from);
    }
    this.#schedule();
  }

  /** The names stay in clients' caches, because other nodes or the next process still serve them. */
  close(): void {
    this.#timer?.cancel();
    this.#claims.clear();
  }

  #onPeerPacket(packet: Packet, { revision }: Signature): void {
    const nowMs = this.#options.clock.monotonicMs();
    if (revision > this.#signature.revision) this.#outdated = { revision, untilMs: nowMs + outdatedMs };
    if (revision < this.#signature.revision && nowMs - this.#lastCorrectionMs >= correctionGapMs) {
      this.#lastCorrectionMs = nowMs;
      this.#multicast("response", [{}]);
    }
    for (const [name, records] of recordsByName(packet.answers))
      this.#claims.get(name)?.onPeerResponse(records, nowMs);
  }

  #onResponse({ answers = [], authorities = [], additionals = [] }: Packet, from: Endpoint): void {
    if (from.port !== mdnsPort) return;
    // A record with a TTL of zero is being withdrawn.
    const claimed = [...answers, ...authorities, ...additionals].filter((each) => ttlOf(each) > 0);
    for (const [name, records] of recordsByName(claimed))
      this.#claims.get(name)?.onResponse(records, from.address, this.#options.clock.monotonicMs());
  }

  #onQuery({ questions = [], answers, authorities }: Packet): void {
    const nowMs = this.#options.clock.monotonicMs();
    const known = recordsByName(answers);
    const proposed = recordsByName(authorities);
    for (const [name, records] of proposed) this.#claims.get(name)?.onProbe(records, nowMs);
    for (const question of questions) {
      const name = question.name.toLowerCase();
      if (!proposed.has(name)) this.#claims.get(name)?.onQuery(question.type, known.get(name) ?? [], nowMs);
    }
  }

  /** Answers a plain DNS client, such as dig, by unicast (RFC 6762, section 6.7). */
  #onLegacyQuery({ id = 0, questions = [] }: Packet, from: Endpoint): void {
    const [{ name, type } = { name: "", type: "A" }] = questions;
    const addresses = this.#claims.get(name.toLowerCase())?.addresses ?? [];
    if (addresses.length === 0 || from.port === 0 || this.#outdated !== undefined) return;
    const answers = addresses
      .map((each) => addressRecord(name, each, ttlSeconds, false))
      .filter((each) => [each.type, "ANY"].includes(type));
    const question = { name, type } as Question;
    this.#options.send({ type: "response", id, flags: authoritative, questions: [question], answers }, from);
  }

  #poll(): void {
    const nowMs = this.#options.clock.monotonicMs();
    if (this.#outdated !== undefined && nowMs >= this.#outdated.untilMs) {
      this.#outdated = undefined;
      this.probeAgain();
    }
    if (this.#outdated === undefined) {
      const due = [...this.#claims.values()].map((claim) => claim.poll(nowMs));
      const [probes, responses] = [
        due.flatMap(({ probe }) => probe ?? []),
        due.flatMap((each) => each.responses),
      ];
      this.#multicast("query", probes);
      this.#multicast("response", responses);
    }
    for (const [name, claim] of this.#claims)
      if (claim.isDeleted && claim.dueMs === Infinity) this.#claims.delete(name);
    const conflicts = JSON.stringify(this.conflicts);
    if (conflicts !== this.#conflicts) this.#options.onConflictsChange();
    this.#conflicts = conflicts;
    this.#schedule();
  }

  #schedule(): void {
    const { clock } = this.#options;
    const dueMs = this.#outdated?.untilMs ?? Math.min(...this.#claims.values().map((claim) => claim.dueMs));
    this.#timer?.cancel();
    if (dueMs === Infinity) return;
    const delayMs = Math.ceil(Math.ceil(dueMs / tickMs) * tickMs - clock.monotonicMs());
    this.#timer = clock.setTimer(Math.max(0, delayMs), () => this.#poll());
  }

  #multicast(type: "query" | "response", parts: readonly Packet[]): void {
    const flags = type === "response" ? authoritative : 0;
    for (const packet of mergePackets(parts))
      this.#options.send(sign({ ...packet, type, flags }, this.#signature));
  }
}
