/**
 * The API through which an application drives one member (modelled on etcd-io/raft's RawNode):
 *
 *     loop: tick() periodically; step(message) for each incoming message; propose(), readIndex() for clients
 *           if hasReady(): call ready(), process the result, and (synchronous mode only) advance()
 *
 * With `asyncStorageWrites`, the loop never blocks. Storage work appears in `ready().messages` (see types.ts). The
 * application performs it in order, and steps or sends its `responses` once it is durable. Calling `ready()` accepts
 * the Ready, so the application must process every Ready that it gets.
 */

import { assert } from "#lib/base/assert.ts";
import { entriesBytes } from "./entry-size.ts";
import { applyConfChange, validateConfChange } from "./membership.ts";
import { Raft } from "./raft.ts";
import { localAppendThread, localApplyThread, ProposalDroppedError } from "./types.ts";
import type {
  ConfChange,
  ConfState,
  Entry,
  HardState,
  Message,
  MessageType,
  NodeId,
  RaftConfig,
  RaftStatus,
  Ready,
  Snapshot,
  SoftState,
} from "./types.ts";

export class RawNode {
  /** The state machine, exposed for tests and for the simulator's invariant checks. */
  readonly raft: Raft;
  #previousSoftState: SoftState;
  #previousHardState: HardState;
  /** In synchronous mode, the messages that `advance` will step. Undefined if no Ready is outstanding. */
  #onAdvance: Message[] | undefined;

  constructor(config: RaftConfig) {
    this.raft = new Raft(config);
    this.#previousSoftState = this.raft.softState;
    this.#previousHardState = this.raft.hardState;
  }

  /** Advances the clock. `extraElectionTicks` extends the election timeout, for slow disks and links. */
  tick(extraElectionTicks = 0): void {
    this.raft.extraElectionTicks = extraElectionTicks;
    this.raft.tick();
  }

  /**
   * Processes a message from a peer or from the local storage tasks. Rejected proposals, local message types from
   * peers, and responses from non-members are traced and dropped instead of throwing.
   */
  step(message: Message): void {
    const { type, from } = message;
    const isFromStorage = from === localAppendThread || from === localApplyThread;
    if (localTypes.has(type) && !isFromStorage) {
      this.raft.trace(`ignored ${type}: peers must not send local message types`);
      return;
    }
    if (responseTypes.has(type) && !isFromStorage && !this.raft.tracker.progress.has(from)) {
      this.raft.trace(`ignored ${type} from ${from.toString(16)}: not a member`);
      return;
    }
    try {
      this.raft.step(message);
    } catch (error) {
      if (!(error instanceof ProposalDroppedError)) throw error;
      this.raft.trace(`dropped proposal from ${from.toString(16)}: ${error.message}`);
    }
  }

  /**
   * Proposes an entry, which a follower forwards to its leader. Throws ProposalDroppedError. An accepted proposal can
   * still be lost.
   */
  propose(data: Uint8Array): void {
    this.#propose({ index: 0, term: 0, type: "normal", data });
  }

  /**
   * Like `propose`, for a membership change. On the leader, it also throws with the reason if the change is invalid or
   * not allowed now. If such a change is forwarded, the leader appends an empty entry instead.
   */
  proposeConfChange(confChange: ConfChange): void {
    const reason = this.raft.role === "leader" ? validateConfChange(this.raft, confChange) : undefined;
    if (reason !== undefined) throw new ProposalDroppedError(`conf change rejected: ${reason}`);
    this.#propose({ index: 0, term: 0, type: "confChange", data: new Uint8Array(0), confChange });
  }

  /**
   * Requests an index at which a read is linearizable. The result is a ReadState with this context. The request can be
   * lost, so the caller must retry, with a *new* context each time.
   */
  readIndex(context: string): void {
    this.raft.step({ type: "readIndex", to: this.raft.id, from: this.raft.id, context });
  }

  /**
   * Requests a leadership transfer to a voter. The transfer is aborted if the target does not catch up within an
   * election timeout.
   */
  transferLeadership(to: NodeId): void {
    this.raft.step({ type: "transferLeader", to: this.raft.id, from: to });
  }

