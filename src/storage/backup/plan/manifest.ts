/** Defines a backup's manifest: the volumes that it has, with enough to recreate their PVCs, and those that it lacks. */
import * as v from "valibot";

export const snapshotIdSchema = v.pipe(v.string(), v.regex(/^[0-9a-f]{8,64}$/));
const stringMap = v.record(v.string(), v.string());

const savedDataSchema = v.object({
  /** The ID of the restic snapshot, and the name of its only file. */
  snapshot: snapshotIdSchema,
  file: v.string(),
  dataBytes: v.number(),
  /** The part of the data that the repository did not have yet, before compression. */
  addedBytes: v.number(),
});
export type SavedData = v.InferOutput<typeof savedDataSchema>;

const descriptionSchema = v.object({
  /** "namespace/name" of the PVC. */
  name: v.string(),
  node: v.string(),
  labels: stringMap,
  annotations: stringMap,
  accessModes: v.array(v.string()),
  storageClassName: v.string(),
  reclaimPolicy: v.string(),
  /** The PVC's request as a quantity. The volume's `sizeBytes` may differ. */
  request: v.string(),
  sizeBytes: v.number(),
  isBlock: v.boolean(),
  isReplicated: v.boolean(),
});
export type VolumeDescription = v.InferOutput<typeof descriptionSchema>;

const savedVolumeSchema = v.object({
  ...descriptionSchema.entries,
  ...savedDataSchema.entries,
  isPointInTime: v.boolean(),
  /** The size of a new volume that holds the files. Block volumes and the backups of earlier releases lack it. */
  minVolumeBytes: v.exactOptional(v.number()),
});
export type SavedVolume = v.InferOutput<typeof savedVolumeSchema>;

const omissionSchema = v.object({
  /** "namespace/name" of a PVC, or a phrase for other storage. */
  name: v.string(),
  reason: v.string(),
  /** False if no backup would include the volume. */
  isFailure: v.boolean(),
});
export type Omission = v.InferOutput<typeof omissionSchema>;

export const manifestSchema = v.object({
  volumes: v.array(savedVolumeSchema),
  omitted: v.array(omissionSchema),
});
export type Manifest = v.InferOutput<typeof manifestSchema>;

/** Replaces the entry of the same name. */
export function withEntry({ volumes, omitted }: Manifest, entry: SavedVolume | Omission): Manifest {
  const isOther = ({ name }: { name: string }): boolean => name !== entry.name;
  return {
    volumes: [...volumes.filter(isOther), ...("snapshot" in entry ? [entry] : [])],
    omitted: [...omitted.filter(isOther), ...("snapshot" in entry ? [] : [entry])],
  };
}

export function failuresOf({ omitted }: Manifest): Omission[] {
  return omitted.filter(({ isFailure }) => isFailure);
}

/** Returns undefined if the backup has every volume that it should have. */
export function describeFailures(manifest: Manifest): string | undefined {
  const [first, ...others] = failuresOf(manifest);
  const more = others.length > 0 ? ` and ${others.length} more` : "";
  return first && `the backup lacks volume ${first.name}${more}: ${first.reason}`;
}

export function describeOmission({ name, reason }: Omission): string {
  return `not included: ${name}: ${reason}`;
}

export function describeLiveCopy({ name }: SavedVolume): string {
  return `no point-in-time copy: ${name}: a pod could write to the volume while it was read`;
}
