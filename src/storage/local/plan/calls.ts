/**
 * The RPCs ("storage calls") that the local storage controllers send to a node, through the API server's connection to
 * the kubelet. They take the place of CSI's controller service. The controllers write all API objects, so nodes need no
 * write access to PersistentVolumes.
 */
import * as v from "valibot";
import { StatusError } from "#lib/base/errors.ts";
import type { Schema } from "#lib/base/validate.ts";

export const driverName = "local.trivet.dev";
/** The name of the kubelet's volume plugin. */
export const localPluginName = "trivet.dev/local";
/** The kubelet serves the calls at POST /storage/CALL. */
export const callsPath = "storage";

/** The mechanism that enforces a volume's size: a project quota, an image file, a logical volume, or none. */
export type Enforcement = "quota" | "image" | "lvm" | "none";

/** The parsed parameters of a StorageClass: where and how its volumes are created. */
export interface Placement {
  /** Defaults to a subdirectory of the node's data directory. */
  directory?: string;
  volumeGroup?: string;
  /** Defaults to the best mechanism that the node supports. */
  enforcement?: Exclude<Enforcement, "lvm">;
  fsType: "ext4" | "xfs";
  /** The factor by which the total size of the volumes may exceed the directory's space. */
  overcommit: number;
  /** Set if each volume has a copy on a second node. */
  replicas?: 2;
}

/** Describes a volume or a snapshot. */
export const volumeInfoSchema = v.object({
  /** A newer release may report other values. */
  enforcement: v.custom<Enforcement>((value) => typeof value === "string"),
  sizeBytes: v.number(),
  /** True if the file system has not been expanded yet, and can be expanded only while no pod uses it. */
  awaitsRestart: v.boolean(),
  isBlock: v.boolean(),
  createdMs: v.number(),
  /** The directory, file or device on the node. */
  location: v.string(),
  /** The reason why the size is not enforced. Unset if the StorageClass turned enforcement off. */
  whyUnenforced: v.exactOptional(v.string()),
  /** Set for a copy of a replicated volume, which may be stale. */
  isCopy: v.exactOptional(v.boolean()),
  /** Set for a volume in the trash: the time until the node purges it. */
  expiresInMs: v.exactOptional(v.number()),
});
export type VolumeInfo = v.InferOutput<typeof volumeInfoSchema>;

/** The access modes of a volume's PVC. A node only records them, for adoption. Releases up to 0.2.0 do not. */
export const accessModesSchema = v.optional(v.array(v.string()));

export interface NewVolume {
  id: string;
  /** "namespace/name" of the PVC, for display. */
  owner: string;
  accessModes?: string[] | undefined;
  placement: Placement;
  sizeBytes: number;
  isBlock: boolean;
  /** The id of a volume or a snapshot to copy. */
  source?: string;
}

/** A volume or a snapshot on a node's disks. */
const storedVolumeSchema = v.object({
  ...volumeInfoSchema.entries,
  id: v.string(),
  /** "namespace/name" of the PVC or VolumeSnapshot that it was created for. */
  owner: v.string(),
  accessModes: accessModesSchema,
  isSnapshot: v.boolean(),
});
export type StoredVolume = v.InferOutput<typeof storedVolumeSchema>;

const inventorySchema = v.object({
  volumes: v.array(storedVolumeSchema),
  /** Volumes whose record is corrupt or whose disk is not mounted. */
  unreadable: v.array(v.object({ id: v.string(), message: v.string() })),
});
export type Inventory = v.InferOutput<typeof inventorySchema>;

/** What a node needs to create another copy of a replicated volume. */
export const copyTemplateSchema = v.object({
  owner: v.string(),
  accessModes: accessModesSchema,
  sizeBytes: v.number(),
  grownBytes: v.number(),
  imageBytes: v.number(),
  fsType: v.optional(v.picklist(["ext4", "xfs"])),
  /** Authenticates the copies to each other. It is not stored in the API, where every node could read it. */
  secret: v.pipe(v.string(), v.hexadecimal()),
  /** Set if an image of zeros with this DRBD generation identifier needs no full sync. */
  zeroGeneration: v.optional(v.pipe(v.string(), v.hexadecimal())),
});
export type CopyTemplate = v.InferOutput<typeof copyTemplateSchema>;

