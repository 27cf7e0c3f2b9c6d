/** Discovers the kinds that the cluster serves, and builds the API paths of their objects. */
import { Store } from "../state.ts";
import { requestJson } from "./connection.ts";

export interface Kind {
  /** The resource and group, such as "pods" or "deployments.apps". */
  id: string;
  group: string;
  apiVersion: string;
  plural: string;
  kind: string;
  namespaced: boolean;
  verbs: string[];
  shortNames: string[];
  subresources: string[];
}

interface DiscoveredResource {
  resource: string;
  responseKind: { kind: string };
  scope: string;
  verbs: string[];
  shortNames?: string[];
  subresources?: { subresource: string }[];
}

interface Discovery {
  items: { metadata: { name?: string }; versions: { version: string; resources?: DiscoveredResource[] }[] }[];
}

/** Each kind is listed in its most preferred version. Undefined until discovery has finished. */
export const kinds = new Store<Kind[] | undefined>(undefined);

export async function discover(): Promise<void> {
  const accept = "application/json;g=apidiscovery.k8s.io;v=v2;as=APIGroupDiscoveryList";
  const lists = await Promise.all(["api", "apis"].map((path) => requestJson<Discovery>(path, { accept })));
  const found = new Map<string, Kind>();
  for (const { metadata, versions } of lists.flatMap(({ items }) => items))
    for (const { version, resources = [] } of versions)
      for (const each of resources) {
        const kind = toKind(metadata.name ?? "", version, each);
        if (!found.has(kind.id) && kind.verbs.includes("list")) found.set(kind.id, kind);
      }
  if (JSON.stringify([...found.values()]) !== JSON.stringify(kinds.value)) kinds.set([...found.values()]);
}

export function kindById(id: string): Kind | undefined {
  return kinds.value?.find((each) => each.id === id);
}

/** Returns the kind of an object or object reference, ignoring the API version. */
export function kindOf({
  apiVersion = "",
  kind,
}: {
  apiVersion?: string | undefined;
  kind?: string | undefined;
}): Kind | undefined {
  const group = apiVersion.includes("/") ? apiVersion.split("/")[0] : "";
  return kinds.value?.find((each) => each.kind === kind && each.group === group);
}

/** Returns the kind and its group, such as "Secret" or "Deployment.apps". */
export function typeOf({ kind, group }: Kind): string {
  return group === "" ? kind : `${kind}.${group}`;
}

export function isCustom({ group }: Kind): boolean {
  return !/^(|apps|autoscaling|batch|policy|(?!gateway\.).+\.k8s\.io)$/.test(group);
}

/** Returns the plural with the kind's capitalization, such as "PersistentVolumeClaims". */
export function titleOf({ kind, plural }: Kind): string {
  return plural.replaceAll(/./g, (letter, index: number) =>
    kind[index]?.toLowerCase() === letter ? kind[index] : letter,
  );
}

/** Returns an API path. The namespace "" means all namespaces. `rest` is an optional name and subresource. */
export function pathOf(
  kind: Pick<Kind, "apiVersion" | "plural" | "namespaced">,
  namespace = "",
  ...rest: string[]
): string {
  const scope = kind.namespaced && namespace !== "" ? ["namespaces", namespace] : [];
  const parts = [...scope, kind.plural, ...rest].map(encodeURIComponent);
  return [kind.apiVersion.includes("/") ? "apis" : "api", kind.apiVersion, ...parts].join("/");
}

/** Returns the API path of a namespaced built-in kind, without waiting for discovery. */
export function builtInPath(apiVersion: string, plural: string, namespace = "", ...rest: string[]): string {
  return pathOf({ apiVersion, plural, namespaced: true }, namespace, ...rest);
}

function toKind(group: string, version: string, found: DiscoveredResource): Kind {
  return {
    id: group === "" ? found.resource : `${found.resource}.${group}`,
    group,
    apiVersion: group === "" ? version : `${group}/${version}`,
    plural: found.resource,
    kind: found.responseKind.kind,
    namespaced: found.scope === "Namespaced",
    verbs: found.verbs,
    shortNames: found.shortNames ?? [],
    subresources: (found.subresources ?? []).map(({ subresource }) => subresource),
  };
}
