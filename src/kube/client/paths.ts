/** Builds resource paths and query strings for the Kubernetes API. */
import type { ListOptions, ResourceName } from "./types.ts";

/** An Accept header. An aggregated API server may not support the first type. */
export const metadataListType =
  "application/json;as=PartialObjectMetadataList;g=meta.k8s.io;v=v1,application/json";

export function resourcePath(
  resource: ResourceName,
  namespace: string | undefined,
  name?: string,
  subresource?: string,
): string {
  let path =
    resource.group === "" ? `/api/${resource.version}` : `/apis/${resource.group}/${resource.version}`;
  if (namespace !== undefined) path += `/namespaces/${encodeURIComponent(namespace)}`;
  path += `/${resource.plural}`;
  if (name !== undefined) path += `/${encodeURIComponent(name)}`;
  if (subresource !== undefined) path += `/${subresource}`;
  return path;
}

/** Omits undefined values and preserves the order of the entries. */
export function queryString(entries: Record<string, string | number | boolean | undefined>): string {
  const parts: string[] = [];
  for (const [name, value] of Object.entries(entries)) {
    if (value !== undefined) parts.push(`${name}=${encodeURIComponent(String(value))}`);
  }
  return parts.join("&");
}

export function listQuery(options: ListOptions): Record<string, string | number | undefined> {
  return {
    labelSelector: options.labelSelector,
    fieldSelector: options.fieldSelector,
    limit: options.limit,
    continue: options.continue,
    resourceVersion: options.resourceVersion,
    timeoutSeconds: options.timeoutSeconds,
  };
}
