/**
 * The public API of a replica (a node's member of the Raft datastore): its options, its handle and its status. The
 * handle is used from the main thread. Raft, the log, the store and the peer connections run in a worker thread.
 */

import type { Backend } from "#lib/backend/backend.ts";
import type { Logger } from "#lib/base/ports.ts";
import type { FormatRange } from "#datastore/store/format.ts";

/** A datastore member, as replicated in the store. The ID identifies the member; its addresses may change. */
export interface MemberRecord {
  /** 16 hex digits, random, never reused. */
  id: string;
  name: string;
  /** host:port of the peer listener. */
  address: string;
  /** host:port of the API server, empty for a witness. */
  apiAddress: string;
  failureDomain: string;
  /** A witness is a tie-breaker node that runs only the datastore. It votes but is never preferred as leader. */
  witness: boolean;
}

/**
 * A member's role, which the leader assigns automatically. A voter counts towards the quorum, a standby is a Raft
 * learner, and a spare has no copy of the data.
 */
export type ReplicaRole = "voter" | "standby" | "spare";

/** The kind of a role decision. It is also used as the reason of an Event. */
export type DecisionReason =
  | "VoterReplaced"
  | "StandbyPromoted"
  | "SpareBecameStandby"
  | "StandbyReplaced"
  | "VoterDemoted"
  | "StandbyDemoted"
  | "VotersSpread"
  | "StandbysSpread"
  | "HandedOver"
  | "VotersSet"
  | "Restored"
  | "Recovered";

/** A role change, as shown by `trivet status`. */
export interface RoleDecision {
  /** Milliseconds since the epoch, by the leader's clock. */
  timeMs: number;
  term: number;
  reason?: DecisionReason;
  /** The names of the affected members. Promoted members come first. */
  subjects?: string[];
  /** One sentence: what was changed and why. */
  text: string;
}

/** The leader's assessment of a member. It is absent without a leader. */
export interface MemberAssessment {
  /** The member stores what the leader sends. Only such voters count towards `failuresToQuorumLoss`. */
  replicating?: boolean | undefined;
  /** The cluster would still commit writes without this member. */
  mayFail?: boolean | undefined;
  /** Why a voter or standby does not replicate. */
  problem?: string | undefined;
  /** The names of replicating voters that this voter cannot connect to. */
  unreachable?: string[] | undefined;
  /** How far its clock is ahead of the leader's, if the difference matters. */
  clockOffsetSeconds?: number | undefined;
  /** Set if its state differs from the leader's. An outvoted member replaces its copy. Without a majority, nobody does. */
  stateMismatch?: "outvoted" | "undecided" | undefined;
}

export interface ReplicaMemberStatus extends MemberRecord, MemberAssessment {
  role: ReplicaRole;
  online: boolean;
  isLeader: boolean;
  /** How many entries the member is behind the leader, or -1 if unknown (for a spare, or without a leader). */
  lagEntries: number;
  /** The member has recently offered to hold the virtual IP; see `offerToHoldVirtualIp`. */
  standsForApi?: boolean;
  /** The median duration of its latest log flushes. Absent below 50 ms. */
  flushMs?: number;
}

/** The disk of a member's data directory, and its memory. */
export interface HostCapacity {
  diskBytes: number;
  freeBytes: number;
  memoryBytes: number;
}

export interface QuotaLimit {
  usedBytes: number;
  maxBytes: number;
  /** The name of the member, and its resource, from which the limit follows. */
  member: string;
  resource: "disk" | "memory";
}

/** Writes that add data are refused once a limit is reached. */
export interface QuotaStatus {
  data: QuotaLimit;
  /** The estimated memory that the objects need on a control-plane node. */
  memory?: QuotaLimit;
  /** A quorum needs a voter whose disk is nearly full, so only deletions and the cluster's own writes are accepted. */
  lacksSpace: boolean;
}

