/**
 * Defines the stored format of a custom add-on: manifests or a Helm chart that a user has installed with `trivet
 * enable`. It is one Secret in kube-system, because manifests contain credentials and are applied with cluster-admin
 * permissions. The CLI writes `spec`, `objects` and a chart's `values`, and the leader writes `status`.
 */
import * as v from "valibot";
import { parseObjectsJson } from "#lib/base/validate.ts";
import type { Schema } from "#lib/base/validate.ts";
import type { KubeObject } from "#kube/kinds/object.ts";
import { settingsNamespace } from "#kube/contracts/settings.ts";

export const recordType = "trivet.dev/addon.v1";
export const recordSelection = { namespace: settingsNamespace, fieldSelector: `type=${recordType}` };
export const recordPrefix = "trivet-addon.";

export interface RecordSecret extends KubeObject {
  data?: { spec?: string; objects?: string; values?: string; status?: string };
}

const specSchema = v.object({
  /** Incremented on each change, like metadata.generation, so that the status can refer to one spec. */
  revision: v.pipe(v.number(), v.integer()),
  /** Identifies the source across versions: a directory's path or a chart's name. */
  origin: v.string(),
  description: v.string(),
  /** The namespace for objects that do not set one. */
  namespace: v.string(),
  /** A hash of all inputs from which the objects were rendered. */
  digest: v.string(),
  /** Named as in Helm's hook events, such as "pre-install". */
  operation: v.picklist(["install", "upgrade", "delete"]),
  runsHooks: v.boolean(),
});
export type AddonSpec = v.InferOutput<typeof specSchema>;

const referenceSchema = v.object({
  apiVersion: v.string(),
  kind: v.string(),
  namespace: v.optional(v.string()),
  name: v.string(),
  uid: v.optional(v.string()),
});
export type ObjectReference = v.InferOutput<typeof referenceSchema>;

/** A field that drift correction leaves to another writer. */
const cededFieldSchema = v.object({
  /** The field's path, as FieldsV1 elements. */
  path: v.pipe(v.array(v.string()), v.readonly()),
  /** The writer's field manager. Empty if the writer removes the field. */
  manager: v.string(),
  /** Set if the manager does not identify one writer, as with kubectl. Any other value is still corrected. */
  valueHash: v.exactOptional(v.string()),
});
export type CededField = v.InferOutput<typeof cededFieldSchema>;

const inventoryEntrySchema = v.object({
  ...referenceSchema.entries,
  ceded: v.optional(v.array(cededFieldSchema)),
});
export type InventoryEntry = v.InferOutput<typeof inventoryEntrySchema>;

/** The released format. `waitsFor` and `trouble` (the last error) are "" if there is nothing to report. */
const statusSchema = v.object({
  /** The revision to which `waitsFor`, `trouble` and `eventsDone` refer. */
  observedRevision: v.number(),
  /** The last revision that was applied completely, or 0. */
  appliedRevision: v.number(),
  waitsFor: v.string(),
  trouble: v.string(),
  eventsDone: v.array(v.string()),
  /** Every object that the add-on may have created, recorded before its creation. No other object is ever deleted. */
  inventory: v.array(inventoryEntrySchema),
});
type StoredStatus = v.InferOutput<typeof statusSchema>;

export interface AddonStatus extends Omit<StoredStatus, "waitsFor" | "trouble"> {
  /** Completes the phrase "waiting for". Undefined if the last reconciliation did not have to wait. */
  waitsFor: string | undefined;
  /** Undefined unless the last reconciliation failed. */
  error: string | undefined;
}

export interface AddonRecord {
  name: string;
  spec: AddonSpec;
  status: AddonStatus;
}

export function nameOf(secret: RecordSecret): string {
  return (secret.metadata.name ?? "").slice(recordPrefix.length);
}

/** Throws if the Secret is corrupt. */
export function decodeRecord(secret: RecordSecret): AddonRecord {
  const fresh = {
    observedRevision: 0,
    appliedRevision: 0,
    waitsFor: undefined,
    error: undefined,
    eventsDone: [],
    inventory: [],
  };
  try {
    const spec = decode(specSchema, secret, "spec");
    const status = secret.data?.status === undefined ? fresh : decodeStatus(secret);
    return { name: nameOf(secret), spec, status };
  } catch (cause) {
    const path = `${settingsNamespace}/${secret.metadata.name}`;
    throw new Error(`Secret ${path} is corrupt: delete it and enable the add-on again`, { cause });
  }
}

export function isReconciled({ spec, status }: AddonRecord): boolean {
  return (
    status.appliedRevision === spec.revision && status.error === undefined && status.waitsFor === undefined
  );
}

export function encodeSpec(spec: AddonSpec): string {
  return encode(spec);
}

/** Keeps the released field order, because the controller compares encoded statuses to skip needless writes. */
export function encodeStatus(status: AddonStatus): string {
  const { observedRevision, appliedRevision, waitsFor = "", error, ...rest } = status;
  return encode({ observedRevision, appliedRevision, waitsFor, trouble: toTroubleField(error), ...rest });
}

/** Converts an error to the released `trouble` field, in which "" means that there is no error. */
export function toTroubleField(error: string | undefined): string {
  return error === undefined ? "" : error || "unknown error";
}

function decodeStatus(secret: RecordSecret): AddonStatus {
  const { waitsFor, trouble, ...rest } = decode(statusSchema, secret, "status");
  return { ...rest, waitsFor: waitsFor || undefined, error: trouble || undefined };
}

function encode(value: AddonSpec | StoredStatus): string {
  return Buffer.from(JSON.stringify(value)).toString("base64");
}

function decode<T>(schema: Schema<T>, { data }: RecordSecret, key: "spec" | "status"): T {
  return parseObjectsJson(schema, Buffer.from(data?.[key] ?? "", "base64"), `add-on ${key}`);
}
