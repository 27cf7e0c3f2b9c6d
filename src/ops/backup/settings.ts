/** Builds a backup policy from flags or from the configuration file. Omitted settings keep their current values. */
import { isAbsolute, resolve } from "node:path";
import { isDeepStrictEqual } from "node:util";
import { readInput } from "#kube/config-file/input-file.ts";
import type { Destination, Policy } from "./policy.ts";
import { destinationLocation, isSamePlace, requirePassphrase } from "./policy.ts";
import { parseRetention, formatRetention } from "./retention.ts";
import type { BucketSettings } from "./s3/bucket-settings.ts";
import { resolveBucket } from "./s3/bucket-settings.ts";
import { parseSchedule } from "./schedule.ts";

export interface BackupSettings extends BucketSettings {
  schedule?: string | undefined;
  /** Unless this is set, the schedule "off" also turns off the default daily backups. */
  keepsDaily?: boolean;
  /** An absolute directory, or s3://BUCKET/PREFIX. */
  to?: string | undefined;
  /** Ends a pause although the location stays. A configuration file does not, because it is restored too. */
  resumes?: boolean;
  keep?: string | number | undefined;
  /** A file path, or "off" to disable encryption. */
  passphraseFile?: string | undefined;
  /** If it is omitted, an earlier choice lasts until the location changes or a passphrase is set. */
  unencrypted?: boolean | undefined;
  volumes?: boolean | undefined;
}

const minPassphraseLength = 12;

/** Reads the files that the settings name. Throws a one-line error if a setting is invalid. */
export function resolvePolicy(settings: BackupSettings, current: Policy, environment = process.env): Policy {
  const schedule = settings.schedule?.trim() ?? current.schedule;
  parseSchedule(schedule);
  const { passphraseFile: file } = settings;
  const passphrase = file === "off" ? undefined : (readPassphrase(file) ?? current.passphrase);
  const volumes = settings.volumes ?? current.volumes;
  if (volumes) requirePassphrase({ passphrase });
  const destination = resolveDestination(settings, current.destination, environment);
  const keepsPlace = isSamePlace(destination, current.destination);
  const unencrypted = settings.unencrypted ?? (keepsPlace && current.unencrypted);
  return {
    schedule,
    keep: settings.keep === undefined ? current.keep : parseRetention(String(settings.keep)),
    destination,
    ...(passphrase === undefined ? unencrypted && { unencrypted } : { passphrase }),
    ...(volumes === undefined ? {} : { volumes }),
    ...(current.isPaused && keepsPlace && !settings.resumes && { isPaused: true }),
  };
}

/** Returns undefined if no file is given. Throws if the file is unreadable or the passphrase is too short. */
export function readPassphrase(file: string | undefined): string | undefined {
  if (file === undefined) return undefined;
  const passphrase = readInput(file).trim();
  if (passphrase.length >= minPassphraseLength) return passphrase;
  throw new Error(`${file} must hold a passphrase of at least ${minPassphraseLength} characters`);
}

export function resolveDestination(
  settings: BackupSettings,
  current: Destination,
  environment = process.env,
): Destination {
  const { to } = settings;
  const currentBucket = current.type === "s3" ? current : undefined;
  if (to?.startsWith("s3://")) return resolveBucket(to, settings, currentBucket, environment);
  // No bucket was specified, so ignore the environment. Unrelated AWS_* variables must not redirect backups.
  if (to === undefined && currentBucket !== undefined)
    return resolveBucket(destinationLocation(currentBucket, ""), settings, currentBucket, {});
  if (to !== undefined && !isAbsolute(to))
    throw new Error("the backup location must be an absolute directory or s3://BUCKET/PREFIX");
  if (Object.entries(settings).some(([key, value]) => key.startsWith("s3") && value))
    throw new Error("the S3 settings need a bucket, given as s3://BUCKET/PREFIX");
  return to === undefined ? current : { type: "directory", path: resolve(to) };
}

/** Returns one line for each difference. The lines contain no credentials. */
export function policyChanges(before: Policy, after: Policy, dataDir: string): string[] {
  const summarize = ({
    schedule,
    keep,
    destination,
    volumes,
    unencrypted,
  }: Policy): Record<string, string> => ({
    schedule,
    destination: destinationLocation(destination, dataDir),
    retention: formatRetention(keep),
    "upload without a passphrase": unencrypted ? "allowed" : "refused",
    "volume data": volumes ? "on" : "off",
  });
  const old = summarize(before);
  const changes = Object.entries(summarize(after))
    .filter(([field, value]) => value !== old[field])
    .map(([field, value]) => `backup ${field}: ${old[field]} -> ${value}`);
  if (before.isPaused && !after.isPaused) changes.push("backups: resumed");
  if (before.passphrase !== after.passphrase)
    changes.push(`backup passphrase: ${after.passphrase === undefined ? "removed" : "set"}`);
  const [from, to] = [before.destination, after.destination];
  if (from.type === "s3" && to.type === "s3")
    for (const field of ["endpoint", "region", "addressing", "credentials", "ca"] as const)
      if (!isDeepStrictEqual(from[field], to[field])) changes.push(`backup S3 ${field}: changed`);
  return changes;
}
