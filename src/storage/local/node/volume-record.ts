/** The format of `volume.json`, the metadata file that a node stores with each local volume or snapshot. */
import * as v from "valibot";
import { parseJson, validate } from "#lib/base/validate.ts";
import { accessModesSchema } from "../plan/calls.ts";
import { migrateRecord } from "./record-migration.ts";

const source = "volume record";
/** The state "creating" on disk, where the previous release must be able to read it after a rollback. */
const storedCreating = "making";
const bytes = v.pipe(v.number(), v.safeInteger());

const recordSchema = v.object({
  /** Written before and after an operation, so that a volume that a crash left incomplete is detected and removed. */
  state: v.picklist(["creating", "ready", "removing"]),
  /** "namespace/name" of the PVC or VolumeSnapshot. */
  owner: v.string(),
  accessModes: accessModesSchema,
  /** The mechanism that limits the volume's size. */
  enforcement: v.picklist(["quota", "image", "lvm", "none"]),
  sizeBytes: bytes,
  /** The size that has been fully provisioned. It is less than `sizeBytes` during an expansion. */
  grownBytes: bytes,
  /**
   * The size of the image or logical volume, with the overhead of its file system. An estimate until creation or expansion
   * has finished. Undefined if it equals `sizeBytes`.
   */
  diskBytes: v.exactOptional(bytes),
  createdMs: v.number(),
  /** Copied from the StorageClass, for later expansions. */
  overcommit: v.number(),
  /** Set for an image or a logical volume, except in block mode. */
  fsType: v.exactOptional(v.picklist(["ext4", "xfs"])),
  isBlock: v.boolean(),
  isSnapshot: v.boolean(),
  projectId: v.exactOptional(v.number()),
  volumeGroup: v.exactOptional(v.string()),
  /** The reason why the node could not limit the size. */
  whyUnenforced: v.exactOptional(v.string()),
  /** Set if the image is a copy of a replicated volume. */
  drbdMinor: v.exactOptional(v.number()),
  /** The sector size of a copy's device. */
  sectorBytes: v.optional(bytes),
  /** During a conversion to an image, the storage that does not hold the volume's data. */
  leftover: v.exactOptional(
    v.object({
      enforcement: v.picklist(["quota", "image", "lvm", "none"]),
      projectId: v.exactOptional(v.number()),
      volumeGroup: v.exactOptional(v.string()),
    }),
  ),
});
export type VolumeRecord = v.InferOutput<typeof recordSchema>;

export function formatRecord(record: VolumeRecord): string {
  const state = record.state === "creating" ? storedCreating : record.state;
  return `${JSON.stringify({ ...record, state }, undefined, 2)}\n`;
}

/** Throws if the text is not a valid record. */
export function parseRecord(text: string): VolumeRecord {
  const stored = migrateRecord(parseJson(v.looseObject({}), text, source));
  return validate(
    recordSchema,
    stored["state"] === storedCreating ? { ...stored, state: "creating" } : stored,
    source,
  );
}
