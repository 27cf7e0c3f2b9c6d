/**
 * Keeps a server that lags behind a CRD from storing an object in the previous storage version during or after a
 * StorageVersionMigration, which would then remove that version from `storedVersions`.
 *
 * The server checks the CRD in its cache, and the write commits only if no migration has changed since. A migration's
 * status is written after it marks the CRD and before it lists the objects. Comparing the CRD's own key would be
 * simpler, but every replica would then read the whole CRD for each write.
 */
import { StatusError } from "#lib/base/errors.ts";
import { conditionOf } from "#kube/crd/crd.ts";
import type { CustomResourceDefinition } from "#kube/crd/crd.ts";
import { storageVersionMigrations } from "#kube/kinds/resources.ts";
import type { WatchHub } from "#apiserver/registry/cache/watch-hub.ts";
import { objectKey, ResourceRegistry } from "#apiserver/registry/registry.ts";
import type { Resource, StoredResource } from "#apiserver/registry/registry.ts";

const { group, plural } = storageVersionMigrations;
const migrationsPrefix = ResourceRegistry.keyPrefixOf(group, plural, false);
const allMigrations = { key: migrationsPrefix, end: `${migrationsPrefix.slice(0, -1)}0` };

/** Returns the `companions` of the resources that store the objects of the CRD `name` in `version`. */
export function storageGuard(
  hub: WatchHub,
  crds: StoredResource,
  name: string,
  version: string,
): Resource["companions"] {
  let checked = { revision: 0, isRetired: false };
  return (object) => {
    if (object === undefined) return { compare: [], operations: [] };
    const entry = crds.cache.get(objectKey(crds, "", name));
    if (entry !== undefined && entry.revision !== checked.revision)
      checked = {
        revision: entry.revision,
        isRetired: isRetired(entry.decode() as CustomResourceDefinition, version),
      };
    if (checked.isRetired)
      throw new StatusError("ServiceUnavailable", `the storage version of ${name} is changing`, {
        details: { retryAfterSeconds: 1 },
      });
    return {
      compare: [{ ...allMigrations, target: "mod", operator: "<", number: hub.revision + 1 }],
      operations: [],
    };
  };
}

function isRetired(crd: CustomResourceDefinition, version: string): boolean {
  if (crd.spec.versions.some(({ name, storage }) => storage && name === version)) return false;
  return (
    conditionOf(crd, "StorageMigrating")?.status === "True" || !crd.status?.storedVersions?.includes(version)
  );
}
