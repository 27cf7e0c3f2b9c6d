/**
 * Implements GET and LIST, including pagination. Current reads come from the cache, after it has caught up with the
 * read index. Reads at an exact past revision fall back to the datastore.
 */
import type { ApiCore, ResourceRequest } from "../api-core.ts";
import { hasReason } from "#lib/base/errors.ts";
import { limitBytesHeader } from "#kube/contracts/paging.ts";
import { batchBytes, endOfBatch, exceedsBytes } from "#apiserver/registry/cache/evictable-entry.ts";
import type { ListedEntry } from "#apiserver/registry/cache/evictable-entry.ts";
import { readStates, StoredStates } from "#apiserver/registry/cache/stored-states.ts";
import { unreadableError } from "#apiserver/registry/cache/unreadable-objects.ts";
import { shouldStream } from "#apiserver/codec/list-body.ts";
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
import { takeBytes, takeFirst, takeMatching } from "./select.ts";
import { decodeContinue, encodeContinue, newestRevision } from "./continue-token.ts";
import { storageLocation, storedOf } from "#apiserver/registry/stored.ts";
import { entryLoader } from "#apiserver/registry/versions.ts";

/** A page up to this size may be loaded as a whole. */
export const maxLoadedPageBytes = 8 << 20;

export async function getObject(core: ApiCore, request: ResourceRequest): Promise<HandlerResult> {
  const location = storageLocation(request.resource, request.namespace, request.info.name);
  const version = request.query.get("resourceVersion") ?? "";
  const requestedRevision = parseResourceVersion(version, isCachedUpstream(request) ? "cache" : "store");
  if (version === "") await core.hub.waitForNewest();
  else await core.hub.waitFor(requestedRevision);
  const entry = await core.store.read(location);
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
): readonly ListedEntry[] {
  const key = selectedKey(request, options, stored);
  if (key !== undefined) {
    const entry = stored.cache.findServed(key);
    return entry === undefined ? [] : [entry];
  }
  stored.cache.checkReadable(request.resource.groupResource, request.namespace);
  return stored.cache.scan(request.namespace);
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
  { resource, namespace, query, http }: ResourceRequest,
  options: ListOptions,
  stored: StoredResource,
  all: readonly ListedEntry[],
  revision: number,
  /** The number of further objects that were not read. It must be 0 with a selector. */
  unread = 0,
): Promise<ListPage> {
  const isUnfiltered = selectsEverything(options);
  const load = entryLoader(core.hub.reader, resource, revision);
  const page = isUnfiltered
    ? takeFirst(all, options.limit)
    : await takeMatching(core.clock, resource, query, options, all, load);
  const limitBytes = options.limit > 0 ? Number(http.headers[limitBytesHeader]) : 0;
  const { selected, hasMore } = limitBytes > 0 ? takeBytes(page, limitBytes) : page;
  // An error can be reported with a status only before the response begins, and a conversion webhook may be down.
  const isConverted = resource.converted !== undefined;
  const isStreamed = isConverted ? exceedsBytes(selected, maxLoadedPageBytes) : shouldStream(selected);
  if (isStreamed && isConverted) await load(selected.slice(0, endOfBatch(selected, 0, batchBytes)));
  const entries = isStreamed ? selected : await load(selected);
  const last = entries.at(-1);
  return {
    entries,
    load,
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
    if (revision < core.hub.revision)
      await core.backend.range({ key: stored.keyPrefix, revision }).catch(throwListError);
    return pageOf(core, request, options, stored, cached, revision);
  }
  // One more than a page shows whether the list continues.
  const limit =
    selectsEverything(options) && options.limit > 0 && options.limit < 2 ** 31 ? options.limit + 1 : Infinity;
  const found = new StoredStates(stored.cache, "response");
  await readStates(core.backend, range, () => found, limit).catch(throwListError);
  const all = found.finish(revision).states.map((state) => {
    if ("failure" in state) throw unreadableError(state.key, state.failure);
    return state;
  });
  const { count } =
    all.length < limit
      ? { count: all.length }
      : await core.backend.range({ ...range, countOnly: true }).catch(throwListError);
  return pageOf(core, request, options, stored, all, revision, count - all.length);
}

function throwListError(error: unknown): never {
  throw hasReason(error, "Expired")
    ? expiredError("The resourceVersion for the provided list is too old.")
    : error;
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

function startAfter(stored: StoredResource, namespace: string, last: ListedEntry): string {
  const prefix = namespace === "" ? stored.keyPrefix : `${stored.keyPrefix}${namespace}/`;
  return `${last.key.slice(prefix.length)}\0`;
}
