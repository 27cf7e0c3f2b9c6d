/**
 * Before an upgrade, finds the built-in resources that the cluster serves but the target release does not, and the
 * objects that use them.
 */
import type { APIGroupList, APIResourceList } from "#kube/kinds/types/meta-v1.d.ts";
import type { ApiClient, ResourceName } from "#kube/client/types.ts";
import type { KubeObject } from "#kube/kinds/object.ts";
import { apiServices, customResourceDefinitions } from "#kube/kinds/resources.ts";
import type { RemovedApi } from "./plan.ts";

type Extension = KubeObject & { spec: { group?: string; service?: object } };

/** `targetApis` is the `apis` list of the release manifest. `metrics` returns the metrics text of all API servers. */
export async function findRemovedApis(
  client: ApiClient,
  targetApis: readonly string[],
  metrics: () => Promise<string>,
): Promise<RemovedApi[]> {
  const removed = (await builtInResources(client)).filter((each) => !targetApis.includes(apiOf(each)));
  const samples = removed.length === 0 ? [] : (await metrics()).split("\n");
  return Promise.all(
    removed.map(async (resource) => {
      const hasOtherVersion = targetApis.some(
        (api) => api === apiOf({ ...resource, version: api.split("/").at(-2) ?? "" }),
      );
      const { items } = await client.list(resource);
      const users = items.flatMap((object) => describeUsage(object, resource, hasOtherVersion));
      return { api: apiOf(resource), users, requests: countRequests(samples, resource) };
    }),
  );
}

/** Returns the built-in resources that are stored, which are those that can be watched. */
async function builtInResources(client: ApiClient): Promise<ResourceName[]> {
  const custom = (await client.list<Extension>(customResourceDefinitions)).items;
  const aggregated = (await client.list<Extension>(apiServices)).items.filter(({ spec }) => spec.service);
  const extensionGroups = new Set([...custom, ...aggregated].map(({ spec }) => spec.group));
  const { groups } = (await client.getPath("/apis")) as APIGroupList;
  const found: ResourceName[] = [];
  for (const { name: group, versions } of [{ name: "", versions: [{ version: "v1" }] }, ...groups])
    for (const { version } of extensionGroups.has(group) ? [] : versions) {
      const path = group === "" ? `/api/${version}` : `/apis/${group}/${version}`;
      const { resources } = (await client.getPath(path)) as APIResourceList;
      for (const { name, verbs } of resources)
        if (verbs.includes("watch")) found.push({ group, version, plural: name });
    }
  return found;
}

/** If the resource is still served in another version, only objects written with the removed version are affected. */
function describeUsage({ metadata }: KubeObject, resource: ResourceName, hasOtherVersion: boolean): string[] {
  const writes = (metadata.managedFields ?? []).filter(
    ({ apiVersion }) => `${apiVersion}/${resource.plural}` === apiOf(resource),
  );
  const managers = [...new Set(writes.map(({ manager }) => manager))];
  const name = [metadata.namespace, metadata.name].filter(Boolean).join("/");
  if (managers.length > 0) return [`${name} (written by ${managers.join(", ")})`];
  return hasOtherVersion ? [] : [name];
}

function countRequests(samples: string[], { group, version, plural }: ResourceName): number {
  const parts = [
    "apiserver_request_total{",
    `,group="${group}"`,
    `,resource="${plural}"`,
    `,version="${version}"`,
  ];
  return samples
    .filter((line) => parts.every((part) => line.includes(part)) && !/verb="(LIST|WATCH)"/.test(line))
    .reduce((sum, line) => sum + Number(line.split(" ").at(-1)), 0);
}

function apiOf({ group, version, plural }: ResourceName): string {
  return [group, version, plural].filter(Boolean).join("/");
}
