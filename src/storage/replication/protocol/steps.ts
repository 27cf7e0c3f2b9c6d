/**
 * The steps that the replication protocol yields. A node executes them against the API server, its disk and DRBD, and
 * the simulator against models of those. The node may crash between any two steps, and a failed step ends the run.
 */
import type { CopySet, ReplicationStatus } from "#kube/kinds/storage/replicated-volume.ts";

export interface StepExecutor {
  /** A linearizable read. Returns undefined if the volume has no ReplicatedVolume, or no status yet. */
  readStatus(): ReplicationStatus | undefined;
  /** A compare-and-swap on the version that this run last read or wrote. It may fail and still take effect later. */
  writeStatus(status: ReplicationStatus): void;
  readDatastoreId(): string;
  /** Returns undefined if the node does not have a copy. */
  observe(): LocalCopy | undefined;
  /** Changes the copy's state on the node's disk, durably. */
  save(change: Partial<SavedState>): void;

  /** Brings the device up as an unconnected secondary. `reset` first discards DRBD's metadata, to force a full sync. */
  attach(options: { reset: boolean }): void;
  /** Removes the device. No pod may use it. */
  detach(): void;
  /** Makes the image flush each write, if the volume asks for that and the host supports it. Returns whether it does. */
  applyWriteThrough(): boolean;
  /** Waits for the saved peer in the background. The stale side discards its own changes. */
  connect(options: { isStale: boolean }): void;
  disconnect(): void;
  /** Keeps the established connection, but makes the next one fail to authenticate, until `connect`. */
  seal(): void;
  /** Makes DRBD freeze all I/O when the connection is lost, even if the disk has failed by then. */
  arm(): void;
  /** Undoes `arm`, and completes frozen writes without the peer. */
  disarm(): void;
  /** Unless it is forced, this fails for a copy that DRBD considers inconsistent. */
  promote(options: { force: boolean }): void;
  /** Becomes a secondary. A device that is in use is abandoned instead: its users are killed, and its disk fails. */
  demote(): void;
  /** Makes the blocks that came from the peer durable. */
  flush(): void;
}

/** The part of a copy's state that survives a power cut. */
export interface SavedState {
  /** The newest copy set that this node has acted on. A new, empty copy has none. */
  known?: CopySet | undefined;
  /** The last peer that the copy was told to connect to. */
  peer?: { node: string; address: string } | undefined;
  /** The progress of synchronization from the primary since the device was attached. */
  sync: "none" | "started" | "complete";
  /** True if the disk failed because this node abandoned the device, and not because of an I/O error. */
  isAbandoned: boolean;
  /** True if the disk has failed since the last `connect`, so that the peer may have acknowledged writes alone. */
  hasMissedWrites?: boolean | undefined;
  /** The host's boot ID at the last `connect`, if the image has flushed each write since then. */
  writeThroughBootId?: string | undefined;
}

export interface LocalCopy extends SavedState {
  address: string;
  bootId: string;
  /** The image's modification time. A power cut can only set it back. */
  lastWriteTime?: string | undefined;
  /** Undefined if the device is not attached, as after a restart of the host. */
  device: DeviceState | undefined;
  hasPods: boolean;
  isMounted: boolean;
  /** Retires a secondary: its host is shutting down, or its device needs another sector size. */
  mustDetach: boolean;
  isShuttingDown: boolean;
  /** Whether this node has reported for some seconds that it does not serve the volume. */
  hasWaitedForPeer: boolean;
  /** The calls of `connect` since the device was attached or last had a connection. */
  connectAttempts: number;
  syncedPercent?: number | undefined;
  failures?: number | undefined;
  error?: string | undefined;
}

export interface DeviceState {
  role: "Primary" | "Secondary";
  disk: DiskState;
  /** "StandAlone" does not try to connect. DRBD also enters that state after a failed handshake. */
  link: "StandAlone" | "Connecting" | "Syncing" | "Connected";
  peerDisk: DiskState | "Unknown";
  isFrozen: boolean;
}

/** "UpToDate" only means that no synchronization is incomplete. A stale copy can be "UpToDate". */
export type DiskState = "UpToDate" | "Inconsistent" | "Failed";

export interface Step {
  name: keyof StepExecutor;
  args: readonly unknown[];
}

export type Steps<Result = void> = Generator<Step, Result, unknown>;

export function* step<Name extends keyof StepExecutor>(
  name: Name,
  ...args: Parameters<StepExecutor[Name]>
): Steps<ReturnType<StepExecutor[Name]>> {
  return (yield { name, args }) as ReturnType<StepExecutor[Name]>;
}

export function executeStep(
  executor: Record<Step["name"], (...args: never[]) => unknown>,
  { name, args }: Step,
): unknown {
  return Reflect.apply(executor[name], executor, args);
}
