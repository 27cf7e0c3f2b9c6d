/** The durable state of a migration, in the data directory. It is written before the effects that it describes. */
import { rmSync } from "node:fs";
import { join } from "node:path";
import * as v from "valibot";
import { parseJson } from "#lib/base/validate.ts";
import { readIfExists, writeFileAtomicSync } from "#lib/host/files.ts";
import { observationSchema } from "#migration/compare/observation.ts";

/** The phases run in this order, and can be repeated. `release` and `start` do nothing in a move to other machines. */
export const phases = ["copy", "stop", "sync", "release", "start", "write", "compare", "done"] as const;
export type Phase = (typeof phases)[number];

const text = v.optional(v.string());
const pairs = v.optional(v.record(v.string(), v.string()));

/** The flags that a later run inherits. */
const optionsSchema = v.object({
  context: text,
  sshUser: text,
  sshKey: text,
  sshConfig: text,
  config: text,
  node: pairs,
  volumeParameter: pairs,
  acceptLostProtections: v.optional(v.boolean()),
  keepExisting: v.optional(v.boolean()),
  acceptDifferences: v.optional(v.boolean()),
  skipRouteChecks: v.optional(v.boolean()),
});

const volumeSchema = v.object({
  /** The name of the PersistentVolume. */
  volume: v.string(),
  sourceNode: v.string(),
  path: v.string(),
  targetNode: v.string(),
  /** The ID of Trivet's local volume. Without one, the copy is at `path` on the target node. */
  id: text,
  /** The identity of the directory at `path` when it was empty. Any other directory there is the user's. */
  directory: text,
  usedBytes: v.number(),
  /** See `verifyLive`. */
  verifiedUntil: v.optional(v.number()),
});

const imageSchema = v.object({
  name: v.string(),
  digest: v.string(),
  isSourceOnly: v.boolean(),
  isRequired: v.boolean(),
  /** The exported archive, until it has been imported. */
  file: text,
});

const stateSchema = v.object({
  id: v.string(),
  phase: v.picklist(phases),
  /** An abort first empties Trivet, and then resumes the source. */
  aborting: v.optional(v.picklist(["target", "source"])),
  kubeconfig: v.string(),
  sourceId: v.string(),
  distribution: v.picklist(["microk8s", "k3s", "kubernetes"]),
  isSameMachine: v.boolean(),
  options: optionsSchema,
  volumes: v.array(volumeSchema),
  images: v.array(imageSchema),
  /** The workloads that had a Ready pod before the source was stopped. */
  serving: v.array(v.string()),
  /** How the source behaved just before it was stopped. */
  observations: v.optional(v.array(observationSchema)),
  /** The result of the last comparison. */
  hasDifferences: v.optional(v.boolean()),
  /** The paths on the source's nodes whose data has no copy. */
  uncopiedPaths: v.optional(v.array(v.string())),
  /** Trivet's load balancer pool before the migration extended it. */
  previousPool: text,
  /** The distribution's settings that a node on the same machine gets. */
  imported: v.optional(
    v.object({
      flags: v.record(v.string(), v.array(v.string())),
      kubelet: v.record(v.string(), v.union([v.number(), v.array(v.string())])),
    }),
  ),
  /** The zone of the source's host, in which its CronJobs ran. */
  timeZone: text,
});

export type MigrationOptions = v.InferOutput<typeof optionsSchema>;
export type VolumeCopy = v.InferOutput<typeof volumeSchema>;
export type ImageCopy = v.InferOutput<typeof imageSchema>;
export type MigrationState = v.InferOutput<typeof stateSchema>;

export function migrationPaths(
  dataDir: string,
): Record<"directory" | "state" | "snapshot" | "images", string> {
  const directory = join(dataDir, "migration");
  return {
    directory,
    state: join(directory, "state.json"),
    snapshot: join(directory, "objects.sealed"),
    images: join(directory, "images"),
  };
}

export function readState(dataDir: string): MigrationState | undefined {
  const path = migrationPaths(dataDir).state;
  const json = readIfExists(path);
  return json === undefined ? undefined : parseJson(stateSchema, json, path);
}

export function saveState({ dataDir, state }: { dataDir: string; state: MigrationState }): void {
  writeFileAtomicSync(migrationPaths(dataDir).state, `${JSON.stringify(state, undefined, 2)}\n`);
}

export function removeWorkFiles(dataDir: string): void {
  const { snapshot, images } = migrationPaths(dataDir);
  for (const path of [snapshot, images]) rmSync(path, { recursive: true, force: true });
}

export function hasReached(state: MigrationState, phase: Phase): boolean {
  return phases.indexOf(state.phase) >= phases.indexOf(phase);
}

/** The snap is then stopped, and its commands would advise starting it next to Trivet. */
export function hasReplacedMicrok8s(state: MigrationState | undefined): boolean {
  return (
    state?.distribution === "microk8s" && state.isSameMachine && hasReached(state, "start") && !state.aborting
  );
}
