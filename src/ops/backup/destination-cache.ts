/** Caches the backup destination on the node's disk, so that backups can be found while the cluster is down. */
import { join } from "node:path";
import * as v from "valibot";
import { readIfExists, removeDurably, writeFileAtomicSync } from "#lib/host/files.ts";
import { tryParseJson } from "#lib/base/validate.ts";
import { destinationSchema } from "./policy.ts";

const cacheSchema = v.object({
  cluster: v.string(),
  destination: destinationSchema,
  isPaused: v.optional(v.boolean()),
});
export type CachedDestination = v.InferOutput<typeof cacheSchema>;

/** Writes the file only if its content has changed. An undefined `entry` removes it. */
export function writeDestinationCache(dataDir: string, entry: CachedDestination | undefined): void {
  const path = cachePath(dataDir);
  if (entry === undefined) removeDurably(path);
  else if (readIfExists(path) !== JSON.stringify(entry)) writeFileAtomicSync(path, JSON.stringify(entry));
}

/** Returns undefined if the file is missing or corrupt, because a corrupt cache must not block a restore. */
export function readDestinationCache(dataDir: string): CachedDestination | undefined {
  return tryParseJson(cacheSchema, readIfExists(cachePath(dataDir)) ?? "");
}

function cachePath(dataDir: string): string {
  return join(dataDir, "backup-destination.json");
}
