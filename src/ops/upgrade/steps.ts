/**
 * Defines the steps that `trivet upgrade` runs on each node. The CLI and the node may run different releases, so steps
 * and fields may be added but never changed or removed. Every step is idempotent.
 */
import * as v from "valibot";
import type { NodeRole } from "#cluster/state/token.ts";
import type { PackageKind, ReleaseFacts, ReleaseManifest } from "#release/manifest.ts";

export interface NodeSteps {
  /** Returns the node's state, after waiting for any move in progress. */
  inspect(): Promise<NodeFacts>;
  /** Unpacks the release next to the running one, checks that it can run, and returns its findings. */
  stage(release: ReleaseName, content?: PackageContent): Promise<Findings>;
  /**
   * Switches the node to another release, and resolves once that has started. The node completes the move or rolls
   * back, even if the caller exits.
   */
  move(move: Move): Promise<void>;
  /** Makes the running release final: installs its package and removes the rollback release. */
  finish(): Promise<void>;
  /** Reboots the machine, unless its boot ID is no longer this one. */
  reboot(bootId: string): Promise<void>;
}

export const releaseNameSchema = v.object({
  version: v.string(),
  /** The package's checksum. If absent, the name refers to the release that is installed on the host. */
  sha256: v.exactOptional(v.string()),
});
export type ReleaseName = v.InferOutput<typeof releaseNameSchema>;

export interface PackageContent {
  sizeBytes: number;
  read(): AsyncIterable<Uint8Array>;
}

/** The result of a release's own checks (`release-checks.ts`). Each entry is one line. */
export const findingsSchema = v.object({
  /** Problems that block the upgrade unless `--force` is given. */
  risks: v.array(v.string()),
  notes: v.array(v.string()),
});
export type Findings = v.InferOutput<typeof findingsSchema>;

export const moveSchema = v.object({
  id: v.string(),
  to: v.union([releaseNameSchema, v.literal("previous")]),
  /** How long the node may take to be Ready again. */
  timeoutMs: v.number(),
  /** Proceed even if the node's pods cannot be listed. */
  isForced: v.boolean(),
});
export type Move = v.InferOutput<typeof moveSchema>;

export const moveOutcomeSchema = v.object({ id: v.string(), failure: v.exactOptional(v.string()) });
export type MoveOutcome = v.InferOutput<typeof moveOutcomeSchema>;

/** Accepts values that a newer release adds. */
const openEnum = <T extends string>() => v.custom<T>((value) => typeof value === "string");

export const factsSchema = v.object({
  name: v.string(),
  role: openEnum<NodeRole>(),
  /** The running version. */
  version: v.string(),
  /** The host's `trivet` command. `kind` is absent for a Git clone. */
  installed: v.object({ version: v.string(), kind: v.optional(openEnum<PackageKind>()) }),
  architecture: v.string(),
  glibc: v.string(),
  nodeVersion: v.string(),
  freeBytes: v.number(),
  /** The format version of the datastore on disk. Absent if the node has no copy of it. */
  storedFormat: v.optional(v.number()),
  /** Whether the node has recorded migrations, after which an earlier release must not run on its data. */
  isMigrated: v.optional(v.boolean()),
  /** This and `boot` are absent if the node is too old, which the plan must still be able to report. */
  keys: v.optional(v.object({ generation: v.number(), isRotating: v.boolean() })),
  /** `blocker` says why the machine must not be rebooted. */
  boot: v.optional(
    v.object({ id: v.string(), isRebootRequired: v.boolean(), blocker: v.optional(v.string()) }),
  ),
  /** Versions that are already staged. */
  staged: v.array(v.string()),
  /** Whether the files of the running release are available for a rollback. */
  canRollBack: v.boolean(),
  /** The version before an unfinished upgrade. */
  previous: v.optional(v.string()),
  lastMove: v.optional(moveOutcomeSchema),
});
export type NodeFacts = v.InferOutput<typeof factsSchema> & { notReadyReason: string | undefined };

/** The release that a node is upgraded to. */
export interface Target {
  manifest: ReleaseFacts & { version: string } & Partial<ReleaseManifest>;
  /** If absent, the release that is installed on the host is used. */
  package?: { file: string; sha256: string; unpackedBytes: number };
}
