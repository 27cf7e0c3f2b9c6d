/**
 * The RPCs ("storage calls") that the local storage controllers send to a node, through the API server's connection to
 * the kubelet. They take the place of CSI's controller service. The controllers write all API objects, so nodes need no
 * write access to PersistentVolumes.
 */
import * as v from "valibot";
import { StatusError } from "#lib/base/errors.ts";
import { isObject } from "#lib/base/json.ts";
import { localProvisioner } from "#kube/kinds/storage/provisioning.ts";

export const driverName = localProvisioner;
/** The name of the kubelet's volume plugin. */
export const localPluginName = "trivet.dev/local";
/** If "true" on a PersistentVolume, a pod's fsGroup does not change its files, as with a hostPath volume. */
export const skipFsGroupAnnotation = `${driverName}/skip-fs-group`;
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

/** The access modes of a volume's PVC. A node only records them, for adoption. */
export const accessModesSchema = v.optional(v.array(v.string()));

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
const copyTemplateSchema = v.object({
  owner: v.string(),
  accessModes: accessModesSchema,
  sizeBytes: v.number(),
  grownBytes: v.number(),
  imageBytes: v.number(),
  /** These two describe the device, if it is attached. */
  deviceBytes: v.optional(v.number()),
  sectorBytes: v.optional(v.number()),
  fsType: v.optional(v.picklist(["ext4", "xfs"])),
  /** Authenticates the copies to each other. It is not stored in the API, where every node could read it. */
  secret: v.pipe(v.string(), v.hexadecimal()),
  /** Set if an image of zeros with this DRBD generation identifier needs no full sync. */
  zeroGeneration: v.optional(v.pipe(v.string(), v.hexadecimal())),
});
export type CopyTemplate = v.InferOutput<typeof copyTemplateSchema>;

const idSchema = v.custom<string>(isVolumeId, "not a valid volume id");
const ownerSchema = v.fallback(v.string(), "");
const durationSchema = v.pipe(v.number(), v.finite(), v.minValue(0));
const byId = { id: idSchema };
const sized = { sizeBytes: v.message(v.pipe(v.number(), v.gtValue(0)), "must be a positive number") };
/** The node checks the fields as it would the parameters of a StorageClass. */
const placed = { placement: v.custom<Placement>(isObject) };

const replicationCalls = {
  /** Fails with the reason if the node cannot store copies. */
  prepareReplication: defineCall({}, v.object({ failureDomain: v.string() })),
  /** Returns the volume's size. Fails with the reason if it cannot become a copy. Pods may be using it. */
  checkReplicable: defineCall(byId, v.number()),
  /** Makes a local volume the first copy, unless it is a copy already. */
  replicate: defineCall({ ...byId, epoch: v.pipe(v.number(), v.minValue(1)) }, v.null()),
  /** Makes the only current copy a local volume again. With `dropPeer`, a primary first makes its peer stale. */
  unreplicate: defineCall({ ...byId, dropPeer: v.optional(v.boolean()) }, v.null()),
  describeCopy: defineCall(byId, copyTemplateSchema),
  createCopy: defineCall({ ...byId, ...placed, template: copyTemplateSchema }, v.null()),
  /** Returns checksums for the first of these 4 KiB blocks, or for all. */
  checksumCopy: defineCall(
    { ...byId, blocks: v.array(v.pipe(v.number(), v.safeInteger(), v.minValue(0))) },
    v.object({ totalBlocks: v.number(), checksums: v.array(v.string()), readError: v.optional(v.string()) }),
  ),
  /** Fails unless the node has space to expand its copy. */
  checkGrowth: defineCall({ ...byId, ...sized }, v.null()),
  /** Attaches the secondary's copy again, with this sector size. */
  setSectorSize: defineCall(
    { ...byId, sectorBytes: v.pipe(v.number(), v.values([512, 1024, 2048, 4096])) },
    v.null(),
  ),
  /** Removes a stale copy, but never a local volume. */
  removeCopy: defineCall(byId, v.null()),
  /** Returns whether the node may still have the volume mounted over NFS. */
  hasSharedMount: defineCall(byId, v.boolean()),
};

/** All calls are idempotent. */
export const storageCalls = {
  ...replicationCalls,
  /**
   * Returns the available capacity in bytes, like CSI's GetCapacity. Fails if the node does not support the placement.
   */
  room: defineCall(placed, v.number()),
  create: defineCall(
    {
      ...byId,
      ...placed,
      ...sized,
      /** "namespace/name" of the PVC, for display. */
      owner: ownerSchema,
      accessModes: accessModesSchema,
      isBlock: v.fallback(v.boolean(), false),
      /** The id of a volume or a snapshot to copy. */
      source: v.exactOptional(idSchema),
    },
    volumeInfoSchema,
  ),
  snapshot: defineCall({ ...byId, owner: ownerSchema, source: idSchema }, volumeInfoSchema),
  grow: defineCall({ ...byId, ...sized }, volumeInfoSchema),
  /** Mounts a volume that no PersistentVolume refers to yet, for a migration. Returns its directory on the node. */
  open: defineCall(byId, v.pipe(v.string(), v.startsWith("/"))),
  close: defineCall(byId, v.null()),
  inspect: defineCall(byId, v.nullable(volumeInfoSchema)),
  /** A positive `keepForMs` moves the volume to the trash instead. */
  remove: defineCall({ ...byId, keepForMs: v.optional(durationSchema) }, v.null()),
  /** Takes a volume out of the trash, if it is there. */
  untrash: defineCall(byId, v.null()),
  /** Removes a volume only if it is in the trash. */
  purge: defineCall(byId, v.null()),
  inventory: defineCall({}, inventorySchema),
};

export type CallName = keyof typeof storageCalls;
export type RequestOf<C extends CallName> = v.InferOutput<(typeof storageCalls)[C]["request"]>;
export type ResultOf<C extends CallName> = v.InferOutput<(typeof storageCalls)[C]["result"]>;
export type NewVolume = RequestOf<"create">;
export type ReplicationCallName = keyof typeof replicationCalls;

function defineCall<F extends v.ObjectEntries, R extends v.GenericSchema>(fields: F, result: R) {
  return { request: v.object(fields), result };
}

/** After "working", the caller repeats the call. "failed" guarantees that no partially created volume remains. */
export type CallResponse<T> =
  | { state: "done"; result: T }
  | { state: "working" }
  | { state: "failed"; message: string };

/** Throws ServiceUnavailable for an invalid response, because the outcome of the call is then unknown. */
export function validateCallResponse<C extends CallName>(
  call: C,
  response: unknown,
): CallResponse<ResultOf<C>> {
  const schema = v.variant("state", [
    v.object({ state: v.literal("done"), result: storageCalls[call].result }),
    v.object({ state: v.literal("working") }),
    v.object({ state: v.literal("failed"), message: v.string() }),
  ]);
  if (v.safeParse(schema, response).success) return response as CallResponse<ResultOf<C>>;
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
