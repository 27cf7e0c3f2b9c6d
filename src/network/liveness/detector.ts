/**
 * Detects which other hosts are unreachable. In each round, a node pings its next few neighbours on a ring, and one
 * more host in rotation. A missed reply starts a burst of pings. During the burst, the node requests indirect probes
 * from other nodes (as in SWIM), and then warns all nodes. A warning only makes its recipient run its own burst.
 *
 * Failures are counted in pings sent, never in elapsed time, so a stalled process reports no false failures. Hosts are
 * identified by address, and the caller owns the sockets.
 */
import { hash } from "node:crypto";
import type { Reachability } from "#kube/contracts/host-reachability.ts";
import type { Clock, Random, Timer } from "#lib/base/ports.ts";

/** A message between detectors about the host at the address `about`. */
export interface LivenessMessage {
  /**
   * `ask` requests an indirect probe, and `heard` is the response if it succeeds. `warn` announces a suspicion and has
   * no response.
   */
  type: "ask" | "heard" | "warn";
  about: string;
  /** The requester's secret. The response repeats it, so that a pod cannot forge one. */
  token: string;
}

export interface FailureDetectorOptions {
  self: string;
  clock: Clock;
  random: Random;
  ping(address: string): void;
  /** Returns the addresses that have replied to a ping since the last call. */
  readReplies(): Iterable<string>;
  send(address: string, message: LivenessMessage): void;
  onReachChange(address: string, reach: Reachability): void;
}

interface Host {
  readonly address: string;
  /** "direct" if the host responds to this node, "indirect" if only to other nodes, and "silent" if to none. */
  reach?: Reachability;
  /** The number of further checks for which a successful indirect probe stays valid. */
  indirectChecksLeft: number;
}

interface Suspicion {
  pings: number;
  /** True if this node's own round raised the suspicion, so the other nodes still need a warning. */
  shouldWarn: boolean;
  /** The nodes that requested an indirect probe of this host, as a map from address to token. */
  requesters: Map<string, string>;
}

export const roundMs = 500;
/** With 30 % loss in both directions, one round in 100,000 loses a whole burst. */
const burst = { pings: 16, gapMs: 35, indirectProbeAt: [2, 6, 10], warnAt: 4 };
const neighbours = 3;
const indirectProbers = 3;
const indirectProbeValidChecks = 6;
/** These limits bound a node's work, regardless of the cluster's size and of the messages it receives. */
const limits = { rechecksPerRound: 16, suspicions: 64, requesters: 16, warnings: 3, roundsPerWarning: 4 };

export class FailureDetector {
  readonly #options: FailureDetectorOptions;
  readonly #token: string;
  #hosts = new Map<string, Host>();
  /** The directly reachable hosts in ring order. This cache is reset to undefined after a change. */
  #reachable: Host[] | undefined;
  /** All other hosts, in the order of their next check. */
  readonly #unreachable = new Set<Host>();
  /** The hosts that were pinged in this round and have not replied yet. */
  readonly #awaitingReply = new Set<Host>();
  readonly #suspicions = new Map<Host, Suspicion>();
  #rounds = 0;
  #warningsLeft = limits.warnings;
  #roundTimer: Timer | undefined;
  #burstTimer: Timer | undefined;

  constructor(options: FailureDetectorOptions) {
    this.#options = options;
    this.#token = Buffer.from(options.random.bytes(8)).toString("hex");
  }

