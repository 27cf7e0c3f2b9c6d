/**
 * Serves GET and LIST for resources that another module computes in memory. Selectors work as they do for stored
 * resources.
 */
import type { ExtensionResource } from "#kube/kinds/extension.ts";
import type { KubeObject } from "#kube/kinds/object.ts";
import type { ResourceRequest } from "../api-core.ts";
import { Entry, ObjectCodec } from "#apiserver/registry/cache/entry.ts";
import { residentOf } from "#apiserver/registry/cache/evictable-entry.ts";
import type { ListedEntry } from "#apiserver/registry/cache/evictable-entry.ts";
import { notFoundError } from "#lib/base/status.ts";
import type { VerbHandlers } from "../routing/endpoints.ts";
import type { HandlerResult } from "#apiserver/codec/handler-result.ts";
import { matchesSelection, readListOptions } from "./list-options.ts";

export function extensionHandlers(extension: ExtensionResource): VerbHandlers {
  return {
    get: async (_core, request) => getComputed(extension, request),
    list: async (_core, request) => listComputed(extension, request),
  };
}

function getComputed(extension: ExtensionResource, request: ResourceRequest): HandlerResult {
  const { resource, info, namespace } = request;
  const object = extension.list(namespace).find((each) => each.metadata.name === info.name);
  if (object === undefined) throw notFoundError(resource.groupResource, info.name);
  const entry = entryOf(new ObjectCodec(extension.kind), object);
  return { type: "entry", status: 200, resource, entry };
}

function listComputed(extension: ExtensionResource, request: ResourceRequest): HandlerResult {
  const options = readListOptions(request.resource, request.query, false);
  const codec = new ObjectCodec(extension.kind);
  const entries = extension
    .list(request.namespace)
    .map((each) => entryOf(codec, each))
    .filter((each) => matchesSelection(options, each));
  const load = async (batch: readonly ListedEntry[]) => batch.map(residentOf);
  const list = { entries, load, resourceVersion: "", continue: undefined, remainingItemCount: undefined };
  return { type: "list", resource: request.resource, list };
}

/** An entry holds serialized bytes, so processing the response cannot mutate the provider's object. */
function entryOf(codec: ObjectCodec, object: KubeObject): Entry {
  const { namespace = "", name = "" } = object.metadata;
  const item = codec.itemWithoutRevision(codec.encode(object));
  return new Entry(codec, { key: `${namespace}/${name}`, namespace, name }, item, 0);
}
