/**
 * The ReplicatedVolume resource, which records where the copies of a replicated volume are and which of them have every
 * acknowledged write. storage/replication/DESIGN.md describes who may change which field.
 */
import type { Identified, KubeObject } from "../object.ts";

export const replicatedVolumeResource = {
  group: "storage.trivet.dev",
  version: "v1",
  plural: "replicatedvolumes",
  kind: "ReplicatedVolume",
  namespaced: false,
} as const;

/** Returns `{ id }`. The datastore gets a new ID when it is restored or recovered, and so may have lost writes. */
export const datastoreIdPath = "/trivet/v1/datastore-id";

/** With the query `id`, returns `{ secret }` to the volume's two nodes. */
export const volumeSecretPath = "/trivet/v1/volume-secret";
/** A key rotation sets this annotation to its generation. Copies then connect with the secret from `volumeSecretPath`. */
export const keyGenerationAnnotation = "storage.trivet.dev/key-generation";

/** Its name is the volume's id, which is the last part of the CSI handle. */
export interface ReplicatedVolume extends Identified {
  spec: {
    /** "namespace/name" of the PVC. */
    claim: string;
    storageClassName: string;
    /** The node whose local volume becomes the first copy. */
    origin: string;
    /** Asks the copies to flush each write, from their next connection on. The StorageClass gives the first value. */
    writeThrough?: boolean;
    /** Asks for this node's copy to be rebuilt on another node. The controller clears it afterwards. */
    moveFrom?: string;
    /** Set while nodes mount the volume over NFS. It is not in the status, so that no node can change it. */
    export?: VolumeExport;
  };
  status?: ReplicationStatus;
}

export interface VolumeExport {
  clients: { node: string; address: string }[];
  mountOptions: string[];
  /** A primary that must stop exporting the volume, so that the secondary can take over. */
  suspendedOn?: string;
}

/** The decision that the datastore arbitrates. */
export interface CopySet {
  /** Increases with each change of `primary` or `current`. */
  epoch: number;
  /** The only node that may serve the volume. */
  primary: string;
  /** The nodes whose copies have every acknowledged write, with the primary first. All other copies are stale. */
  current: string[];
}

export interface ReplicationStatus extends CopySet {
  /** The datastore in which the copy set was verified. Nodes do not act on the copy set of another datastore. */
  datastoreId: string;
  /** The epoch in which an administrator promoted a stale copy. */
  forcedEpoch?: number | undefined;
  /** The epoch in which an administrator asked the secondary to take over, although the copies differ. */
  switchEpoch?: number | undefined;
  /** The node that should have the second copy. */
  secondary?: string | undefined;
  /** The node that should take over as the primary, once it is current. */
  desiredPrimary?: string | undefined;
  /** Repeats the StorageClass's parameter for the nodes, unless the volume is shared. */
  failover?: "fast" | undefined;
  /** Every node that may store a copy, including obsolete copies that have not been removed yet. */
  nodes: string[];
  copies: CopyReport[];
  phase: ReplicationPhase;
  /** Explains any phase but Healthy, and says what to do. */
  message?: string | undefined;
  /** The progress of a rebuild, such as "42%". */
  progress?: string | undefined;
  /** The time at which the volume stopped having two current copies in the cluster. */
  degradedSince?: string | undefined;
  /** Set while the contents of the copies are being compared. */
  comparison?: Comparison | undefined;
  lastComparisonTime?: string | undefined;
  /** The node whose copy the last comparison failed to read. */
  unreadableOn?: string | undefined;
  conditions?: VolumeCondition[] | undefined;
}

interface VolumeCondition {
  type: string;
  status: string;
  reason?: string;
  message?: string;
  lastTransitionTime?: string;
}

/** True if the volume's pods would continue on the secondary after a failure of the primary, given a quorum. */
export const failoverCondition = "FailoverReady";

export interface Comparison {
  /** The nodes whose copies are compared, sorted by name. */
  nodes: string[];
  nextBlock: number;
  totalBlocks: number;
  suspects: SuspectBlock[];
  /** How often the suspects have been read again in `epoch`. */
  rechecks: number;
  epoch: number;
  updateTime: string;
  /** The reason why the comparison makes no progress. */
  error?: string | undefined;
}