/** Releases up to 0.2.0 respond to these with NotFound. */
interface ReplicationCalls {
  /** Fails with the reason if the node cannot store copies. */
  prepareReplication(request: Record<string, never>): { failureDomain: string };
  /** Returns the volume's size. Fails with the reason if it cannot become a copy. Pods may be using it. */
  checkReplicable(request: { id: string }): number;
  /** Makes a local volume the first copy, unless it is a copy already. */
  replicate(request: { id: string; epoch: number }): null;
  /** Makes the only current copy a local volume again. */
  unreplicate(request: { id: string }): null;
  describeCopy(request: { id: string }): CopyTemplate;
  createCopy(request: { id: string; placement: Placement; template: CopyTemplate }): null;
  /** Removes a stale copy, but never a local volume. */
  removeCopy(request: { id: string }): null;
  /** Returns whether the node may still have the volume mounted over NFS. */
  hasSharedMount(request: { id: string }): boolean;
}

/** All calls are idempotent. */
export interface StorageCalls extends ReplicationCalls {
  /**
   * Returns the available capacity in bytes, like CSI's GetCapacity. Fails if the node does not support the placement.
   */
  room(request: { placement: Placement }): number;
  create(request: NewVolume): VolumeInfo;
  snapshot(request: { id: string; owner: string; source: string }): VolumeInfo;
  grow(request: { id: string; sizeBytes: number }): VolumeInfo;
  /** Mounts a volume that no PersistentVolume refers to yet, for a migration. Returns its directory on the node. */
  open(request: { id: string }): string;
  close(request: { id: string }): null;
  inspect(request: { id: string }): VolumeInfo | null;
  /** A positive `keepForMs` moves the volume to the trash instead. Releases up to 0.2.0 ignore that field. */
  remove(request: { id: string; keepForMs?: number }): null;
  /** Takes a volume out of the trash, if it is there. Releases up to 0.2.0 respond with NotFound. */
  untrash(request: { id: string }): null;
  /** Removes a volume only if it is in the trash. */
  purge(request: { id: string }): null;
  /** Releases up to 0.2.0 respond with NotFound. */
  inventory(request: Record<string, never>): Inventory;
}

export type RequestOf<C extends keyof StorageCalls> = Parameters<StorageCalls[C]>[0];

/** After "working", the caller repeats the call. "failed" guarantees that no partially created volume remains. */
export type CallResponse<T> =
  | { state: "done"; result: T }
  | { state: "working" }
  | { state: "failed"; message: string };

const resultSchemas: { [C in keyof StorageCalls]: Schema<ReturnType<StorageCalls[C]>> } = {
  room: v.number(),
  create: volumeInfoSchema,
  snapshot: volumeInfoSchema,
  grow: volumeInfoSchema,
  open: v.pipe(v.string(), v.startsWith("/")),
  close: v.null(),
  inspect: v.nullable(volumeInfoSchema),
  remove: v.null(),
  untrash: v.null(),
  purge: v.null(),
  inventory: inventorySchema,
  prepareReplication: v.object({ failureDomain: v.string() }),
  checkReplicable: v.number(),
  replicate: v.null(),
  unreplicate: v.null(),
  describeCopy: copyTemplateSchema,
  createCopy: v.null(),
  removeCopy: v.null(),
  hasSharedMount: v.boolean(),
};

/** Throws ServiceUnavailable for an invalid response, because the outcome of the call is then unknown. */
export function validateCallResponse<C extends keyof StorageCalls>(
  call: C,
  response: unknown,
): CallResponse<ReturnType<StorageCalls[C]>> {
  const schema = v.variant("state", [
    v.object({ state: v.literal("done"), result: resultSchemas[call] }),
    v.object({ state: v.literal("working") }),
    v.object({ state: v.literal("failed"), message: v.string() }),
  ]);
  if (v.safeParse(schema, response).success) return response as CallResponse<ReturnType<StorageCalls[C]>>;
  throw new StatusError("ServiceUnavailable", `invalid response to the storage call "${call}"`);
}

/** The CSI handle of a volume or snapshot. It never contains a path: only the node knows where an id is stored. */
export interface Handle {
  node: string;
  id: string;
}

export function formatHandle({ node, id }: Handle): string {
  return `${node}/${id}`;
}

export function parseHandle(text: string | undefined): Handle | undefined {
  const [node = "", id = "", ...more] = (text ?? "").split("/");
  return node !== "" && isVolumeId(id) && more.length === 0 ? { node, id } : undefined;
}

/** A valid id is safe to use as a file name and as the name of a logical volume. */
export function isVolumeId(id: unknown): id is string {
  return typeof id === "string" && /^[a-z0-9][a-z0-9-]{0,99}$/.test(id);
}
