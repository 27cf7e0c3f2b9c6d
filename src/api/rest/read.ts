/**
 * GET of one object and LIST: from the cache after a read index, at an exact past revision from the
 * store, in pages with continue tokens.
 */
import type { ApiCore, ResourceRequest } from "../api-core.ts";
import { Entry } from "#resources/cache/entry.ts";
import { objectKey } from "#resources/registry.ts";
import type { StoredResource } from "#resources/registry.ts";
import {
  badRequest,
  expiredError,
  expiredPageError,
  notFoundError,
  unclassifiedError,
} from "#base/status.ts";
import type { Answer, ListPage } from "#wire/answer.ts";
import { parseResourceVersion, readListOptions, selectedName, selectsEverything } from "./list-options.ts";
import type { ListOptions } from "./list-options.ts";
import { cut, takeMatching } from "./select.ts";
import { describeJsonError } from "#kinds/json-error.ts";
import { storedOf } from "#resources/stored.ts";
import { servedEntries } from "#resources/versions.ts";

export async function getObject(core: ApiCore, request: ResourceRequest): Promise<Answer> {
  const stored = storedOf(request.resource);
  const version = request.query.get("resourceVersion") ?? "";
  const wanted = wantedVersion(request, version);
  if (version === "") await core.hub.waitForNewest();
  else await core.hub.waitFor(wanted);
  const entry = stored.cache.get(objectKey(stored, request.namespace, request.info.name));
  if (entry === undefined) throw notFoundError(request.resource.groupResource, request.info.name);
  return { type: "entry", status: 200, resource: request.resource, entry };
}

/** Events alone are not read from upstream's cache, which calls a wrong version an error of its own. */
function wantedVersion({ resource }: ResourceRequest, version: string): number {
  try {
    return parseResourceVersion(version);
  } catch (error) {
    if (resource.custom || resource.kind.plural !== "events") throw error;
    throw badRequest(`invalid resource version: ${(error as Error).message}`);
  }
}

export async function listObjects(core: ApiCore, request: ResourceRequest): Promise<Answer> {
  const options = readListOptions(request.resource, request.query, false);
  return { type: "list", resource: request.resource, list: await readPage(core, request, options) };
}

/** The page of a list that the options ask for. */
export async function readPage(
  core: ApiCore,
  request: ResourceRequest,
  options: ListOptions,
): Promise<ListPage> {
  const stored = storedOf(request.resource);
  if (options.continue !== "") return continuePage(core, request, options, stored);
  const wanted = parseResourceVersion(options.resourceVersion);
  const isExact =
    options.resourceVersionMatch === "Exact" ||
    (options.resourceVersionMatch === "" && options.limit > 0 && wanted > 0);
  if (isExact) return exactPage(core, request, options, stored, wanted, "");
  if (options.resourceVersion === "") await core.hub.waitForNewest();
  else if (wanted > 0) await core.hub.waitFor(wanted);
  const limit = options.resourceVersion === "0" ? 0 : options.limit;
  const all = cachedEntries(request, options, stored);
  return pageOf(core, request, { ...options, limit }, stored, all, core.hub.revision);
}

function cachedEntries(
  request: ResourceRequest,
  options: ListOptions,
  stored: StoredResource,
): readonly Entry[] {
  const key = selectedKey(request, options, stored);
  if (key === undefined) return stored.cache.list(request.namespace);
  const entry = stored.cache.get(key);
  return entry === undefined ? [] : [entry];
}

/** Of the only object that can be selected. */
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
): Promise<ListPage> {
  const everything = selectsEverything(options);
  // Selectors are about what the client sees; a page of everything is all that has to be converted.
  const all = everything ? candidates : await servedEntries(resource, candidates);
  const { taken, isCut } = everything
    ? cut(all, options.limit)
    : await takeMatching(core.clock, resource, query, options, all);
  const entries = await servedEntries(resource, taken);
  const last = entries[entries.length - 1];
  return {
    entries,
    resourceVersion: String(revision),
    continue:
      isCut && last !== undefined ? encodeContinue(revision, startAfter(stored, namespace, last)) : undefined,
    remainingItemCount: isCut && everything ? all.length - entries.length : undefined,
  };
}

