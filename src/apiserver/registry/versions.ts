/**
 * Converts objects between API versions: to the requested version on reads, and to the storage version on writes.
 * Built-in kinds are converted synchronously during encoding. Only conversion webhooks are asynchronous.
 */
import type { KubeObject } from "#kube/kinds/object.ts";
import { findSchema } from "#kube/kinds/schemas.ts";
import type { Versions } from "#kube/patch/apply/managers.ts";
import { cloneJson } from "#lib/base/json.ts";
import type { Entry } from "./cache/entry.ts";
import { areLoaded } from "./cache/entry-reader.ts";
import type { EntryReader } from "./cache/entry-reader.ts";
import type { ListedEntry } from "./cache/evictable-entry.ts";
import { storedOf } from "./stored.ts";
import type { Resource, ResourceRegistry } from "./registry.ts";
import { entryObject } from "./served-entry.ts";
import type { CurrentState } from "./object-store.ts";

/** Prepares entries for encoding. A conversion webhook is called at most once for all of them. */
export type LoadEntries = (entries: readonly ListedEntry[]) => Promise<readonly Entry[]>;

/** Returns the function that reads and converts entries that were current at `revision`. */
export function entryLoader(reader: EntryReader, resource: Resource, revision: number): LoadEntries {
  const { cache } = storedOf(resource);
  return async (entries) => {
    const values = areLoaded(entries) ? entries : await reader.readAll(cache, entries, revision);
    return resource.converted === undefined ? values : resource.converted.convert(values);
  };
}

/** Returns the object in the resource's version. The caller may modify it. */
export async function servedObject(resource: Resource, entry: Entry): Promise<KubeObject> {
  const [served] = (await resource.converted?.convert([entry])) ?? [];
  return entryObject(resource, served ?? entry);
}

/** Returns the object that an update starts from. This is `current.object` itself if no conversion is needed. */
export async function liveObject(resource: Resource, current: CurrentState): Promise<KubeObject> {
  const isStored = resource.conversion === undefined && resource.converted === undefined;
  return isStored ? current.object : servedObject(resource, current.entry);
}

/** Converts an object from the resource's version to the storage version. */
export async function storedObject(resource: Resource, object: KubeObject): Promise<KubeObject> {
  if (resource.conversion !== undefined) return resource.conversion.toStorage(object);
  return resource.converted === undefined ? object : resource.converted.toStorage(object);
}

/** Converts an object between two resources that share the same storage. */
export async function convertObject(from: Resource, to: Resource, object: KubeObject): Promise<KubeObject> {
  if (from === to) return object;
  if (to.converted !== undefined) return to.converted.toServed(object);
  const stored = await storedObject(from, cloneJson(object));
  return to.conversion === undefined ? stored : to.conversion.fromStorage(stored);
}

/**
 * Provides the schemas and conversions that track field ownership across versions. Returns undefined if the resource
 * uses a conversion webhook.
 */
export function versionsOf(registry: ResourceRegistry, resource: Resource): Versions | undefined {
  const find = (apiVersion: string): Resource | undefined => {
    const [version = "", group = ""] = apiVersion.split("/").toReversed();
    return registry.find(group, version, resource.kind.plural);
  };
  if (resource.converted !== undefined) return undefined;
  return {
    find(apiVersion) {
      const found = find(apiVersion);
      return found && { schema: found.schema ?? findSchema(found.kind.schemaName) };
    },
    convert(part, apiVersion) {
      // After fields are removed, an object may have no metadata, and emptied fields are null.
      const withMetadata = { ...part, metadata: part.metadata ?? {} };
      const object = resource.custom ? cloneJson(withMetadata) : withoutNulls(withMetadata);
      const from = find(object.apiVersion ?? "")?.conversion;
      const stored = from === undefined ? object : from.toStorage(object);
      return find(apiVersion)?.conversion?.fromStorage(cloneJson(stored)) ?? stored;
    },
  };
}

/** Returns a deep copy without null members. */
function withoutNulls<T>(value: T): T {
  if (Array.isArray(value)) return value.map(withoutNulls) as T;
  if (typeof value !== "object" || value === null) return value;
  const members = Object.entries(value).filter(([, each]) => each !== null);
  return Object.fromEntries(members.map(([key, each]) => [key, withoutNulls(each)])) as T;
}
