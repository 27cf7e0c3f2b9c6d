/**
 * Tracks a datastore member's pending writes: sends each to the Raft leader, resolves it when it is applied, and
 * retries it if it was provably lost.
 *
 * A proposal is bound to one term, and only that term's leader accepts it. If an entry of a later term is applied
 * first, the proposal can never commit, so it is safe to propose it again. A failover therefore delays writes but does
 * not fail them.
 */

import { assert } from "#lib/base/assert.ts";
import { StatusError } from "#lib/base/errors.ts";
import type { Clock } from "#lib/base/ports.ts";
import { PendingMap } from "#lib/base/pending-map.ts";
import type { Entry, NodeId } from "#datastore/raft/types.ts";
import type { Applied } from "#datastore/store/store.ts";
import { ByteReader, ByteWriter, MalformedError } from "#datastore/store/bytes.ts";
import type { Command } from "#datastore/store/command.ts";
import { readCommand, writeCommand } from "#datastore/store/command.ts";
import { checkFormat, supportedFormats } from "#datastore/store/format.ts";
import { noLeaderError, overloadError, stoppedError, timeoutError } from "./errors.ts";

/** The payload of a log entry. */
export interface ProposalRecord {
  /** A random number chosen at each start of the proposer, which keeps the sequence numbers of different runs apart. */
  incarnation: number;
  sequence: number;
  command: Command;
}

const scratch = new ByteWriter(4096);
/**
 * The format of the record itself. A later release may append optional fields. Other changes need a new cluster format.
 */
const proposalFormat = 1;

export function encodeProposal(record: ProposalRecord): Uint8Array {
  const out = scratch.restart();
  out.integer(proposalFormat).integer(record.incarnation).integer(record.sequence);
  writeCommand(out, record.command);
  // Return an exact-size copy, because the entry stays in memory for a long time.
  return out.copy();
}

export function decodeProposal(data: Uint8Array): ProposalRecord {
  const reader = openProposal(data);
  return { incarnation: reader.integer(), sequence: reader.integer(), command: readCommand(reader) };
}

/** Decodes the proposal in an entry. Returns undefined if the entry has no command. */
export function proposalOf({ data }: Entry): ProposalRecord | undefined {
  return data.length > 0 ? decodeProposal(data) : undefined;
}

/** Returns the proposal with the timestamp that `correct` returns for its own. Copies it only if they differ. */
export function withCorrectedTime(data: Uint8Array, correct: (timeMs: number) => number): Uint8Array {
  const reader = openProposal(data);
  const [incarnation, sequence, type, timeMs] = [
    reader.integer(),
    reader.integer(),
    reader.byte(),
    reader.integer(),
  ];
  const correctedMs = correct(timeMs);
  if (correctedMs === timeMs) return data;
  const head = (ms: number): Uint8Array =>
    scratch
      .restart()
      .integer(proposalFormat)
      .integer(incarnation)
      .integer(sequence)
      .byte(type)
      .integer(ms)
      .copy();
  return new Uint8Array(Buffer.concat([head(correctedMs), data.subarray(head(timeMs).length)]));
}

/** Throws MalformedError if the proposal cannot be decoded. */
export function validateProposal(data: Uint8Array): void {
  try {
    decodeProposal(data);
  } catch (cause) {
    throw new MalformedError(`failed to decode proposal: ${String(cause)}`, { cause });
  }
}

function openProposal(data: Uint8Array): ByteReader {
  const reader = new ByteReader(data);
  checkFormat(reader.integer(), supportedFormats, "a Raft log entry");
  return reader;
}

/** Locates the leader and delivers proposals to it. */
export interface ProposalRoute {
  leadership(): { leader: NodeId; term: number; self: boolean };
  /** Returns false if Raft drops the proposal. */
  proposeHere(data: Uint8Array): boolean;
  /** Returns false if the frame cannot be sent now. */
  forward(leader: NodeId, term: number, floor: number, data: Uint8Array): boolean;
}

interface Pending {
  sequence: number;
  data: Uint8Array;
  /**
   * The term whose leader may have accepted the proposal, or 0 if no leader has it. Invariant: it changes to another
   * term only via 0, once the proposal is known to be lost. So a proposal commits at most once.
   */
  term: number;
  sentMs: number;
  deadlineMs: number;
  /** How many times the proposal was forwarded to the leader of `term`. */
  forwards: number;
  /** If set, the proposal is valid only while this replica is the leader of this term. */
  leaderTerm: number | undefined;
  resolve(applied: Applied): void;
  reject(error: Error): void;
}

