/**
 * Represents metadata.managedFields as a map from a manager's identity (name, operation, version, subresource) to its
 * fields and timestamp. Ordering, identity and the limit on Update managers match upstream's.
 */
import type { KubeObject, ManagedFieldsEntry } from "#kube/kinds/object.ts";
import type { Schema } from "#kube/kinds/schema.ts";
import { isObject } from "#lib/base/json.ts";
import { sortedSet, union } from "./field-set.ts";
import type { FieldSet } from "./field-set.ts";
import { parseFieldSet } from "./parse-field-set.ts";

export interface Manager {
  /** The manager's identity: its entry without fields and time. For an Apply manager, apiVersion is omitted too. */
  entry: ManagedFieldsEntry;
  apiVersion: string;
  fields: FieldSet;
  /** The time in RFC 3339. Undefined for an applier that has never changed the object. */
  time: string | undefined;
}

/** Keyed by `idOf`. Immutable by convention: functions return modified copies. */
export type Managers = ReadonlyMap<string, Manager>;

/** The versions in which the kind is served. */
export interface Versions {
  /** Returns undefined if the version is not served. */
  find(apiVersion: string): { schema: Schema | undefined } | undefined;
  convert(object: KubeObject, apiVersion: string): KubeObject;
}

/** The maximum number of Update managers. Beyond it, the oldest are merged into one entry. */
export const updateManagersMax = 10;

const oldUpdatesManager = "ancient-changes";

/** Returns undefined if an entry is malformed. */
export function decodeManagers(entries: readonly ManagedFieldsEntry[] | undefined): Managers | undefined {
  if (managersProblem(entries) !== undefined) return undefined;
  const result = new Map<string, Manager>();
  for (const entry of Array.isArray(entries) ? entries : []) {
    const identity = identityOf(entry);
    // Only clients can write duplicate entries for a manager. The last one wins.
    result.set(idOf(identity), {
      entry: identity,
      apiVersion: entry.apiVersion ?? "",
      fields: (entry.fieldsV1 ?? {}) as FieldSet,
      time: entry.time,
    });
  }
  return result;
}

/** Parses entries that come from a client or from mutating admission. Returns the error message if one is malformed. */
export function parseEntries(entries: readonly ManagedFieldsEntry[] = []): ManagedFieldsEntry[] | string {
  const problem = managersProblem(entries);
  if (problem !== undefined) return problem;
  const parsed: ManagedFieldsEntry[] = [];
  for (const [index, entry] of entries.entries()) {
    const fieldsV1 = parseFieldSet(entry.fieldsV1);
    if (fieldsV1 === undefined) return `invalid fieldsV1 in managed fields entry ${index}`;
    parsed.push({ ...entry, fieldsV1 });
  }
  return parsed;
}

/** Returns upstream's error message for the first malformed entry. */
function managersProblem(entries: readonly ManagedFieldsEntry[] | undefined): string | undefined {
  for (const [index, entry] of (Array.isArray(entries) ? entries : []).entries()) {
    const { operation, apiVersion = "", fieldsType = "", fieldsV1 } = isObject(entry) ? entry : {};
    if (operation !== "Apply" && operation !== "Update") return "operation must be `Apply` or `Update`";
    if (apiVersion === "") return "apiVersion must not be empty";
    if (fieldsType === "") return `missing fieldsType in managed fields entry ${index}`;
    if (fieldsType !== "FieldsV1")
      return `invalid fieldsType ${JSON.stringify(fieldsType)} in managed fields entry ${index}`;
    if (fieldsV1 !== undefined && !isObject(fieldsV1))
      return `invalid fieldsV1 in managed fields entry ${index}`;
  }
  return undefined;
}

/** Returns the entries in upstream's order, or undefined if there are none. */
export function encodeManagers(managers: Managers): ManagedFieldsEntry[] | undefined {
  if (managers.size === 0) return undefined;
  return [...managers.values()]
    .map(({ entry, apiVersion, fields, time }) => ({
      ...(entry.manager === undefined ? {} : { manager: entry.manager }),
      ...(entry.operation === undefined ? {} : { operation: entry.operation }),
      apiVersion,
      ...(time === undefined ? {} : { time }),
      fieldsType: "FieldsV1" as const,
      fieldsV1: sortedSet(fields),
      ...(entry.subresource === undefined ? {} : { subresource: entry.subresource }),
    }))
    .sort(compareEntries);
}

/** Returns the map key for an identity. Keys sort in the same order as upstream's. */
export function idOf(identity: ManagedFieldsEntry): string {
  return JSON.stringify(identity);
}

export function identityOf(entry: ManagedFieldsEntry): ManagedFieldsEntry {
  const { manager, operation, apiVersion, subresource } = entry;
  return {
    ...(manager === undefined || manager === "" ? {} : { manager }),
    ...(operation === undefined ? {} : { operation }),
    ...(operation === "Apply" || apiVersion === undefined ? {} : { apiVersion }),
    ...(subresource === undefined || subresource === "" ? {} : { subresource }),
  };
}

/** Merges the oldest updaters of each version into one entry until no more than `updateManagersMax` are left. */
export function capUpdateManagers(managers: Managers): Managers {
  const updaters = [...managers.values()].filter((each) => each.entry.operation === "Update");
  if (updaters.length <= updateManagersMax) return managers;
  const byAge = updaters.sort(
    (a, b) => compareText(a.time, b.time) || compareText(idOf(a.entry), idOf(b.entry)),
  );
  const oldest = new Map(byAge.toReversed().map((each) => [each.apiVersion, each]));
  // Merging saves an entry only from the second updater of a version onwards.
  const surplus = byAge
    .filter((each) => each !== oldest.get(each.apiVersion))
    .slice(0, updaters.length - updateManagersMax);
  const result = new Map(managers);
  for (const [apiVersion, group] of Map.groupBy(surplus, (each) => each.apiVersion)) {
    const entry = identityOf({ manager: oldUpdatesManager, operation: "Update", apiVersion });
    const merged = [managers.get(idOf(entry)) ?? oldest.get(apiVersion)!, ...group];
    for (const each of merged) result.delete(idOf(each.entry));
    const fields = merged.map((each) => each.fields).reduce(union);
    result.set(idOf(entry), { entry, apiVersion, fields, time: group.at(-1)!.time });
  }
  return result;
}

function compareEntries(left: ManagedFieldsEntry, right: ManagedFieldsEntry): number {
  return (
    compareText(left.operation, right.operation) ||
    compareText(left.time, right.time) ||
    compareText(left.manager, right.manager) ||
    compareText(left.apiVersion, right.apiVersion) ||
    compareText(left.subresource, right.subresource)
  );
}

function compareText(left = "", right = ""): number {
  return left === right ? 0 : left < right ? -1 : 1;
}
