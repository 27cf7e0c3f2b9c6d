/** Converts stored entries to the requested API version, as bytes or as objects. */
import type { KubeObject } from "#kube/kinds/object.ts";
import type { Entry } from "./cache/entry.ts";
import type { Resource } from "./registry.ts";

/** Returns the object as JSON in the resource's version, enclosed by `before` and `after`, which must be ASCII. */
export function entryBytes(resource: Resource, entry: Entry, before = "", after = ""): Buffer {
  if (resource.conversion === undefined) return entry.framed(before, after);
  return Buffer.from(before + JSON.stringify(entryObject(resource, entry)) + after);
}

/** Returns an object that has at least the metadata. A conversion may move fields into annotations. */
export function entryMetadata(resource: Resource, entry: Entry): KubeObject {
  return resource.conversion === undefined
    ? { metadata: entry.decodeMetadata() }
    : entryObject(resource, entry);
}

/** Returns the object in the resource's version. The caller may modify it. */
export function entryObject(resource: Resource, entry: Entry): KubeObject {
  const object = entry.decode();
  return resource.conversion === undefined ? object : resource.conversion.fromStorage(object);
}
