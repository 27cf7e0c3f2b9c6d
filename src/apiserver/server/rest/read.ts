/**
 * Implements GET and LIST, including pagination. Current reads come from the cache, after it has caught up with the
 * read index. Reads at an exact past revision fall back to the datastore.
 */
import type { ApiCore, ResourceRequest } from "../api-core.ts";
import type { RangeRequest, RangeResult } from "#lib/backend/backend.ts";
import { Entry } from "#apiserver/registry/cache/entry.ts";
import { objectKey } from "#apiserver/registry/registry.ts";
import type { StoredResource } from "#apiserver/registry/registry.ts";
import {
  badRequest,
  expiredError,
  expiredPageError,
  notFoundError,
  tooLargeResourceVersion,
} from "#lib/base/status.ts";
import type { HandlerResult, ListPage } from "#apiserver/codec/handler-result.ts";
import { parseResourceVersion, readListOptions, selectedName, selectsEverything } from "./list-options.ts";
import type { ListOptions } from "./list-options.ts";
import { takeFirst, takeMatching } from "./select.ts";
import { decodeContinue, encodeContinue, newestRevision } from "./continue-token.ts";
import { storedOf } from "#apiserver/registry/stored.ts";
import { servedEntries } from "#apiserver/registry/versions.ts";

export async function getObject(core: ApiCore, request: ResourceRequest): Promise<HandlerResult> {
  const stored = storedOf(request.resource);
  const version = request.query.get("resourceVersion") ?? "";
  const requestedRevision = parseResourceVersion(version, isCachedUpstream(request) ? "cache" : "store");
  if (version === "") await core.hub.waitForNewest();
  else await core.hub.waitFor(requestedRevision);
  const entry = stored.cache.getServed(objectKey(stored, request.namespace, request.info.name));
  if (entry === undefined) throw notFoundError(request.resource.groupResource, request.info.name);
  return { type: "entry", status: 200, resource: request.resource, entry };
}

/** Upstream has no watch cache for Events, and its store interprets some parameters differently. */
function isCachedUpstream({ resource }: ResourceRequest): boolean {
  return resource.custom || resource.kind.plural !== "events";
}

export async function listObjects(core: ApiCore, request: ResourceRequest): Promise<HandlerResult> {
  const options = readListOptions(request.resource, request.query, false);
  return { type: "list", resource: request.resource, list: await readPage(core, request, options) };
}

/** Returns the page of a list that the options select. */
export async function readPage(
  core: ApiCore,
  request: ResourceRequest,
  requested: ListOptions,
): Promise<ListPage> {
  const stored = storedOf(request.resource);
  // A list with resourceVersion=0 ignores the limit.
  const options =
    requested.resourceVersion === "0" && isCachedUpstream(request) ? { ...requested, limit: 0 } : requested;
  if (options.continue !== "") return continuePage(core, request, options, stored);
  const requestedRevision = parseResourceVersion(options.resourceVersion, "store");
  const isExact =
    options.resourceVersionMatch === "Exact" ||
    (options.resourceVersionMatch === "" && options.limit > 0 && requestedRevision > 0);
  if (isExact) return exactPage(core, request, options, stored, requestedRevision, "");
  if (options.resourceVersion === "") await core.hub.waitForNewest();
  else if (requestedRevision > 0) await core.hub.waitFor(requestedRevision);
  const all = cachedEntries(request, options, stored);
  return pageOf(core, request, options, stored, all, core.hub.revision);
}

function cachedEntries(
  request: ResourceRequest,
  options: ListOptions,
  stored: StoredResource,
): readonly Entry[] {
  const key = selectedKey(request, options, stored);
  if (key !== undefined) {
    const entry = stored.cache.getServed(key);
    return entry === undefined ? [] : [entry];
  }
  stored.cache.checkReadable(request.resource.groupResource, request.namespace);
  return stored.cache.list(request.namespace);
}

/** Returns the storage key if the selection can match only one object. */
function selectedKey(
  { resource, namespace }: ResourceRequest,
  options: ListOptions,
  stored: StoredResource,
): string | undefined {
  const name = selectedName(options);
  return name === undefined || (resource.namespaced && namespace === "")
    ? undefined
    : objectKey(stored, namespace, name);
}