export interface SuspectBlock {
  block: number;
  /** In the order of the comparison's nodes. */
  checksums: string[];
}

/** The result of the last comparison. */
export const copiesMatchCondition = "CopiesMatch";

/** Describes the fault that the last comparison found, if any. */
export function differenceOf(status: ReplicationStatus | undefined): string | undefined {
  const condition = status?.conditions?.find(({ type }) => type === copiesMatchCondition);
  return condition?.status === "False" ? (condition.message ?? "") : undefined;
}

export const replicationPhases = [
  "Creating",
  "Healthy",
  "Rebuilding",
  "Degraded",
  "Verifying",
  "Unavailable",
] as const;
export type ReplicationPhase = (typeof replicationPhases)[number];

/** A node's report on its own copy. It is out of date while the node is down. */
export interface CopyReport {
  node: string;
  state: CopyState;
  /** The epoch that the node had read when it made the report. */
  epoch: number;
  /** The HOST:PORT at which the copy accepts its peer. A secondary withdraws it when its host shuts down. */
  address?: string | undefined;
  /** Whether the volume is mounted on the node, or mapped into a pod. */
  inUse?: boolean | undefined;
  /** True if the copy flushes each write, so that it stays current when its node loses power. */
  writeThrough?: boolean | undefined;
  /** When the image last changed. It is reported only for an idle copy that is consistent. */
  lastWriteTime?: string | undefined;
  syncedPercent?: number | undefined;
  /** The number of errors since the copy last worked. `error` has the last one. */
  failures?: number | undefined;
  error?: string | undefined;
  /** The newest copy set on the node's own disk. It is reported only while the volume is being verified. */
  lastKnown?: (CopySet & { datastoreId: string }) | undefined;
}

/**
 * - Primary: serves the volume.
 * - Synced: a secondary that has caught up, and has not failed or lost writes since.
 * - Syncing: a secondary that is catching up.
 * - Idle: has no role yet, as after a restart.
 * - Failed: detached after a disk error, or to end frozen writes.
 * - Missing: the node does not have the copy.
 */
export type CopyState = "Primary" | "Synced" | "Syncing" | "Idle" | "Failed" | "Missing";

/** The stored phase lags behind a node that has just dropped a copy. This one does not. */
export function phaseOf({ status }: ReplicatedVolume): ReplicationPhase {
  if (status?.phase !== "Healthy") return status?.phase ?? "Creating";
  return status.current.length > 1 ? "Healthy" : "Degraded";
}

/** Returns one line without control characters, because nodes supply parts of the message. */
export function describeReplication(volume: ReplicatedVolume): string {
  const { progress, message = differenceOf(volume.status) } = volume.status ?? {};
  const state = `${phaseOf(volume)}${progress ? ` ${progress}` : ""}${message ? `: ${message}` : ""}`;
  return `PVC ${volume.spec.claim} (${state})`.replaceAll(/\p{Cc}/gu, " ");
}

export function reportOf({ copies }: ReplicationStatus, node: string | undefined): CopyReport | undefined {
  return copies.find((each) => each.node === node);
}

/**
 * Marks a PersistentVolume as replicated, and names the node that serves it. It overrides the node in the CSI handle,
 * which is immutable.
 */
export const primaryAnnotation = "local.trivet.dev/primary";

export function isReplicated(volume: KubeObject | undefined): boolean {
  return volume?.metadata.annotations?.[primaryAnnotation] !== undefined;
}

/** Returns whether pods reach this PersistentVolume over NFS, and can therefore run on any node. */
export function isShared(volume: (KubeObject & { spec?: AccessSpec }) | undefined): boolean {
  return isReplicated(volume) && allowsManyNodes(volume?.spec) && volume?.spec?.volumeMode !== "Block";
}

/** Takes the spec of a PVC or a PersistentVolume. */
export function allowsManyNodes(spec: AccessSpec | undefined): boolean {
  return spec?.accessModes?.some((mode) => mode === "ReadWriteMany" || mode === "ReadOnlyMany") === true;
}

export interface AccessSpec {
  accessModes?: readonly string[];
  volumeMode?: string;
}