/** The datastore's part of `trivet status`. Liveness and lag come from the leader. */
export interface ReplicaStatus {
  ready: boolean;
  clusterId: string;
  memberId: string;
  leaderId: string | undefined;
  term: number;
  revision: number;
  compactRevision: number;
  appliedIndex: number;
  committedIndex: number;
  databaseBytes: number;
  logBytes: number;
  /** Absent before the first leader, and with an external etcd. */
  quota?: QuotaStatus | undefined;
  /** How many more voters may fail before writes stop; -1 when they have stopped. */
  failuresToQuorumLoss: number;
  /** True when the loss of any one node leaves the datastore writable. */
  highlyAvailable: boolean;
  members: ReplicaMemberStatus[];
  /** The desired number of voters, given enough nodes. */
  voterTarget: number;
  decisions: RoleDecision[];
  /** The cluster's storage format, if the leader has reported it. */
  format?: number | undefined;
  /** Why this node currently cannot write, such as a full disk. */
  writeProblem: string | undefined;
  /** What is corrupt in this member's copy. It stays set until the copy is replaced. */
  corruption?: string | undefined;
  /** The names of the members that this node refuses because their release is too old. */
  tooOld?: string[];
  /** The health of the external etcd, if the cluster uses one. */
  external?: { endpoints: string[]; members: number; alive: number; led: boolean; failures: string[] };
}

/** Describes the contents of a backup. */
export interface BackupInfo {
  clusterId: string;
  members: MemberRecord[];
  index: number;
  term: number;
  /** The backup contains the data at this revision, with history back to `compactRevision`. */
  revision: number;
  compactRevision: number;
  /** If false, the backup was taken without a quorum and may be missing the last acknowledged writes. */
  confirmed: boolean;
}

/** A replica's log position. Quorum recovery compares these to pick the most up-to-date survivor. */
export interface ReplicaSurvey {
  memberId: string;
  clusterId: string;
  /** The last index in the log, whether applied or not. */
  lastIndex: number;
  lastTerm: number;
  /** The highest term that the replica has seen. */
  term: number;
  committedIndex: number;
  revision: number;
  /** The IDs of the voters. During joint consensus, this includes both configurations. */
  voters: string[];
  members: MemberRecord[];
  /** Whether the replica can currently reach a quorum. */
  ready: boolean;
  leaderId: string | undefined;
  /** The end of its log is unreadable, so it cannot replace a voter that is unreachable. */
  isTailInDoubt?: boolean | undefined;
}

/**
 * PEM credentials for peer connections. The CA must be private to the cluster, because any certificate from it is
 * trusted until it is revoked.
 */
export interface PeerTls {
  ca: string;
  cert: string;
  key: string;
}

export interface RoleTargets {
  /** 3, 5 or 7. Default 3. Applies until `setVoters` is called. */
  voters: number;
  /** Default 3. */
  standbys: number;
  /** How long a voter may be unresponsive before it is replaced. Default 10,000. */
  unresponsiveMs: number;
}

export interface ReplicaTiming {
  /** The Raft tick interval. Default 50. */
  tickMs: number;
  /** Default 2 (100 ms). */
  heartbeatTicks: number;
  /** Randomized up to twice this. Default 10 (500 ms to 1 s). Slow disks and links extend it. */
  electionTicks: number;
}

export interface ReplicaOptions {
  /** The directory for the log and the store. It is created if it is missing. */
  dataDir: string;
  /** The address to listen on for peers. Port 0 picks a free port. */
  listen: { host: string; port: number };
  /** The host:port that peers connect to. Defaults to the listen address. */
  advertise?: string;
  tls: PeerTls;
  /**
   * How to open the data directory.
   * - `bootstrap` creates a cluster with this node as its only voter, or restarts the replica if one exists.
   * - `join` creates a replica of an existing cluster, which has admitted it with `addMember`.
   * - `restart` requires an existing replica. If there is none, it creates a new member in place of `former`.
   */
  mode:
    | {
        type: "bootstrap";
        member: Omit<MemberRecord, "id" | "address" | "witness"> & { id?: string; witness?: boolean };
      }
    | { type: "join"; grant: JoinGrant }
    | { type: "restart"; former?: JoinGrant };
  targets?: Partial<RoleTargets>;
  timing?: Partial<ReplicaTiming>;
  logger: Logger;
  /** The host:port of this node's API server. The member record is updated if it differs. */
  apiAddress?: string;
  /** If not empty, the member record is updated if it differs. */
  failureDomain?: string;
  /** The current host:port by member name, for members whose records are out of date. */
  peerAddresses?: Record<string, string>;
  /** The history retention period, on the leader's clock. Default 300,000. 0 disables automatic compaction. */
  historyMs?: number;
  /** Requests that take at least this long are logged. Default 100. */
  slowRequestMs?: number;
  /** Overrides the supported formats, so that tests can simulate another release. */
  formats?: FormatRange;
  /**
   * While this path exists, the cluster's format is not upgraded, so the node can still roll back to an older release.
   */
  formatHold?: string;
  /** Called when the replica has failed, for example on a corrupt log or a lost disk. The process must exit. */
  onFatal?: (error: Error) => void;
}

