/** The datastore records of a key rotation: one for the rotation, and one report from each node. */
import * as v from "valibot";
import { StatusError } from "#lib/base/errors.ts";
import { positionSchema } from "#cluster/pki/phases.ts";
import { readStored, updateStored, writeStored } from "#cluster/state/stored-json.ts";
import type { Backend } from "#lib/backend/backend.ts";
import { prefixEnd } from "#lib/backend/key-range.ts";
import { tryParseJson } from "#lib/base/validate.ts";

export const rotationKey = "/trivet/keys/rotation";
const reportPrefix = "/trivet/keys/nodes/";

/** The leader sets this annotation on a worker's Node to `GENERATION/PHASE`, which prompts the worker to catch up. */
export const rotationAnnotation = "trivet.dev/key-rotation";

/** The latest rotation. The record stays when it is done, for the nodes that missed it. */
export const rotationSchema = v.object({
  ...positionSchema.entries,
  /** The fingerprint of the new cluster CA. */
  fingerprint: v.string(),
  startedMs: v.number(),
  finishedMs: v.optional(v.number()),
  /** The new keys, sealed for each node that was a control-plane node at the start. */
  boxes: v.array(v.object({ node: v.string(), box: v.string() })),
  /** The names of the cluster's other secrets that have been replaced. */
  replaced: v.array(v.string()),
  /** Why the next of those secrets could not be replaced. */
  error: v.optional(v.string()),
});
export type Rotation = v.InferOutput<typeof rotationSchema>;

/** A rotation that a restore has interrupted. The record is obsolete once the keys have reached its generation. */
export const interruptedRotationKey = "/trivet/keys/interrupted";
export const interruptedRotationSchema = v.pick(positionSchema, ["generation", "isImmediate"]);
export type InterruptedRotation = v.InferOutput<typeof interruptedRotationSchema>;

/** Each node reports when it starts. No rotation starts while a node has no report. */
const reportSchema = v.object({
  /** The node has stored and installed the keys of this position. */
  position: positionSchema,
  /** The key that a control-plane node's next box is sealed for. */
  publicKey: v.optional(v.string()),
  /** Why the node cannot advance. */
  error: v.optional(v.string()),
});
export type NodeReport = v.InferOutput<typeof reportSchema>;

export function readRotation(backend: Backend): Promise<Rotation | undefined> {
  return readStored(backend, rotationKey, rotationSchema);
}

export function describeInterruptedRotation({ isImmediate }: InterruptedRotation): string {
  const command = `trivet rotate-keys${isImmediate ? " --immediate" : ""} --yes`;
  return `the restored backup is from the middle of a key rotation, so the keys that it was revoking work again: repeat it with "${command}"`;
}

export async function readReports(
  backend: Backend,
  { serializable = false } = {},
): Promise<Map<string, NodeReport | undefined>> {
  const { kvs } = await backend.range({ key: reportPrefix, end: prefixEnd(reportPrefix), serializable });
  return new Map(kvs.map((kv) => [kv.key.slice(reportPrefix.length), tryParseJson(reportSchema, kv.value)]));
}

/** Writes only a change. An undefined `report` deletes the node's record. */
export async function writeReport(
  backend: Backend,
  node: string,
  report: NodeReport | undefined,
): Promise<void> {
  const stored = await readStored(backend, reportPrefix + node, v.unknown());
  if (JSON.stringify(stored) !== JSON.stringify(report))
    await writeStored(backend, reportPrefix + node, report);
}

/** Adds the error to the node's last report. */
export function reportError(backend: Backend, node: string, error: string): Promise<void> {
  return updateStored(backend, reportPrefix + node, reportSchema, (report) => report && { ...report, error });
}

/** Rejects with ServiceUnavailable during a rotation, when the caller's credentials may be about to be retired. */
export async function requireNoRotation(backend: Backend, own: { generation: number }): Promise<void> {
  const rotation = await readRotation(backend);
  if (rotation !== undefined && (rotation.phase !== "done" || rotation.generation > own.generation))
    throw new StatusError(
      "ServiceUnavailable",
      "the cluster is rotating its keys: try again when that is done",
    );
}
