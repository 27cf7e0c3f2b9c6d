/**
 * The datastore interface that the API server and the etcd API use. Three implementations pass the same conformance
 * suite: `memory-backend.ts`, the Raft replica, and an external etcd.
 *
 * Keys are byte strings: each character is one byte (U+0000 to U+00FF), so JavaScript's string order is byte order.
 * Kubernetes keys are ASCII and need no conversion. As in etcd, the revision is a global counter. It is 1 for an empty
 * store, and increases by one for each transaction that changes something.
 */

import type { Leases } from "./leases.ts";

export interface KeyValue {
  key: string;
  value: Uint8Array;
  /** The revision at which the key was most recently created. */
  createRevision: number;
  /** The revision of the key's last change. */
  modRevision: number;
  /** Number of changes since creation; 1 for a new key. */
  version: number;
  /** The lease ID as a decimal string, or "0" for no lease. */
  lease: string;
  /** The stored ciphertext, if `value` was decrypted. */
  encrypted?: Uint8Array;
  /** Set if decryption failed. `value` then holds the stored bytes, which are not a valid object. */
  failure?: Error;
}

export interface RangeRequest {
  /** The first key of the range. */
  key: string;
  /** The exclusive end of the range. Undefined selects only `key`, and "\0" selects all keys >= `key`. */
  end?: string;
  /** The maximum number of keys. 0 or undefined means no limit. */
  limit?: number;
  /** The revision to read at. Defaults to the latest. */
  revision?: number;
  /** Reads from the local replica without contacting a quorum. By default, reads are linearizable. */
  serializable?: boolean;
  keysOnly?: boolean;
  countOnly?: boolean;
  /**
   * Also ends the result once it has `pageBytes` (`pages.ts`). The rest of the range is not examined: `count` is then the
   * number of keys returned, and `more` can be true although no key follows. Use `readPages` for a range of unknown size.
   */
  paged?: boolean;
}

export interface RangeResult {
  /** The store's revision at the time of the read. */
  revision: number;
  kvs: KeyValue[];
  /** The number of keys in the whole range, regardless of `limit`. */
  count: number;
  more: boolean;
}

export type Compare = {
  key: string;
  /** Compare all keys in [key, end). Every one must satisfy the condition. */
  end?: string;
  operator: "=" | "!=" | "<" | ">";
} & (
  | { target: "mod" | "create" | "version"; number: number }
  | { target: "value"; value: Uint8Array }
  | { target: "lease"; lease: string }
);

export type Operation =
  | {
      type: "put";
      key: string;
      value: Uint8Array;
      /** The key is deleted when this lease ends. An unknown lease fails with NotFound, "requested lease not found". */
      lease?: string;
      previous?: boolean;
      /** These keep the key's current value or lease. A missing key fails with BadRequest, "key not found". */
      ignoreValue?: boolean;
      ignoreLease?: boolean;
    }
  | { type: "delete"; key: string; end?: string; previous?: boolean }
  | { type: "range"; request: RangeRequest }
  | { type: "txn"; txn: Transaction };

export interface Transaction {
  /** If all comparisons are true, `success` runs. Otherwise `failure` runs. */
  compare: Compare[];
  success: Operation[];
  failure: Operation[];
  /**
   * Rejects the transaction (Conflict, "fenced: …") unless it is committed in this Raft term. Controllers set it so
   * that their writes succeed only while their node is the leader.
   */
  fenceTerm?: number;
  /**
   * Lets a replica refuse the transaction (ServiceUnavailable) if it adds data beyond the quota, or stores a value while
   * the disks are nearly full. Users' writes set it. Deletions and the writes that keep the cluster running do not.
   */
  obeysQuota?: boolean;
}

export type OperationResult =
  | { type: "put"; previous?: KeyValue }
  | { type: "delete"; deleted: number; previous: KeyValue[] }
  | { type: "range"; result: RangeResult }
  | { type: "txn"; result: TransactionResult };

export interface TransactionResult {
  succeeded: boolean;
  /** Revision of the store after the transaction. */
  revision: number;
  results: OperationResult[];
}

/** One change of one key. A delete's `kv` has an empty value and the revision of the deletion. */
export interface WatchEvent {
  type: "put" | "delete";
  kv: KeyValue;
  /** The key's state before this event, if the key existed and that revision is not compacted. */
  previous?: KeyValue;
}

export interface WatchRequest {
  key: string;
  /** See `RangeRequest.end`. */
  end?: string;
  /** The first revision to deliver. Defaults to the next revision. */
  fromRevision?: number;
}

/** Receives a watch's events in revision order. A revision is never split across calls, and no call follows `onEnd`. */
export interface WatchSink {
  /**
   * The watch has now received every event up to `revision`. `events` is empty for a progress notification, and the
   * array may be shared with other watches.
   */
  onEvents(events: readonly WatchEvent[], revision: number): void;
  /**
   * `error` is undefined after `cancel`. It is a StatusError with reason Expired if the revision was compacted, or
   * ServiceUnavailable if the event source failed.
   */
  onEnd(error: Error | undefined): void;
}

export interface Watch {
  /** Ends the watch; `onEnd(undefined)` is called. Idempotent. */
  cancel(): void;
}

export interface MemberStatus {
  /** Stable id as 16 hex digits, never reused. */
  id: string;
  name: string;
  /** host:port of the replica's peer listener. */
  address: string;
  role: "voter" | "standby" | "spare";
  online: boolean;
  /** The number of log entries that the member is behind the leader, or -1 if unknown. */
  lagEntries: number;
  failureDomain: string;
  isLeader: boolean;
  /** host:port of this node's API server; empty for a witness. */
  apiAddress: string;
  /** True if the member recently reported that it can hold the API's virtual IP. */
  standsForApi?: boolean;
}

export interface BackendStatus {
  /** True while this node knows a leader and believes that it has a quorum. */
  ready: boolean;
  memberId: string;
  leaderId: string | undefined;
  term: number;
  revision: number;
  appliedIndex: number;
  committedIndex: number;
  compactRevision: number;
  databaseBytes: number;
  members: MemberStatus[];
}

export interface Leadership {
  /** True if this node is the leader in `term` and has applied all entries of earlier terms. */
  leading: boolean;
  term: number;
}

/**
 * A datastore. Every call settles within its deadline (10 s by default). A failed call rejects with a StatusError:
 * - Timeout ("etcdserver: request timed out") if the write may or may not have been applied
 * - ServiceUnavailable if the write was definitely not applied
 * - TooManyRequests if the queue is full
 * - Expired if the revision was compacted
 */
export interface Backend {
  range(request: RangeRequest): Promise<RangeResult>;
  transact(transaction: Transaction): Promise<TransactionResult>;
  /** Returns a revision that includes every write that any node acknowledged before this call. */
  readRevision(): Promise<number>;
  watch(request: WatchRequest, sink: WatchSink): Watch;
  /** Discards the history before `revision`. Reads of that history then fail with Expired. */
  compact(revision: number): Promise<void>;
  status(): Promise<BackendStatus>;
  /** Calls back immediately and after every change. Returns the unsubscribe function. */
  onLeadership(callback: (leadership: Leadership) => void): () => void;
  /** Only an encrypting backend has this. Reports whether writing the key's value again would use another encryption key. */
  hasOutdatedEncryption?(key: string): Promise<boolean>;
  readonly leases: Leases;
  close(): Promise<void>;
}
