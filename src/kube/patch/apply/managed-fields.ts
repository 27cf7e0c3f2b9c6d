/**
 * Tracks field ownership in metadata.managedFields on every write, and implements server-side apply, which uses
 * ownership to detect conflicts, share fields and prune them. Upstream's chain of field managers (k8s.io/apimachinery,
 * pkg/util/managedfields) is one function per operation here.
 *
 * A manager's fields are recorded in the API version that it wrote, so changes are computed in each manager's version.
 * If conversion needs a webhook, the request's version is used for all managers.
 */
import type { KubeObject, ManagedFieldsEntry } from "#kube/kinds/object.ts";
import type { Schema } from "#kube/kinds/schema.ts";
import { isExplicitlyEmpty } from "#kube/kinds/decode.ts";
import { findSchema } from "#kube/kinds/schemas.ts";
import { cloneJson, equalJson, isObject } from "#lib/base/json.ts";
import { differingFields, fieldsOf } from "./compare.ts";
import { conflictError, withoutFields } from "./conflict.ts";
import type { OwnedConflict } from "./conflict.ts";
import { difference, emptySet, intersection, isEmpty, recursiveDifference, union } from "./field-set.ts";
import type { FieldSet } from "./field-set.ts";
import { unchangedLastAppliedFields, refreshLastApplied } from "./last-applied.ts";
import {
  capUpdateManagers,
  decodeManagers,
  encodeManagers,
  idOf,
  identityOf,
  parseEntries,
} from "./managers.ts";
import type { Manager, Managers, Versions } from "./managers.ts";
import { mergeConfig } from "./merge.ts";
import { prune } from "./prune.ts";
import { resolveSchema } from "./schema-tree.ts";
import type { SchemaLookup } from "./schema-tree.ts";
import { PathElementError } from "./typed-shape.ts";
import { requireTyped } from "./validate-typed.ts";

interface FieldsRequest {
  /** The field manager's name. */
  manager: string;
  /** "status", "scale", …; undefined or empty for the resource itself. */
  subresource?: string | undefined;
  /** The API version of the request's objects. */
  apiVersion: string;
  schema: Schema | undefined;
  /**
   * The time in RFC 3339, in whole seconds. If undefined, as for writes to /scale, the entry keeps its previous time,
   * if any.
   */
  now: string | undefined;
  /** Dotted paths of the fields that this endpoint never changes. Its writers never own them. */
  resetFields?: readonly string[] | undefined;
  lookup?: SchemaLookup;
  /** Undefined if the kind has a single version, or if all versions are treated as the request's. */
  versions?: Versions | undefined;
  /** An empty object of the kind, which a new object is compared with. Defaults to {}. */
  blank?: Record<string, unknown> | undefined;
}

export interface UpdateFieldsRequest extends FieldsRequest {
  /** The stored object, or undefined on create. It is not modified. */
  live: KubeObject | undefined;
  /** The object to be stored, decoded and defaulted. Its metadata.managedFields is replaced. */
  updated: KubeObject;
  operation?: "Update";
}

/** Records a create, update or patch in `updated.metadata.managedFields`. */
export function updateManagedFields(request: UpdateFieldsRequest): void {
  const { live, updated, subresource } = request;
  const requested = updated.metadata?.managedFields;
  if (updated.metadata === undefined) return;
  const isSubresource = subresource !== undefined && subresource !== "";
  const managers = initialManagers(live, updated, requested, isSubresource);
  setManagedFields(updated, undefined);
  // An existing object without managers stays untracked until its next apply.
  if (managers.size === 0 && live?.metadata.uid !== undefined) return;
  try {
    setManagedFields(
      updated,
      encodeManagers(capUpdateManagers(trackUpdate(request, live, updated, managers))),
    );
  } catch (error) {
    // Ownership cannot be determined if list elements are missing their keys, so tracking stops.
    if (!(error instanceof PathElementError)) throw error;
  }
}

export interface ApplyRequest extends FieldsRequest {
  /** The stored object, or undefined if the apply creates it. It is not modified. */
  live: KubeObject | undefined;
  /** The applied configuration. It must not contain managedFields. */
  applied: KubeObject;
  force: boolean;
}

/**
 * Performs a server-side apply. Merges the configuration into the live object, removes fields that the manager no
 * longer applies and no other manager owns, and updates managedFields. Unless forced, throws Conflict with one cause
 * for each changed field that another manager owns. The result is not defaulted.
 */
