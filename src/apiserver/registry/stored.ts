/** Access to a resource's storage, for handlers that are only reached for stored kinds. */
import type { KubeObject } from "#kube/kinds/object.ts";
import { objectKey } from "./registry.ts";
import type { Resource, ResourceRegistry, StoredResource } from "./registry.ts";
import type { ObjectLocation } from "./object-store.ts";
import { methodNotAllowedOnPath } from "#lib/base/status.ts";

export function storedOf(resource: Resource): StoredResource {
  if (resource.stored === undefined) throw methodNotAllowedOnPath();
  return resource.stored;
}

export function storageLocation(resource: Resource, namespace: string, name: string): ObjectLocation {
  return { stored: storedOf(resource), groupResource: resource.groupResource, namespace, name };
}

/** Reads a built-in v1 object that is never evicted from its watch cache. `namespace` is ignored for a cluster-scoped resource. */
export function cachedObject(
  registry: ResourceRegistry,
  group: string,
  plural: string,
  namespace: string,
  name: string,
): KubeObject | undefined {
  const resource = registry.find(group, "v1", plural);
  if (resource?.stored === undefined) return undefined;
  return resource.stored.cache
    .get(objectKey(resource.stored, resource.namespaced ? namespace : "", name))
    ?.decode();
}