  campaign(): void {
    this.raft.step({ type: "hup", to: this.raft.id, from: this.raft.id });
  }

  /**
   * Lets a follower that knows its leader is dead vote immediately, without waiting for the leader's lease to expire.
   */
  forgetLeader(): void {
    this.raft.step({ type: "forgetLeader", to: this.raft.id, from: this.raft.id });
  }

  /** Must be called for every applied "confChange" entry, before later entries are applied. */
  applyConfChange(confChange: ConfChange): ConfState {
    return applyConfChange(this.raft, confChange);
  }

  /** Reports that the last message to member `id` was not delivered. */
  reportUnreachable(id: NodeId): void {
    this.raft.step({ type: "unreachable", to: this.raft.id, from: id });
  }

  /** Reports whether the snapshot for member `id` was delivered. Replication to that member is paused until then. */
  reportSnapshot(id: NodeId, ok: boolean): void {
    this.raft.step({ type: "snapshotStatus", to: this.raft.id, from: id, reject: !ok });
  }

  status(): RaftStatus {
    const { raft } = this;
    const progress = raft.role === "leader" ? raft.tracker.progress : new Map<NodeId, never>();
    return {
      id: raft.id,
      hardState: raft.hardState,
      softState: raft.softState,
      applied: raft.log.applied,
      confState: raft.tracker.confState(),
      progress: new Map([...progress].map(([id, member]) => [id, member.status()])),
      leadTransferee: raft.transferTarget,
    };
  }

