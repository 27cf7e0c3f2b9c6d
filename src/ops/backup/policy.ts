/** Defines the backup policy: schedule, destination, retention and encryption. */
import * as v from "valibot";
import type { Retention } from "./retention.ts";

const bucketSchema = v.object({
  type: v.literal("s3"),
  bucket: v.string(),
  /** Empty, or ends with "/". */
  prefix: v.string(),
  /** An origin: scheme, host and port. */
  endpoint: v.string(),
  region: v.string(),
  addressing: v.picklist(["path", "virtual"]),
  credentials: v.object({
    accessKeyId: v.string(),
    secretAccessKey: v.string(),
    sessionToken: v.exactOptional(v.string()),
  }),
  /** CA certificates (PEM) that replace the host's trust store. */
  ca: v.exactOptional(v.string()),
});
export type Bucket = v.InferOutput<typeof bucketSchema>;
export type Credentials = Bucket["credentials"];

/** The path defaults to `backups` in each node's data directory. */
const directorySchema = v.object({ type: v.literal("directory"), path: v.exactOptional(v.string()) });
export const destinationSchema = v.variant("type", [directorySchema, bucketSchema]);
export type Destination = v.InferOutput<typeof destinationSchema>;

/** Accepts periods that a newer release adds. */
const retentionSchema: v.GenericSchema<Retention> = v.record(v.string(), v.number());

export const policySchema = v.object({
  /** See `parseSchedule` for the syntax. */
  schedule: v.string(),
  destination: destinationSchema,
  keep: retentionSchema,
  /** If set, each backup file is encrypted with it. */
  passphrase: v.optional(v.string()),
  /** The administrator allows backups without a passphrase at this destination, although it is outside the machine. */
  unencrypted: v.optional(v.boolean()),
  /** Whether backups include volume data. Unset if they never did, in which case retention has no data to remove. */
  volumes: v.optional(v.boolean()),
  /** See `restored-policy.ts`. */
  isPaused: v.optional(v.boolean()),
});
export type Policy = v.InferOutput<typeof policySchema>;

export const localDestination: Destination = { type: "directory" };
export const defaultPolicy: Policy = {
  schedule: "off",
  destination: localDestination,
  keep: { last: 7, daily: 7 },
};

/** Returns the destination as a path or an s3:// URL, without credentials. */
export function destinationLocation(destination: Destination, dataDir: string): string {
  if (destination.type === "directory") return destination.path ?? `${dataDir}/backups`;
  return `s3://${destination.bucket}/${destination.prefix}`.slice(0, -1);
}

/** Ignores credentials and other settings. */
export function isSamePlace(a: Destination, b: Destination): boolean {
  const placeOf = (each: Destination): string =>
    `${each.type === "s3" ? each.endpoint : ""} ${destinationLocation(each, "")}`;
  return placeOf(a) === placeOf(b);
}

/** Returns the passphrase for volume data, which is always encrypted. Throws RangeError if there is none. */
export function requirePassphrase({ passphrase }: Pick<Policy, "passphrase">): string {
  if (passphrase) return passphrase;
  throw new RangeError(
    'backups with volume data need a passphrase: set one with "trivet backups schedule --passphrase-file FILE"',
  );
}

/** Returns the time after which a backup is aborted. */
export function timeoutHours({ volumes }: Pick<Policy, "volumes">): number {
  return volumes ? 24 : 2;
}
