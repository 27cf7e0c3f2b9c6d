/** Defines the inputs and outputs of the Raft core. The wire and disk encodings are in `replica`. */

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

/** A membership change. One step takes effect directly, several enter a joint configuration, and none leaves it. */
export interface ConfChange {
  changes: { type: "addVoter" | "addLearner" | "remove"; nodeId: NodeId }[];
}

/** A configuration. It is stored and sent as JSON, so the field names are fixed. */
export interface ConfState {
  voters: NodeId[];
  /** Members that replicate without voting. They are in no other list. */
  learners: NodeId[];
  /** The voters before the change. The configuration is *joint* if there are any. */
  votersOutgoing: NodeId[];
  /** The outgoing voters that stay as learners. */
  learnersNext: NodeId[];
  /** True in every joint configuration. Nothing depends on it, but it is part of the stored and transmitted form. */
  autoLeave: boolean;
}

/** The state that is stored with the log. */
export interface HardState {
  term: number;
  vote: NodeId;
  commit: number;
}

/** The core never sees a snapshot's data. The application uses `token` to find the data to stream. */
export interface Snapshot {
  metadata: { index: number; term: number; confState: ConfState };
  token: string;
}

export type MessageType =
  | "append"
  | "appendResponse"
  | "vote"
  | "voteResponse"
  | "preVote"
  | "preVoteResponse"
  | "snapshot"
  | "heartbeat"
  | "heartbeatResponse"
  | "timeoutNow"
  | "readIndex"
  | "readIndexResponse"
  /** Stands for the type codes of the wire format that have no meaning. Validation drops such a message. */
  | "reserved";

/** All types share one record on the wire, and DESIGN.md lists the fields of each. Absent means 0, false or empty. */
export interface Message {
  type: MessageType;
  to: NodeId;
  from: NodeId;
  term?: number;
  logTerm?: number;
  index?: number;
  entries?: Entry[];
  commit?: number;
  snapshot?: Snapshot;
  reject?: boolean;
  rejectHint?: number;
  context?: string;
}

export type RaftRole = "follower" | "preCandidate" | "candidate" | "leader";

/** The read with this context can be served once the application has applied `index`. */
export interface ConfirmedRead {
  index: number;
  context: string;
}

/** Writes must become durable in the order of their `sequence`. */
export interface Write {
  sequence: number;
  /** Replaces the application's state and the whole log, before `entries` are added. */
  snapshot: Snapshot | undefined;
  /** Replace the stored entries from the first one's index on. */
  entries: Entry[];
  hardState: HardState;
}

/** What the application must do next. Each item is handed out only once. */
export interface Work {
  /** These do not depend on `write`, and should be sent before it. */
  messages: Message[];
  /** Call `Raft.onWritten` once it is durable. */
  write: Write | undefined;
  /** Call `Raft.onApplied` once these are applied. No further entries are handed out until then. */
  toApply: Entry[];
  reads: ConfirmedRead[];
}

/** Read access to the durable log. The application may discard applied entries at any time. */
export interface StoredLog {
  readonly firstIndex: number;
  readonly lastIndex: number;
  /** `index` is in [firstIndex - 1, lastIndex]. */
  term(index: number): number;
  /** Returns the entries in [low, high) whose data fits in `maxBytes`, but always the first. */
  entries(low: number, high: number, maxBytes: number): Entry[];
}

/** A proposal was not appended to the log, so it is safe to retry. */
export class ProposalDroppedError extends Error {
  override name = "ProposalDroppedError";
}

/** Sizes count the entries' data. No limit blocks a single entry, however large. */
export interface RaftLimits {
  /** The size of one append message, and of one batch to apply. */
  batchBytes: number;
  /** The size of the proposals that a leader has accepted but not applied. */
  backlogBytes: number;
  /** The number and the size of the unacknowledged appends to one follower. */
  windowAppends: number;
  windowBytes: number;
}

export interface RaftOptions {
  id: NodeId;
  electionTicks: number;
  heartbeatTicks: number;
  limits: RaftLimits;
  storedLog: StoredLog;
  /** The state found at startup. `confState` is the configuration as of `appliedIndex`. */
  recovered: { hardState: HardState; appliedIndex: number; confState: ConfState };
  /** Returns a recent snapshot of the applied state, or undefined if none is available now. */
  takeSnapshot(): Snapshot | undefined;
  /** Returns an integer in [0, bound) to randomize election timeouts. */
  randomInteger(bound: number): number;
  /** Receives debug lines about elections and similar events. */
  trace(line: string): void;
}

/** The leader's view of one member. */
export interface MemberProgress {
  /** The member's log is durable, and equal to the leader's, up to this index. */
  match: number;
  state: "searching" | "streaming" | "snapshot";
  /** Whether the member has responded within an election timeout. */
  isResponsive: boolean;
}

export interface RaftStatus {
  term: number;
  role: RaftRole;
  leader: NodeId;
  commitIndex: number;
  confState: ConfState;
  /** On the leader, all members including itself. Empty elsewhere. */
  progress: Map<NodeId, MemberProgress>;
}