  /** Replaces the set of monitored hosts. No timer runs while the set is empty. */
  setHosts(addresses: readonly string[]): void {
    const before = this.#hosts;
    this.#hosts = new Map();
    for (const address of ringAfter(this.#options.self, addresses)) {
      const host = before.get(address) ?? { address, indirectChecksLeft: 0 };
      this.#hosts.set(address, host);
      if (!before.delete(address)) this.#unreachable.add(host);
    }
    for (const removed of before.values())
      for (const collection of [this.#unreachable, this.#awaitingReply, this.#suspicions])
        collection.delete(removed);
    this.#reachable = undefined;
    if (addresses.length === 0) this.stop();
    else if (this.#roundTimer === undefined) this.#runRound();
  }

  receive(from: string, { type, about, token }: LivenessMessage): void {
    if (!this.#hosts.has(from)) return;
    if (type === "ask" && about === this.#options.self)
      return this.#options.send(from, { type: "heard", about, token });
    const host = this.#hosts.get(about);
    if (host === undefined) return;
    if (type === "heard") {
      if (token === this.#token) this.#onProbeResponse(from, host);
      return;
    }
    // Queued replies predate this message, so they must not count for the new probe.
    this.#processReplies();
    if (host.reach !== "direct" || this.#suspicions.size >= limits.suspicions) return;
    const { requesters } = this.#suspect(host);
    if (type === "ask" && requesters.size < limits.requesters) requesters.set(from, token);
  }

  stop(): void {
    this.#roundTimer?.cancel();
    this.#burstTimer?.cancel();
    this.#roundTimer = this.#burstTimer = undefined;
  }

  /** Replies are read at the start of the next round, so an idle node wakes only once per round. */
  #runRound(): void {
    this.#roundTimer = this.#options.clock.setTimer(roundMs, () => this.#runRound());
    this.#processReplies();
    for (const host of this.#awaitingReply) this.#suspect(host).shouldWarn = true;
    this.#awaitingReply.clear();
    if (++this.#rounds % limits.roundsPerWarning === 0 && this.#warningsLeft < limits.warnings)
      this.#warningsLeft++;

    const ring = this.#ring();
    const watched = ring.slice(0, neighbours);
    // The rotation eventually finds a partition from a host whose own neighbours can still reach it.
    if (ring.length > neighbours)
      watched.push(ring[neighbours + (this.#rounds % (ring.length - neighbours))]!);
    for (const host of watched) {
      this.#awaitingReply.add(host);
      this.#options.ping(host.address);
    }
    for (let left = Math.min(this.#unreachable.size, limits.rechecksPerRound); left > 0; left--)
      this.#recheck(this.#unreachable.values().next().value!);
  }

  #recheck(host: Host): void {
    this.#unreachable.delete(host);
    this.#unreachable.add(host);
    this.#options.ping(host.address);
    // A host that has never replied may be behind a firewall that drops pings, so its state stays unknown.
    if (host.reach === undefined) return;
    this.#requestIndirectProbes(host);
    if (host.indirectChecksLeft > 0) host.indirectChecksLeft--;
    else this.#setReach(host, "silent");
  }

  #suspect(host: Host): Suspicion {
    let suspicion = this.#suspicions.get(host);
    if (suspicion === undefined) {
      this.#suspicions.set(host, (suspicion = { pings: 1, shouldWarn: false, requesters: new Map() }));
      host.indirectChecksLeft = 0;
      this.#options.ping(host.address);
      this.#scheduleBurst();
    }
    return suspicion;
  }

  #scheduleBurst(): void {
    this.#burstTimer ??= this.#options.clock.setTimer(burst.gapMs, () => {
      this.#burstTimer = undefined;
      this.#processReplies();
      for (const [host, suspicion] of this.#suspicions) this.#continueBurst(host, suspicion);
      if (this.#suspicions.size > 0) this.#scheduleBurst();
    });
  }

  #continueBurst(host: Host, suspicion: Suspicion): void {
    if (suspicion.pings >= burst.pings)
      return this.#setReach(host, host.indirectChecksLeft > 0 ? "indirect" : "silent");
    if (burst.indirectProbeAt.includes(suspicion.pings)) this.#requestIndirectProbes(host);
    if (suspicion.shouldWarn && suspicion.pings >= burst.warnAt && host.indirectChecksLeft === 0) {
      suspicion.shouldWarn = false;
      this.#broadcastWarning(host);
    }
    suspicion.pings++;
    this.#options.ping(host.address);
  }

  #requestIndirectProbes({ address: about }: Host): void {
    const ring = this.#ring();
    const first = this.#options.random.integer(ring.length || 1);
    // Include the suspect itself, whose process can respond even if pings are blocked.
    const probers = new Set([about]);
    for (let step = 0; step < ring.length && probers.size <= indirectProbers; step++)
      probers.add(ring[(first + step) % ring.length]!.address);
    for (const address of probers) this.#options.send(address, { type: "ask", about, token: this.#token });
  }

  #broadcastWarning({ address: about }: Host): void {
    if (this.#warningsLeft === 0) return;
    this.#warningsLeft--;
    for (const { address } of this.#ring())
      if (address !== about) this.#options.send(address, { type: "warn", about, token: this.#token });
  }

  #onProbeResponse(from: string, host: Host): void {
    if (from === host.address) return this.#markReachable(host);
    host.indirectChecksLeft = indirectProbeValidChecks;
    if (host.reach === "silent") this.#setReach(host, "indirect");
  }

  #processReplies(): void {
    for (const address of this.#options.readReplies()) {
      const host = this.#hosts.get(address);
      if (host !== undefined) this.#markReachable(host);
    }
  }

  #markReachable(host: Host): void {
    for (const [requester, token] of this.#suspicions.get(host)?.requesters ?? [])
      this.#options.send(requester, { type: "heard", about: host.address, token });
    this.#setReach(host, "direct");
  }

  #setReach(host: Host, reach: Reachability): void {
    this.#awaitingReply.delete(host);
    this.#suspicions.delete(host);
    if (host.reach === reach) return;
    host.reach = reach;
    this.#reachable = undefined;
    if (reach === "direct") this.#unreachable.delete(host);
    else this.#unreachable.add(host);
    this.#options.onReachChange(host.address, reach);
  }

  #ring(): Host[] {
    return (this.#reachable ??= [...this.#hosts.values()].filter(({ reach }) => reach === "direct"));
  }
}

/**
 * Returns the other hosts in ring order, starting after `self`. Every node computes the same ring. It is ordered by
 * hash, because hosts that joined consecutively tend to share a rack, and would fail together with the nodes that
 * monitor them.
 */
function ringAfter(self: string, others: readonly string[]): string[] {
  const start = ringPosition(self);
  return others
    .map((address) => ({ address, distance: (ringPosition(address) - start) >>> 0 }))
    .sort((a, b) => a.distance - b.distance)
    .map(({ address }) => address);
}

function ringPosition(address: string): number {
  return Number.parseInt(hash("sha256", address).slice(0, 8), 16);
}
