/** Defines the configuration and hooks of a replica (a node's member of the Raft datastore). */

import type { NodeId, RaftLimits } from "#datastore/raft/types.ts";
import type { FormatRange } from "#datastore/store/format.ts";
import { supportedFormats } from "#datastore/store/format.ts";
import type { Frame } from "./peers/frames.ts";
import type { Reply } from "./ports.ts";
import type { HostCapacity, ReplicaTiming } from "./types.ts";

export interface ReplicaConfig {
  /** This member's ID, as 16 hex digits. */
  memberId: string;
  timing: ReplicaTiming;
  /** How much of the log is retained for lagging members. A member that lags further receives a snapshot. */
  keptLogBytes: number;
  segmentBytes: number;
  /** The approximate size of a snapshot chunk. */
  snapshotChunkBytes: number;
  /** The request timeout. */
  timeoutMs: number;
  /** The storage and wire format versions that this release supports. */
  formats: FormatRange;
  /** While this returns true, the cluster's format is not upgraded. */
  holdsFormat?: () => boolean;
  /** Returns undefined if the disk cannot be measured. Without it, this member limits nothing. */
  measureHost?: () => HostCapacity | undefined;
  /** Whether an earlier run has written the log, so that an empty log is a lost log. */
  hasLog?: boolean | undefined;
}

export const defaultTiming: ReplicaTiming = { tickMs: 50, heartbeatTicks: 2, electionTicks: 10 };

export const raftLimits: RaftLimits = {
  batchBytes: 1 << 20,
  backlogBytes: 64 << 20,
  windowAppends: 256,
  windowBytes: 8 << 20,
};

export const defaultConfig = {
  timing: defaultTiming,
  keptLogBytes: 8 << 20,
  segmentBytes: 8 << 20,
  snapshotChunkBytes: 256 << 10,
  timeoutMs: 10_000,
  formats: supportedFormats,
};

/** Callbacks from a Replica to the components built on it, such as the membership controller and backend sessions. */
export interface ReplicaHooks {
  /** Receives the frames that the Replica does not handle itself. */
  onFrame(from: NodeId, frame: Frame, reply: Reply): void;
  onPeerLost(peer: NodeId): void;
  onTick(): void;
  /** Leader only: whether the member stores what it is sent, and has no known corruption. */
  isFitToLead(id: NodeId): boolean;
  /** Called when the membership or the known leader has changed. */
  onChange(): void;
  handlers: Record<string, (from: NodeId, body: Uint8Array) => Promise<Uint8Array> | Uint8Array>;
  /** Called when corruption is found that the replica can run with. It keeps serving the other rows. */
  onCorruption(error: Error): void;
  onFatal(error: Error): void;
}