const resendIntervalMs = 500;
const leaderlessTimeoutMs = 4000;
const maxPendingBytes = 64 << 20;
/** Forwarded proposals share a connection with heartbeats, so further ones wait for a later tick. */
const forwardWindowBytes = 4 << 20;
/** The same limit as etcd's, so that the data can always be migrated to etcd. */
const maxEntryBytes = 1.5 * (1 << 20);

export class Proposals {
  readonly incarnation: number;
  readonly #clock: Clock;
  readonly #route: ProposalRoute;
  readonly #maxPending: number;
  readonly #pending = new PendingMap<Pending>();
  /** The total size of the data in `#pending`, until `close`. */
  #pendingBytes = 0;
  /** The part of `#pendingBytes` whose `forwards` is not 0. */
  #forwardedBytes = 0;
  /** The last sequence number assigned. Numbers are never reused within an incarnation. */
  #sequence = 0;
  /** The highest term among the entries applied since the start. */
  #appliedTerm = 0;
  #leaderDeadlineMs: number;

  constructor(clock: Clock, route: ProposalRoute, incarnation: number, maxPending = 8192) {
    this.#clock = clock;
    this.#route = route;
    this.incarnation = incarnation;
    this.#maxPending = maxPending;
    this.#leaderDeadlineMs = clock.monotonicMs() + leaderlessTimeoutMs;
  }