  hasReady(): boolean {
    const { raft } = this;
    return (
      raft.messages.length > 0 ||
      raft.messagesAfterAppend.length > 0 ||
      raft.readStates.length > 0 ||
      raft.log.unstable.hasNextEntries() ||
      raft.log.unstable.nextSnapshot() !== undefined ||
      raft.log.hasNextCommittedEntries(this.#appliesUnstable) ||
      !sameSoftState(raft.softState, this.#previousSoftState) ||
      !sameHardState(raft.hardState, this.#previousHardState)
    );
  }

  /** Returns all pending work and marks it as in progress. */
  ready(): Ready {
    const ready = this.#collect();
    this.#accept(ready);
    return ready;
  }

  /** In synchronous mode, reports that the last Ready has been persisted, sent and applied. */
  advance(): void {
    assert(this.#onAdvance !== undefined, "advance must follow a Ready in synchronous mode");
    const messages = this.#onAdvance;
    this.#onAdvance = undefined;
    for (const message of messages) this.raft.step(message);
  }

  #propose(entry: Entry): void {
    this.raft.step({ type: "propose", to: this.raft.id, from: this.raft.id, entries: [entry] });
  }

  /**
   * In synchronous mode, the application persists a Ready before it applies it, so unstable entries can be included. In
   * asynchronous mode, entries must already be durable, because the applied state must not get ahead of the local log.
   */
  get #appliesUnstable(): boolean {
    return !this.raft.config.asyncStorageWrites;
  }

  #collect(): Ready {
    const { raft } = this;
    const { softState, hardState, log } = raft;
    const entries = log.unstable.nextEntries();
    const previous = this.#previousHardState;
    const ready: Ready = {
      softState: sameSoftState(softState, this.#previousSoftState) ? undefined : softState,
      hardState: sameHardState(hardState, previous) ? undefined : hardState,
      readStates: raft.readStates,
      entries,
      snapshot: log.unstable.nextSnapshot(),
      committedEntries: log.nextCommittedEntries(this.#appliesUnstable),
      messages: [...raft.messages],
      mustSync: entries.length > 0 || hardState.vote !== previous.vote || hardState.term !== previous.term,
    };
    if (raft.config.asyncStorageWrites) {
      if (needsStorageAppend(raft, ready)) ready.messages.push(storageAppend(raft, ready));
      if (ready.committedEntries.length > 0) ready.messages.push(storageApply(raft, ready.committedEntries));
    } else {
      ready.messages.push(...raft.messagesAfterAppend.filter((message) => message.to !== raft.id));
    }
    return ready;
  }

  #accept(ready: Ready): void {
    const { raft } = this;
    if (ready.softState !== undefined) this.#previousSoftState = ready.softState;
    if (ready.hardState !== undefined) this.#previousHardState = ready.hardState;
    if (!raft.config.asyncStorageWrites) {
      assert(this.#onAdvance === undefined, "advance must be called before the next Ready");
      this.#onAdvance = raft.messagesAfterAppend.filter((message) => message.to === raft.id);
      if (needsStorageResponse(raft, ready)) this.#onAdvance.push(storageAppendResponse(raft, ready));
      if (ready.committedEntries.length > 0) {
        this.#onAdvance.push(storageApplyResponse(raft, ready.committedEntries));
      }
    }
    raft.messages = [];
    raft.messagesAfterAppend = [];
    raft.readStates = [];
    raft.log.unstable.acceptInProgress();
    const last = ready.committedEntries.at(-1);
    if (last !== undefined) {
      raft.log.acceptApplying(last.index, entriesBytes(ready.committedEntries), this.#appliesUnstable);
    }
  }
}

/** Message types that only the member itself, its ticks or its storage may generate. */
const localTypes: ReadonlySet<MessageType> = new Set([
  "hup",
  "beat",
  "unreachable",
  "snapshotStatus",
  "checkQuorum",
  "storageAppend",
  "storageAppendResponse",
  "storageApply",
  "storageApplyResponse",
  "forgetLeader",
]);

const responseTypes: ReadonlySet<MessageType> = new Set([
  "appendResponse",
  "voteResponse",
  "preVoteResponse",
  "heartbeatResponse",
]);

function needsStorageAppend(raft: Raft, ready: Ready): boolean {
  return (
    ready.entries.length > 0 ||
    ready.hardState !== undefined ||
    ready.snapshot !== undefined ||
    raft.messagesAfterAppend.length > 0
  );
}

/** The latest response also covers entries of earlier writes, in case a term change invalidates their responses. */
function needsStorageResponse(raft: Raft, ready: Ready): boolean {
  return raft.log.hasNextOrInProgressEntries() || ready.snapshot !== undefined;
}

function storageAppend(raft: Raft, ready: Ready): Message {
  const responses = [...raft.messagesAfterAppend];
  // This response comes last, so that acknowledgements are sent before the unstable log advances.
  if (needsStorageResponse(raft, ready)) responses.push(storageAppendResponse(raft, ready));
  return {
    type: "storageAppend",
    to: localAppendThread,
    from: raft.id,
    entries: ready.entries,
    ...ready.hardState,
    ...optionalSnapshot(ready.snapshot),
    responses,
  };
}

/**
 * Builds the response that marks the whole unstable log as durable, by its last index and term. The message's term
 * prevents an ABA problem: entries of term 1 are being written, a leader of term 2 overwrites them, and a leader of
 * term 3 restores the originals. The response to the first write must not count for the third. Responses from older
 * terms are therefore ignored, and a newer response covers their entries.
 */
function storageAppendResponse(raft: Raft, ready: Ready): Message {
  const hasUnstableEntries = raft.log.hasNextOrInProgressEntries();
  return {
    type: "storageAppendResponse",
    to: raft.id,
    from: localAppendThread,
    term: raft.term,
    ...(hasUnstableEntries ? { index: raft.log.lastIndex(), logTerm: raft.log.lastTerm() } : {}),
    ...optionalSnapshot(ready.snapshot),
  };
}

function storageApply(raft: Raft, entries: Entry[]): Message {
  return {
    type: "storageApply",
    to: localApplyThread,
    from: raft.id,
    entries,
    responses: [storageApplyResponse(raft, entries)],
  };
}

function storageApplyResponse(raft: Raft, entries: Entry[]): Message {
  return { type: "storageApplyResponse", to: raft.id, from: localApplyThread, entries };
}

function optionalSnapshot(snapshot: Snapshot | undefined): { snapshot?: Snapshot } {
  return snapshot === undefined ? {} : { snapshot };
}

function sameSoftState(a: SoftState, b: SoftState): boolean {
  return a.leader === b.leader && a.role === b.role;
}

function sameHardState(a: HardState, b: HardState): boolean {
  return a.term === b.term && a.vote === b.vote && a.commit === b.commit;
}
