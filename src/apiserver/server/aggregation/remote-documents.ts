/**
 * Merges the groups of aggregated API servers into discovery, and converts their APIResourceLists to the aggregated
 * discovery format. This file does no I/O.
 */
import type { JsonObject } from "#lib/base/json.ts";
import { inDiscoveryOrder } from "../discovery/documents.ts";
import type { ServedGroup } from "../discovery/documents.ts";

/** An entry of an APIResourceList. */
export interface ListedResource {
  name: string;
  singularName?: string;
  namespaced?: boolean;
  group?: string;
  version?: string;
  kind?: string;
  verbs?: readonly string[];
  shortNames?: readonly string[];
  categories?: readonly string[];
}

/** A group and version of an aggregated server. */
export interface RemoteVersion {
  group: string;
  version: string;
  groupPriority: number;
  versionPriority: number;
  /** Undefined while the server is unavailable or lists no resources. */
  resources: readonly ListedResource[] | undefined;
}

/** Adds the remote versions to the local groups. A group has the highest priority of its versions. */
export function withRemoteGroups(
  local: readonly ServedGroup[],
  remote: readonly RemoteVersion[],
): readonly ServedGroup[] {
  if (remote.length === 0) return local;
  const groups = new Map(local.map((each) => [each.group, { ...each, versions: [...each.versions] }]));
  for (const { group, version, groupPriority, versionPriority: priority, resources } of remote) {
    const served = groups.getOrInsert(group, { group, priority: groupPriority, versions: [] });
    const entry = { version, priority, resources: [], remote: toVersionDiscovery(resources, group, version) };
    served.priority = Math.max(served.priority, groupPriority);
    // Clients use the first version that they know, so an add-on's other versions must not precede the remote one.
    const others = served.versions
      .filter((each) => each.version !== version)
      .map((each) => (each.resources[0]?.extension === undefined ? each : { ...each, priority: 0 }));
    served.versions = [...others, entry];
  }
  return inDiscoveryOrder([...groups.values()]);
}

/** Returns the version's entry in the aggregated discovery document. */
function toVersionDiscovery(
  listed: readonly ListedResource[] | undefined,
  group: string,
  version: string,
): JsonObject {
  if (listed === undefined) return { version, freshness: "Stale" };
  const resources = new Map<string, JsonObject & { subresources?: JsonObject[] }>();
  const kindOf = (each: ListedResource): JsonObject => ({
    group: each.group ?? group,
    version: each.version ?? version,
    kind: each.kind ?? "",
  });
  const scopeOf = (each: ListedResource): string => (each.namespaced === true ? "Namespaced" : "Cluster");
  for (const each of listed.filter(({ name }) => !name.includes("/")))
    resources.set(each.name, {
      resource: each.name,
      responseKind: kindOf(each),
      scope: scopeOf(each),
      singularResource: each.singularName ?? "",
      verbs: each.verbs ?? [],
      ...(each.shortNames === undefined ? {} : { shortNames: each.shortNames }),
      ...(each.categories === undefined ? {} : { categories: each.categories }),
    });
  for (const each of listed) {
    const [parent = "", subresource] = each.name.split("/", 2);
    if (subresource === undefined) continue;
    // Custom metrics are subresources of resources that are not listed.
    const placeholder = {
      resource: parent,
      responseKind: {},
      scope: scopeOf(each),
      singularResource: "",
      verbs: [],
    };
    const owner = resources.getOrInsert(parent, { ...placeholder });
    owner.subresources = [
      ...(owner.subresources ?? []),
      { subresource, responseKind: kindOf(each), verbs: each.verbs ?? [] },
    ];
  }
  return { version, resources: [...resources.values()], freshness: "Current" };
}
