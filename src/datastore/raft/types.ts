/**
 * Defines the inputs and outputs of the Raft core, modelled on etcd-io/raft. The wire and disk encodings are in
 * `replica`.
 */

/** A member's id: a positive safe integer, random, never reused. Shown as 16 hex digits. 0 means none. */
export type NodeId = number;

export interface Entry {
  index: number;
  term: number;
  type: "normal" | "confChange";
  /** Opaque application data. It is empty in the entry that a new leader appends. */
  data: Uint8Array;
  /** Set only if `type` is "confChange". */
  confChange?: ConfChange;
}

export type ConfChangeType = "addVoter" | "addLearner" | "remove" | "update";

/**
 * A membership change. A single step with transition "auto" is a simple change. Several steps, or any other transition,
 * enter a joint configuration. A change without steps leaves the joint configuration.
 */
export interface ConfChange {
  transition: "auto" | "implicit" | "explicit";
  changes: { type: ConfChangeType; nodeId: NodeId }[];
  /** Opaque application data, such as the member's name and address. */
  context: Uint8Array;
}

export interface ConfState {
  voters: NodeId[];
  learners: NodeId[];
  votersOutgoing: NodeId[];
  learnersNext: NodeId[];
  autoLeave: boolean;
}

/** The state that must survive a restart, in addition to entries and snapshots. */
export interface HardState {
  term: number;
  vote: NodeId;
  commit: number;
}

export interface SnapshotMetadata {
  index: number;
  term: number;
  confState: ConfState;
}

/** The core never sees a snapshot's data. The application uses `token` to find the data to stream. */
export interface Snapshot {
  metadata: SnapshotMetadata;
  token: string;
}

export type MessageType =
  | "hup"
  | "beat"
  | "propose"
  | "append"
  | "appendResponse"
  | "vote"
  | "voteResponse"
  | "preVote"
  | "preVoteResponse"
  | "snapshot"
  | "heartbeat"
  | "heartbeatResponse"
  | "unreachable"
  | "snapshotStatus"
  | "checkQuorum"
  | "transferLeader"
  | "timeoutNow"
  | "readIndex"
  | "readIndexResponse"
  | "storageAppend"
  | "storageAppendResponse"
  | "storageApply"
  | "storageApplyResponse"
  | "forgetLeader";

/** As in etcd, all message types share one shape. An absent field means 0, false or empty. */
export interface Message {
  type: MessageType;
  to: NodeId;
  from: NodeId;
  term?: number;
  logTerm?: number;
  index?: number;
  entries?: Entry[];
  commit?: number;
  vote?: NodeId;
  snapshot?: Snapshot;
  reject?: boolean;
  rejectHint?: number;
  /**
   * A unique request ID in readIndex, the read round in heartbeats, or "transfer" in the votes of a leadership
   * transfer.
   */
  context?: string;
  /** In storageAppend and storageApply, the messages to step or send once the work is durable. */
  responses?: Message[];
}

/** Pseudo-addresses of the two local storage tasks. */
export const localAppendThread: NodeId = -1;
export const localApplyThread: NodeId = -2;

export type RaftRole = "follower" | "preCandidate" | "candidate" | "leader";

export interface SoftState {
  leader: NodeId;
  role: RaftRole;
}

/** The read with this context can be served once the application has applied `index`. */
export interface ReadState {
  index: number;
  context: string;
}

/**
 * The output of the core. With asynchronous storage writes, the only mode that `replica` uses, all disk work is in
 * `messages`. A storageAppend message to `localAppendThread` contains the data to write and flush, and its `responses`
 * must be delivered only once that data is durable. A storageApply message to `localApplyThread` contains committed
 * entries to apply. Messages to peers can be sent immediately.
 */
export interface Ready {
  softState: SoftState | undefined;
  hardState: HardState | undefined;
  readStates: ReadState[];
  /** Synchronous mode only: entries to persist before `messages` are sent. */
  entries: Entry[];
  /** Synchronous mode only: the snapshot to persist. */
  snapshot: Snapshot | undefined;
  /** Synchronous mode only: entries to apply. */
  committedEntries: Entry[];
  messages: Message[];
  mustSync: boolean;
}

/**
 * The core's read access to the durable log. It is synchronous, because it is served from memory or the log's cache.
 */
export interface RaftStorage {
  /** Returns the durable state. The core reads it at startup, and to learn whether its vote has been flushed. */
  initialState(): { hardState: HardState; confState: ConfState };
  /**
   * Returns the entries in [low, high) that fit in `maxBytes`, but always the first. Throws CompactedError or
   * UnavailableError.
   */
  entries(low: number, high: number, maxBytes: number): Entry[];
  /** Must also work for firstIndex() - 1. Throws CompactedError or UnavailableError. */
  term(index: number): number;
  lastIndex(): number;
  /** Returns the index of the first entry that is not compacted (the snapshot index + 1 after compaction). */
  firstIndex(): number;
  /**
   * Returns the latest snapshot that can be sent, or throws SnapshotTemporarilyUnavailableError. A snapshot is not sent
   * to a member that is missing from its configuration, so storage must eventually provide a newer one.
   */
  snapshot(): Snapshot;
}

export class CompactedError extends Error {
  override name = "CompactedError";
}

export class UnavailableError extends Error {
  override name = "UnavailableError";
}

export class SnapshotTemporarilyUnavailableError extends Error {
  override name = "SnapshotTemporarilyUnavailableError";
}

/**
 * A proposal was rejected, for example without a leader, during a leadership transfer, or with too much uncommitted
 * data.
 */
export class ProposalDroppedError extends Error {
  override name = "ProposalDroppedError";
}

export interface RaftConfig {
  id: NodeId;
  electionTicks: number;
  heartbeatTicks: number;
  storage: RaftStorage;
  /** Last applied index, so that entries are not applied twice after a restart. */
  applied: number;
  asyncStorageWrites: boolean;
  maxSizePerMessageBytes: number;
  maxCommittedSizePerReadyBytes: number;
  maxUncommittedBytes: number;
  maxInflightMessages: number;
  maxInflightBytes: number;
  checkQuorum: boolean;
  preVote: boolean;
  /** "safe" confirms reads with a quorum, batched by heartbeat rounds. "lease" exists only for the golden tests. */
  readOnlyOption: "safe" | "lease";
  disableProposalForwarding: boolean;
  disableConfChangeValidation: boolean;
  stepDownOnRemoval: boolean;
  /** Returns an integer in [0, bound) to randomize election timeouts. It is injected to keep this module pure. */
  randomInteger(bound: number): number;
  /** Receives debug lines about elections and similar events. It can be a no-op. */
  trace(line: string): void;
}

export type ProgressState = "probe" | "replicate" | "snapshot";

export interface ProgressStatus {
  match: number;
  next: number;
  state: ProgressState;
  pendingSnapshot: number;
  recentActive: boolean;
  paused: boolean;
  inflight: number;
  isLearner: boolean;
}

export interface RaftStatus {
  id: NodeId;
  hardState: HardState;
  softState: SoftState;
  applied: number;
  confState: ConfState;
  /** Empty unless this member is the leader. */
  progress: Map<NodeId, ProgressStatus>;
  leadTransferee: NodeId;
}