async function pageOf(
  core: ApiCore,
  { resource, namespace, query }: ResourceRequest,
  options: ListOptions,
  stored: StoredResource,
  candidates: readonly Entry[],
  revision: number,
  /** The number of further objects that were not read. It must be 0 with a selector. */
  unread = 0,
): Promise<ListPage> {
  const isUnfiltered = selectsEverything(options);
  // Selectors apply to the served version, so all candidates must be converted. Without a selector, only the page is.
  const all = isUnfiltered ? candidates : await servedEntries(resource, candidates);
  const { selected, hasMore } = isUnfiltered
    ? takeFirst(all, options.limit)
    : await takeMatching(core.clock, resource, query, options, all);
  const entries = await servedEntries(resource, selected);
  const last = entries[entries.length - 1];
  return {
    entries,
    resourceVersion: String(revision),
    continue:
      hasMore && last !== undefined
        ? encodeContinue(revision, startAfter(stored, namespace, last))
        : undefined,
    remainingItemCount: hasMore && isUnfiltered ? all.length + unread - entries.length : undefined,
  };
}

/** Reads a page at a past revision: from the cache if its history goes back that far, and else from the datastore. */
async function exactPage(
  core: ApiCore,
  request: ResourceRequest,
  options: ListOptions,
  stored: StoredResource,
  revision: number,
  startKey: string,
): Promise<ListPage> {
  const singleKey = selectedKey(request, options, stored);
  const prefix = request.namespace === "" ? stored.keyPrefix : `${stored.keyPrefix}${request.namespace}/`;
  const range =
    singleKey === undefined
      ? { key: startKey === "" ? prefix : startKey, end: `${prefix.slice(0, -1)}0`, revision }
      : { key: singleKey, end: `${singleKey}\0`, revision };
  if (core.hub.revision < revision) {
    const newest = await core.hub.waitForNewest();
    if (revision > newest) throw tooLargeResourceVersion(revision, newest);
  }
  const cached = stored.cache.rangeAt(revision, range.key, range.end);
  if (cached !== undefined) {
    // The cache does not track compaction, so an empty read checks that the revision has not expired.
    if (revision < core.hub.revision) await readHistory(core, { key: stored.keyPrefix, revision });
    return pageOf(core, request, options, stored, cached, revision);
  }
  // One more than a page shows whether the list continues.
  const limit =
    selectsEverything(options) && options.limit > 0 && options.limit < 2 ** 31 ? options.limit + 1 : 0;
  const result = await readHistory(core, { ...range, limit });
  const all = result.kvs.map((kv) => Entry.fromKeyValue(stored.codec, stored.keyPrefix, kv));
  return pageOf(core, request, options, stored, all, revision, result.count - all.length);
}

function readHistory(core: ApiCore, range: RangeRequest): Promise<RangeResult> {
  return core.backend.range(range).catch((error: unknown) => {
    throw (error as { reason?: string }).reason === "Expired"
      ? expiredError("The resourceVersion for the provided list is too old.")
      : error;
  });
}

async function continuePage(
  core: ApiCore,
  request: ResourceRequest,
  options: ListOptions,
  stored: StoredResource,
): Promise<ListPage> {
  const token = decodeContinue(options.continue);
  if (options.resourceVersion !== "" && options.resourceVersion !== "0") {
    throw badRequest("specifying resource version is not allowed when using continue");
  }
  const prefix = request.namespace === "" ? stored.keyPrefix : `${stored.keyPrefix}${request.namespace}/`;
  const revision = token.rv === newestRevision ? await core.hub.waitForNewest() : token.rv;
  try {
    return await exactPage(core, request, options, stored, revision, prefix + token.start);
  } catch (error) {
    if ((error as { reason?: string }).reason === "Expired")
      throw expiredPageError(encodeContinue(newestRevision, token.start));
    throw error;
  }
}

function startAfter(stored: StoredResource, namespace: string, last: Entry): string {
  const prefix = namespace === "" ? stored.keyPrefix : `${stored.keyPrefix}${namespace}/`;
  return `${last.key.slice(prefix.length)}\0`;
}