/** A member list, and the log index at which it was current. */
export interface KnownMembers {
  members: MemberRecord[];
  asOf: number;
}

/** The leader's response to `addMember`. It is sent to the joining node as JSON. */
export interface JoinGrant {
  clusterId: string;
  /** The record of the joining node. */
  member: MemberRecord;
  /** All members, including the joining node. */
  peers: MemberRecord[];
}

export interface ReplicaHandle {
  /** This node's access to the datastore. It works in every role. */
  readonly backend: Backend;
  readonly memberId: string;
  readonly clusterId: string;
  /** The port of the peer listener. */
  readonly port: number;
  /** Adds a member. Any member forwards the call to the leader. Throws Conflict if another member has the same name. */
  addMember(
    member: Omit<MemberRecord, "id" | "witness"> & { id?: string; witness?: boolean },
  ): Promise<JoinGrant>;
  /** Removes a member permanently, so its ID cannot be reused. Idempotent. The last voter cannot be removed. */
  removeMember(id: string): Promise<void>;
  /** Rejects as `removeMember` would, but changes nothing. */
  checkRemoval(id: string): Promise<void>;
  /** Changes a member's addresses, name or failure domain. */
  updateMember(id: string, change: Partial<Omit<MemberRecord, "id">>): Promise<void>;
  /** Transfers leadership to the given voter, or to the best candidate. Resolves when the leader has changed. */
  transferLeadership(id?: string): Promise<void>;
  /** Sets the desired number of voters: 3, 5 or 7. The leader then adjusts the roles one change at a time. */
  setVoters(voters: number): Promise<void>;
  /** Announces to all members that this node can hold the API's virtual IP for `durationMs`. 0 withdraws the offer. */
  offerToHoldVirtualIp(durationMs: number): Promise<void>;
  members(): Promise<MemberRecord[]>;
  status(): Promise<ReplicaStatus>;
  /** Returns metrics in the Prometheus text format, or "" if the replica has stopped. Rejects like `status`. */
  metrics(): Promise<string>;
  /**
   * Calls back immediately, and within half a second of any change to the members, their roles or liveness, the leader
   * or the decisions. Changes to revisions and lag alone are not reported. Returns a function that unsubscribes.
   */
  onStatus(callback: (status: ReplicaStatus) => void): () => void;
  /** Installs the certificates without reconnecting, and closes the connections of CAs that have left the bundle. */
  setTls(tls: PeerTls): Promise<void>;
  /** Transfers leadership if this replica leads, then stops. Idempotent. */
  stop(): Promise<void>;
  /**
   * Simulates a crash and restarts the replica from disk after `durationMs`. During the outage, requests fail with
   * ServiceUnavailable and watches are closed. Resolves when the replica is running again.
   */
  outage(durationMs: number): Promise<void>;
  /**
   * Takes a consistent backup without blocking writes. It contains every write that was acknowledged before the call.
   * With `unconfirmed`, it needs no quorum and contains whatever this replica has. The caller must read all chunks or
   * call `return` on the iterator.
   */
  backup(unconfirmed: boolean): Promise<{ info: BackupInfo; chunks: AsyncIterable<Uint8Array> }>;
  /** Returns this replica's log position. */
  survey(): Promise<ReplicaSurvey>;
  /** Makes this replica the only voter of a new cluster; see `recover.ts`. Throws Conflict if it has a quorum. */
  recover(request: { term: number; lost: string[] }): Promise<void>;
  /** Stops the replica as if it had crashed. Used by tests and by `trivet drill`, which injects failures. */
  kill(): Promise<void>;
}