  /**
   * Resolves when the command has been applied locally.
   *
   * Pass `leaderTerm` if the command is based on state that a later leader may change. The proposal is then rejected
   * with "no leader" unless this replica appends it as the leader of that term.
   */
  propose(command: Command, timeoutMs: number, leaderTerm?: number): Promise<Applied> {
    const now = this.#clock.monotonicMs();
    const { leader } = this.#route.leadership();
    if (leader === 0 && this.#isLeaderless(now)) return Promise.reject(noLeaderError());
    if (this.#pending.size >= this.#maxPending || this.#pendingBytes > maxPendingBytes) {
      return Promise.reject(overloadError());
    }
    const sequence = ++this.#sequence;
    const data = encodeProposal({ incarnation: this.incarnation, sequence, command });
    if (data.length > maxEntryBytes) {
      return Promise.reject(new StatusError("RequestEntityTooLarge", "etcdserver: request is too large"));
    }
    this.#pendingBytes += data.length;
    return new Promise((resolve, reject) => {
      const pending: Pending = {
        sequence,
        data,
        term: 0,
        sentMs: now,
        deadlineMs: now + timeoutMs,
        forwards: 0,
        leaderTerm,
        resolve,
        reject,
      };
      this.#pending.add(sequence, pending);
      this.#send(pending, now);
    });
  }

  /** Must be called for each applied entry, in order. */
  onApplied(term: number, record: ProposalRecord | undefined, outcome: Applied): void {
    if (term > this.#appliedTerm) {
      this.#appliedTerm = term;
      this.#resendLost(term);
    }
    if (record?.incarnation !== this.incarnation) return;
    const pending = this.#pending.get(record.sequence);
    if (pending === undefined) return;
    this.#remove(pending);
    pending.resolve(outcome);
  }

  /** Times out all proposals in flight. The installed snapshot may or may not include them, so a retry is unsafe. */
  onSnapshotInstalled(): void {
    for (const [, pending] of this.#pending.entries()) {
      if (pending.term === 0) continue;
      this.#remove(pending);
      pending.reject(timeoutError());
    }
  }

  /** Handles a rejection from the leader of `term`. */
  onRejected(term: number, sequence: number): void {
    const pending = this.#pending.get(sequence);
    // A late rejection from an earlier leader does not tell whether the current leader accepted the proposal.
    if (pending?.term !== term) return;
    // If the proposal was sent twice, the other copy may have been accepted. Only a later term can settle that.
    if (pending.forwards === 1) this.#markUnsent(pending);
  }

  /** Enforces deadlines and resends proposals. Must be called periodically, with the time that a commit takes. */
  tick(commitMs: number): void {
    const now = this.#clock.monotonicMs();
    if (this.#route.leadership().leader !== 0) this.#leaderDeadlineMs = now + leaderlessTimeoutMs + commitMs;
    // Large proposals may still be on their way over a slow link, which a repetition would congest.
    const resendMs = resendIntervalMs * (1 + (this.#forwardedBytes >> 20));
    for (const [, pending] of this.#pending.entries()) {
      if (now >= pending.deadlineMs || this.#isLeaderless(now)) {
        this.#remove(pending);
        pending.reject(pending.term === 0 ? noLeaderError() : timeoutError());
      } else if (pending.term === 0 || (pending.forwards > 0 && now - pending.sentMs >= resendMs)) {
        this.#send(pending, now);
      }
    }
  }

  /** Sends the proposals that were waiting for a leader. */
  onLeaderChange(): void {
    const now = this.#clock.monotonicMs();
    for (const [, pending] of this.#pending.entries()) if (pending.term === 0) this.#send(pending, now);
  }

  close(): void {
    for (const pending of this.#pending.takeAll())
      pending.reject(pending.term === 0 ? stoppedError() : timeoutError());
  }

  #send(pending: Pending, now: number): void {
    const { leader, term, self } = this.#route.leadership();
    // A proposal that was sent in one term must not be sent in another until it is known to be lost.
    if (leader === 0 || (pending.term !== 0 && pending.term !== term)) return;
    if (pending.leaderTerm !== undefined && !(self && term === pending.leaderTerm)) {
      // Rejecting is safe: the check above has excluded proposals that another term's leader may have.
      this.#remove(pending);
      pending.reject(noLeaderError());
      return;
    }
    pending.sentMs = now;
    if (self) {
      if (pending.term === 0 && this.#route.proposeHere(pending.data)) pending.term = term;
      return;
    }
    if (pending.forwards === 0 && this.#forwardedBytes >= forwardWindowBytes) return;
    const floor = this.#pending.first ?? pending.sequence;
    if (this.#route.forward(leader, term, floor, pending.data)) {
      pending.term = term;
      if (pending.forwards++ === 0) this.#forwardedBytes += pending.data.length;
    }
  }

  /** Whether there has been no leader for longer than elections take. Further waiting would only pile up requests. */
  #isLeaderless(now: number): boolean {
    return now > this.#leaderDeadlineMs;
  }

  #resendLost(term: number): void {
    const now = this.#clock.monotonicMs();
    for (const [, pending] of this.#pending.entries()) {
      if (pending.term === 0 || pending.term >= term) continue;
      this.#markUnsent(pending);
      this.#send(pending, now);
    }
  }

  #markUnsent(pending: Pending): void {
    if (pending.forwards > 0) this.#forwardedBytes -= pending.data.length;
    pending.term = 0;
    pending.forwards = 0;
  }

  #remove(pending: Pending): void {
    const removed = this.#pending.take(pending.sequence);
    assert(removed === pending, "a proposal must be settled only once");
    this.#pendingBytes -= pending.data.length;
    if (pending.forwards > 0) this.#forwardedBytes -= pending.data.length;
  }
}

/** Remembers the forwarded proposals that the leader has accepted in its term, so that a resent proposal is ignored. */
export class ProposalDeduplicator {
  #term = 0;
  /**
   * The accepted sequence numbers by proposer incarnation. `floor` never decreases. The proposer has nothing pending
   * below it, so a lower sequence number is a delayed duplicate.
   */
  readonly #accepted = new Map<number, { floor: number; sequences: Set<number> }>();

  /** Records a proposal. Returns false if it is a duplicate. */
  take(term: number, floor: number, data: Uint8Array): boolean {
    if (term !== this.#term) {
      this.#term = term;
      this.#accepted.clear();
    }
    const reader = openProposal(data);
    const incarnation = reader.integer();
    const sequence = reader.integer();
    let accepted = this.#accepted.get(incarnation);
    if (accepted === undefined) this.#accepted.set(incarnation, (accepted = { floor, sequences: new Set() }));
    accepted.floor = Math.max(accepted.floor, floor);
    for (const old of accepted.sequences) {
      if (old >= accepted.floor) break;
      accepted.sequences.delete(old);
    }
    if (sequence < accepted.floor || accepted.sequences.has(sequence)) return false;
    accepted.sequences.add(sequence);
    return true;
  }

  /** Undoes `take` for a proposal that Raft dropped. Returns its sequence number. */
  forget(data: Uint8Array): number {
    const reader = openProposal(data);
    const incarnation = reader.integer();
    const sequence = reader.integer();
    this.#accepted.get(incarnation)?.sequences.delete(sequence);
    return sequence;
  }
}