/** The page as of a past revision: from the cache when nothing of this resource has changed since, else from the store. */
async function exactPage(
  core: ApiCore,
  request: ResourceRequest,
  options: ListOptions,
  stored: StoredResource,
  revision: number,
  startKey: string,
): Promise<ListPage> {
  const only = selectedKey(request, options, stored);
  if (stored.cache.lastChange <= revision && core.hub.revision >= revision) {
    const all = cachedEntries(request, options, stored);
    const rest = only === undefined ? all.filter((entry) => entry.key >= startKey) : all;
    return pageOf(core, request, options, stored, rest, revision);
  }
  if (revision > (await core.hub.waitForNewest())) {
    throw unclassifiedError("etcdserver: mvcc: required revision is a future revision");
  }
  const prefix = request.namespace === "" ? stored.keyPrefix : `${stored.keyPrefix}${request.namespace}/`;
  const range =
    only === undefined
      ? { key: startKey === "" ? prefix : startKey, end: `${prefix.slice(0, -1)}0`, revision }
      : { key: only, end: `${only}\0`, revision };
  const result = await core.backend.range(range).catch((error: unknown) => {
    throw (error as { reason?: string }).reason === "Expired"
      ? expiredError("The resourceVersion for the provided list is too old.")
      : error;
  });
  const all = result.kvs.map((kv) => Entry.fromKeyValue(stored.codec, stored.keyPrefix, kv));
  return pageOf(core, request, options, stored, all, revision);
}

/** In a token: go on with what is there when it is used, after the list's own revision has been compacted. */
const newestRevision = -1;

interface ContinueToken {
  v: string;
  rv: number;
  start: string;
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

function encodeContinue(revision: number, start: string): string {
  const token: ContinueToken = { v: "meta.k8s.io/v1", rv: revision, start };
  return Buffer.from(JSON.stringify(token)).toString("base64url");
}

function decodeContinue(text: string): ContinueToken {
  let token: Partial<ContinueToken>;
  try {
    // The last character alone can't be a byte.
    const wrong = text.length % 4 === 1 ? text.length - 1 : text.length;
    const at = Math.min(wrong, text.match(/^[\w-]*/)?.[0].length ?? 0);
    if (at < text.length) throw new Error(`illegal base64 data at input byte ${at}`);
    token = parseToken(Buffer.from(text, "base64url"));
  } catch (error) {
    throw badRequest(`invalid continue token: continue key is not valid: ${(error as Error).message}`);
  }
  if (token.v !== "meta.k8s.io/v1") {
    throw badRequest(
      `invalid continue token: continue key is not valid: server does not recognize this encoded version ${String(token.v ?? "")}`,
    );
  }
  if (
    !Number.isSafeInteger(token.rv) ||
    token.rv === undefined ||
    (token.rv <= 0 && token.rv !== newestRevision)
  ) {
    throw badRequest(
      "invalid continue token: continue key is not valid: incorrect encoded start resourceVersion (version meta.k8s.io/v1)",
    );
  }
  if (typeof token.start !== "string" || token.start === "") {
    throw badRequest(
      "invalid continue token: continue key is not valid: encoded start key empty (version meta.k8s.io/v1)",
    );
  }
  return { v: token.v, rv: token.rv, start: token.start };
}

function parseToken(bytes: Buffer): Partial<ContinueToken> {
  try {
    // What is no object has none of the fields.
    return Object(JSON.parse(bytes.toString("utf8"))) as Partial<ContinueToken>;
  } catch (error) {
    throw new Error(describeJsonError(bytes.toString("latin1")), { cause: error });
  }
}
