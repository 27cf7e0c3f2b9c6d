/**
 * Determines from the watch caches whether an object is related to a node: bound to it, or referenced by one of its
 * pods.
 */
import type { PersistentVolumeSpec } from "#kube/kinds/types/core-v1.d.ts";
import { CacheIndex } from "#apiserver/registry/cache/cache-index.ts";
import type { Entry } from "#apiserver/registry/cache/entry.ts";
import type { ResourceCache } from "#apiserver/registry/cache/resource-cache.ts";
import type { ResourceRegistry } from "#apiserver/registry/registry.ts";
import { cachedObject, storedOf } from "#apiserver/registry/stored.ts";
import type { Attributes } from "./authorizer.ts";
import { isMirrorPod, podReferences, podSpecOf, volumeSecrets } from "#kube/kinds/core/pod-references.ts";

export class NodeRelations {
  readonly #registry: ResourceRegistry;
  readonly #podReferences = new CacheIndex(() => this.#cache("pods"), keysOfPod);
  readonly #volumeSecrets = new CacheIndex(
    () => this.#cache("persistentvolumes"),
    (entry) => volumeSecrets(volumeOf(entry)),
  );

  constructor(registry: ResourceRegistry) {
    this.#registry = registry;
  }

  has(node: string, { group, resource, namespace, name }: Attributes): boolean {
    const spec = (): PersistentVolumeSpec & { nodeName?: string } =>
      cachedObject(this.#registry, group, resource, namespace, name)?.["spec"] ?? {};
    if (["pods", "volumeattachments", "resourceslices", "podcertificaterequests"].includes(resource))
      return spec().nodeName === node;
    if (resource === "persistentvolumes") return this.#mounts(node, spec());
    if (this.#podReferences.has(keyOf(node, resource, namespace, name))) return true;
    const secret = `${namespace}/${name}`;
    if (resource !== "secrets" || !this.#volumeSecrets.has(secret)) return false;
    return Array.from(this.#cache("persistentvolumes").list(""), volumeOf).some(
      (volume) => this.#mounts(node, volume) && volumeSecrets(volume).includes(secret),
    );
  }

  #mounts(node: string, { claimRef: { namespace = "", name = "" } = {} }: PersistentVolumeSpec): boolean {
    return this.#podReferences.has(keyOf(node, "persistentvolumeclaims", namespace, name));
  }

  #cache(plural: string): ResourceCache {
    return storedOf(this.#registry.builtIn("", plural)).cache;
  }
}

function keyOf(node: string, resource: string, namespace: string, name: string): string {
  return `${node} ${resource} ${namespace}/${name}`;
}

/** Mirror pods grant no access, because the node creates them itself. */
function keysOfPod(entry: Entry): string[] {
  const pod = entry.decode();
  const { nodeName } = podSpecOf(pod);
  if (!nodeName || isMirrorPod(pod)) return [];
  return podReferences(pod).map(([resource, name]) => keyOf(nodeName, resource, entry.namespace, name));
}

function volumeOf(entry: Entry): PersistentVolumeSpec {
  return entry.decode()["spec"] ?? {};
}