export function applyPatch(request: ApplyRequest): KubeObject {
  const { live, applied, manager, subresource, apiVersion, schema, now, lookup = findSchema } = request;
  const resolved = resolveSchema(schema, lookup);
  const configuration = withoutManagedFields(applied);
  const base = withoutManagedFields(live ?? { apiVersion, metadata: {} });
  let managers = decodeManagers(live?.metadata.managedFields) ?? new Map<string, Manager>();
  if (managers.size === 0)
    requireTyped(
      base,
      resolved,
      lookup,
      "failed to create manager for existing fields: failed to convert new object OBJECT to smd typed",
      true,
    );
  requireTyped(configuration, resolved, lookup, "failed to create typed patch object OBJECT");
  requireTyped(base, resolved, lookup, "failed to create typed live object OBJECT", true);
  if (managers.size === 0 && live !== undefined)
    managers = trackUpdate({ ...request, manager: "before-first-apply" }, undefined, live, managers);

  const identity = identityOf({ manager, operation: "Apply", subresource: subresource ?? "" });
  const id = idOf(identity);
  const last = managers.get(id);
  const ignored = setOf(request.resetFields);
  const applier: Manager = {
    entry: identity,
    apiVersion,
    fields: recursiveDifference(fieldsOf(configuration, resolved, lookup), ignored),
    time: last?.time,
  };
  const owners = new Map(managers).set(id, applier);
  const merged = prune(
    mergeConfig(base, configuration, resolved, lookup) as KubeObject,
    last,
    owners,
    request,
    lookup,
  );

  const changes = changesByVersion(request, base, merged);
  const conflicts = conflictsOf(owners, id, changes);
  if (!request.force && conflicts.length > 0) {
    // kubectl may take ownership of fields that its client-side apply set earlier.
    const allowed =
      manager === "kubectl" && live !== undefined
        ? unchangedLastAppliedFields(live, resolved, lookup)
        : undefined;
    const remaining = allowed === undefined ? conflicts : withoutFields(conflicts, allowed);
    if (remaining.length > 0)
      throw conflictError(remaining, subresource === "scale" ? "autoscaling/v1" : undefined);
  }
  const isNoop = live !== undefined && equalJson(base, merged);
  const result = cloneJson(isNoop ? base : merged);
  const finalManagers = releaseChangedFields(owners, id, changes);
  const self = finalManagers.get(id);
  if (self !== undefined) {
    const fields = difference(self.fields, systemFields);
    if (isEmpty(fields)) finalManagers.delete(id);
    else finalManagers.set(id, { ...self, fields, time: isNoop ? self.time : (now ?? self.time) });
  }
  result.metadata = withoutNulls(result.metadata ?? {});
  if (manager === "kubectl") refreshLastApplied(result, configuration);
  setManagedFields(result, encodeManagers(finalManagers));
  return result;
}

/**
 * Restores the timestamps in managedFields if nothing else has changed, so that the write becomes a no-op. Call this
 * last, just before an update or patch is stored.
 */
export function keepTimesIfUnchanged(updated: KubeObject, live: KubeObject): void {
  const before = live.metadata.managedFields;
  const after = updated.metadata.managedFields;
  if (before === undefined || after?.length !== before.length) return;
  const withoutTime = (entries: readonly ManagedFieldsEntry[]) =>
    entries.map(({ time: _time, ...rest }) => rest);
  if (!equalJson(withoutTime(before), withoutTime(after))) return;
  if (equalJson(withoutManagedFields(live), withoutManagedFields(updated)))
    updated.metadata.managedFields = cloneJson(before);
}

/** Returns true if any manager owns the field at the dotted path. */
export function isOwned(object: KubeObject, path: string): boolean {
  const field = setOf([path.replace(/^\./, "")]);
  const managers = decodeManagers(object.metadata.managedFields) ?? new Map<string, Manager>();
  return [...managers.values()].some(({ fields }) => !isEmpty(intersection(fields, field)));
}

/** Returns the managers after the request's manager has changed `live` to `updated`. */
function trackUpdate(
  request: FieldsRequest,
  live: KubeObject | undefined,
  updated: KubeObject,
  managers: Managers,
): Managers {
  const { apiVersion, manager, subresource } = request;
  const before = live ?? { apiVersion, metadata: {}, ...request.blank };
  const changesIn = changesByVersion(request, withoutManagedFields(before), withoutManagedFields(updated));
  const changes = changesIn(apiVersion) ?? noChanges;
  const result = releaseChangedFields(managers, undefined, changesIn);
  const acquired = difference(changes.written, systemFields);
  if (isEmpty(acquired)) return result;
  const identity = identityOf({ manager, operation: "Update", apiVersion, subresource: subresource ?? "" });
  const id = idOf(identity);
  const known = result.get(id);
  result.set(id, {
    entry: identity,
    apiVersion,
    fields: known === undefined ? acquired : union(known.fields, acquired),
    time: request.now ?? known?.time,
  });
  return result;
}

interface Comparison {
  /** The fields that were added or modified. */
  written: FieldSet;
  /** The fields that were removed or modified. */
  lost: FieldSet;
}

const noChanges: Comparison = { written: {}, lost: {} };

/** Returns the changed fields in an API version, or undefined if that version is not served. */
type Changes = (apiVersion: string) => Comparison | undefined;

function changesByVersion(request: FieldsRequest, before: KubeObject, after: KubeObject): Changes {
  const { versions, lookup = findSchema } = request;
  const ignored = setOf(request.resetFields);
  const known = new Map<string, Comparison | undefined>();
  const compareIn = (apiVersion: string): Comparison | undefined => {
    const isRequestVersion = versions === undefined || apiVersion === request.apiVersion;
    const version = isRequestVersion ? request : versions.find(apiVersion);
    if (version === undefined) return undefined;
    const converted = (object: KubeObject) =>
      isRequestVersion ? object : versions.convert(object, apiVersion);
    const schema = resolveSchema(version.schema, lookup);
    const { left, right } = differingFields(converted(before), converted(after), schema, lookup);
    return { lost: recursiveDifference(left, ignored), written: recursiveDifference(right, ignored) };
  };
  return (apiVersion) => known.getOrInsertComputed(apiVersion, compareIn);
}

/**
 * Removes changed and deleted fields from every manager except `self`, and drops managers whose version is no longer
 * served or that have no fields left.
 */
function releaseChangedFields(
  managers: Managers,
  self: string | undefined,
  changesIn: Changes,
): Map<string, Manager> {
  const result = new Map<string, Manager>();
  for (const [id, each] of managers) {
    const changes = id === self ? noChanges : changesIn(each.apiVersion);
    if (changes === undefined) continue;
    const fields = difference(difference(each.fields, changes.lost), changes.written);
    if (!isEmpty(fields)) result.set(id, { ...each, fields });
  }
  return result;
}

function conflictsOf(managers: Managers, self: string, changesIn: Changes): OwnedConflict[] {
  const result: OwnedConflict[] = [];
  for (const [id, manager] of managers) {
    const changes = id === self ? undefined : changesIn(manager.apiVersion);
    if (changes === undefined) continue;
    const fields = intersection(manager.fields, changes.written);
    if (!isEmpty(fields)) result.push({ id, manager, fields });
  }
  return result;
}

/**
 * Returns the managers that a write starts from: those in the request, which is how clients edit managedFields, or else
 * the live ones. A single empty entry clears all managers.
 */
function initialManagers(
  live: KubeObject | undefined,
  updated: KubeObject,
  requested: readonly ManagedFieldsEntry[] | undefined,
  isSubresource: boolean,
): Managers {
  const current = () => decodeManagers(live?.metadata.managedFields) ?? new Map<string, Manager>();
  if (isSubresource) return current();
  const [only] = requested ?? [];
  if (isExplicitlyEmpty(updated.metadata, "managedFields")) return new Map();
  if (requested?.length === 1 && only !== undefined && Object.keys(only).length === 0) return new Map();
  // Fast path: most clients send back the entries that they read, which need no parsing.
  if (equalJson(requested, live?.metadata.managedFields)) return current();
  const entries = parseEntries(requested);
  const sent = typeof entries === "string" ? undefined : decodeManagers(entries);
  return sent === undefined || sent.size === 0 ? current() : sent;
}

function setOf(paths: readonly string[] = []): FieldSet {
  return paths
    .map((path) => path.split(".").reduceRight((child, name) => ({ [`f:${name}`]: child }), emptySet))
    .reduce(union, emptySet);
}

/** Fields that only the server sets. No manager owns them. */
const systemFields: FieldSet = setOf([
  "apiVersion",
  "kind",
  "metadata",
  "metadata.name",
  "metadata.namespace",
  "metadata.creationTimestamp",
  "metadata.selfLink",
  "metadata.uid",
  "metadata.clusterName",
  "metadata.generation",
  "metadata.managedFields",
  "metadata.resourceVersion",
]);

/** Removes the nulls that pruning leaves in place of emptied fields. */
function withoutNulls<T extends object>(object: T): T {
  return Object.fromEntries(Object.entries(object).filter(([, value]) => value !== null)) as T;
}

function withoutManagedFields(object: KubeObject): KubeObject {
  if (!isObject(object.metadata) || object.metadata.managedFields === undefined) return object;
  const { managedFields: _managedFields, ...metadata } = object.metadata;
  return { ...object, metadata };
}

function setManagedFields(object: KubeObject, entries: ManagedFieldsEntry[] | undefined): void {
  if (entries !== undefined) object.metadata.managedFields = entries;
  else delete object.metadata.managedFields;
}
