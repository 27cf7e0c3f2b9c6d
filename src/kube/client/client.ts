/**
 * The typed API client. It sends HTTP requests through a transport (the in-process API server handler or
 * `httpsTransport`) and decodes responses into objects or StatusErrors. It does not cache or retry. Every call except a
 * watch has a deadline.
 */
import { parseServedJson } from "#lib/base/exact-json.ts";
import { StatusError } from "#lib/base/errors.ts";
import type { HttpHandler, HttpResponse, HttpUser } from "#lib/base/http.ts";
import type { Clock, Timer } from "#lib/base/ports.ts";
import { limitBytesHeader } from "#kube/contracts/paging.ts";
import type { KubeObject } from "#kube/kinds/object.ts";
import type { ListMeta } from "#kube/kinds/types/meta-v1.d.ts";
import { decodeWatch } from "./watch-stream.ts";
import { statusError } from "./status-error.ts";
import { listQuery, metadataListType, queryString, resourcePath } from "./paths.ts";
import { systemClock } from "#lib/async/system-clock.ts";
import type {
  ApiClient,
  DeleteOptions,
  ListOptions,
  PatchType,
  ResourceName,
  TypedResource,
  WatchEvent,
  WriteOptions,
} from "./types.ts";

export interface ClientOptions {
  transport: HttpHandler;
  userAgent: string;
  /** The caller's identity, for an in-process transport. A network transport has its own credentials. */
  user?: HttpUser;
  /** The timeout for every call except a watch. Defaults to 10 s. */
  deadlineMs?: number;
  /** The clock for deadlines. Defaults to the system clock. */
  clock?: Clock;
}

const patchContentTypes: Record<PatchType, string> = {
  json: "application/json-patch+json",
  merge: "application/merge-patch+json",
  strategic: "application/strategic-merge-patch+json",
  apply: "application/apply-patch+yaml",
};

const pageBytes = 4 << 20;
const deletedPerRequest = 200;

const encoder = new TextEncoder();
const decoder = new TextDecoder();
const noBody = new Uint8Array(0);

export function createClient(options: ClientOptions): ApiClient {
  const call = createCaller(options);
  return {
    get: async (resource, namespace, name) =>
      await call({ method: "GET", path: resourcePath(resource, namespace, name) }),

    list: async (resource, list = {}) =>
      pageOf(
        await call({
          method: "GET",
          path: resourcePath(resource, list.namespace),
          query: listQuery(list),
          headers: listHeaders(list),
        }),
      ),

    create: async (resource, object, writeOptions = {}) =>
      await call({
        method: "POST",
        path: resourcePath(resource, object.metadata.namespace, undefined, writeOptions.subresource),
        query: writeQuery(writeOptions),
        headers: fenceHeaders(writeOptions),
        body: object,
      }),

    update: async (resource, object, writeOptions = {}) =>
      await call({
        method: "PUT",
        path: resourcePath(
          resource,
          object.metadata.namespace,
          object.metadata.name,
          writeOptions.subresource,
        ),
        query: writeQuery(writeOptions),
        headers: fenceHeaders(writeOptions),
        body: object,
      }),

    patch: async (resource, namespace, name, type, patch, writeOptions = {}) =>
      await call({
        method: "PATCH",
        path: resourcePath(resource, namespace, name, writeOptions.subresource),
        query: { ...writeQuery(writeOptions), force: writeOptions.force },
        headers: { ...fenceHeaders(writeOptions), "content-type": patchContentTypes[type] },
        body: patch,
      }),

    async delete(resource, namespace, name, deleteOptions = {}) {
      const result = await call<KubeObject>({
        method: "DELETE",
        path: resourcePath(resource, namespace, name),
        headers: fenceHeaders(deleteOptions),
        body: deleteBody(deleteOptions),
      });
      return result.kind === "Status" ? undefined : result;
    },

    post: async (resource, namespace, name, subresource, body, writeOptions = {}) =>
      await call({
        method: "POST",
        path: resourcePath(resource, namespace, name, subresource),
        query: writeQuery(writeOptions),
        headers: fenceHeaders(writeOptions),
        body,
      }),

    deleteCollection: (resource, deleteOptions = {}) => deleteInPages(call, resource, deleteOptions),

    getPath: async (path, get = {}) =>
      await call({
        method: "GET",
        path,
        rawQuery: get.query ?? "",
        parse: JSON.parse,
        headers: get.accept === undefined ? {} : { accept: get.accept },
      }),

    async *watch<T extends KubeObject>(
      resource: TypedResource<T>,
      watch: ListOptions & { signal: AbortSignal },
    ): AsyncGenerator<WatchEvent<T>> {
      const response = await options.transport({
        method: "GET",
        path: resourcePath(resource, watch.namespace),
        query: queryString({ watch: 1, allowWatchBookmarks: true, ...listQuery(watch) }),
        headers: { accept: "application/json", "user-agent": options.userAgent },
        body: noBody,
        signal: watch.signal,
        ...(options.user === undefined ? {} : { user: options.user }),
      });
      if (response.status !== 200) throw statusError(response.status, await decode(response));
      yield* decodeWatch(response.body) as AsyncGenerator<WatchEvent<T>>;
    },
  };
}

async function deleteInPages(
  call: ReturnType<typeof createCaller>,
  resource: ResourceName,
  deleteOptions: ListOptions & DeleteOptions,
): Promise<void> {
  const page: ListOptions = { ...deleteOptions, limit: deletedPerRequest, isMetadataOnly: true };
  do {
    const { metadata } = await call<List<KubeObject>>({
      method: "DELETE",
      path: resourcePath(resource, deleteOptions.namespace),
      query: listQuery(page),
      headers: { ...listHeaders(page), ...fenceHeaders(deleteOptions) },
      body: deleteBody(deleteOptions),
    });
    page.continue = metadata?.continue ?? "";
  } while (page.continue !== "");
}

interface List<T> {
  apiVersion?: string;
  kind?: string;
  metadata?: ListMeta;
  items?: T[] | null;
}

/** Servers omit `kind` and `apiVersion` from the items of a list. They are restored here. */
function pageOf<T extends KubeObject>(list: List<T>) {
  const items = list.items ?? [];
  const kind = list.kind?.replace(/List$/, "");
  for (const item of items) {
    if (kind !== undefined) item.kind ??= kind;
    if (list.apiVersion !== undefined) item.apiVersion ??= list.apiVersion;
  }
  const next = list.metadata?.continue;
  return {
    items,
    resourceVersion: list.metadata?.resourceVersion ?? "",
    ...(next ? { continue: next } : {}),
  };
}

interface Call {
  method: string;
  path: string;
  query?: Record<string, string | number | boolean | undefined>;
  rawQuery?: string;
  headers?: Record<string, string>;
  body?: unknown;
  /** Defaults to `parseServedJson`. */
  parse?: (text: string) => unknown;
}

/** Responses are not validated: the API server has checked each object against the schema of its kind. */
function createCaller(options: ClientOptions) {
  const { deadlineMs = 10_000, clock = systemClock } = options;
  return async <T>(call: Call): Promise<T> => {
    const abort = new AbortController();
    let timer: Timer | undefined;
    const deadline = new Promise<never>((_, reject) => {
      timer = clock.setTimer(deadlineMs, () => {
        const timeoutError = new StatusError(
          "Timeout",
          `${call.method} ${call.path}: no response within ${deadlineMs} ms`,
        );
        abort.abort(timeoutError);
        reject(timeoutError);
      });
    });
    try {
      return (await Promise.race([deadline, sendRequest(options, call, abort.signal)])) as T;
    } finally {
      timer?.cancel();
    }
  };
}

async function sendRequest(options: ClientOptions, call: Call, signal: AbortSignal): Promise<unknown> {
  const response = await options.transport({
    method: call.method,
    path: call.path,
    query: call.rawQuery ?? queryString(call.query ?? {}),
    headers: {
      accept: "application/json",
      "user-agent": options.userAgent,
      ...(call.body === undefined ? {} : { "content-type": "application/json" }),
      ...call.headers,
    },
    body: call.body === undefined ? noBody : encoder.encode(JSON.stringify(call.body)),
    signal,
    ...(options.user === undefined ? {} : { user: options.user }),
  });
  const result = await decode(response, call.parse);
  if (response.status >= 300) throw statusError(response.status, result);
  return result;
}

async function readBody(response: HttpResponse): Promise<Uint8Array> {
  if (response.body instanceof Uint8Array) return response.body;
  const chunks: Uint8Array[] = [];
  for await (const chunk of response.body) chunks.push(chunk);
  return chunks.length === 1 ? chunks[0]! : Buffer.concat(chunks);
}

async function decode(response: HttpResponse, parse = parseServedJson): Promise<unknown> {
  const text = decoder.decode(await readBody(response));
  try {
    return parse(text);
  } catch (cause) {
    // When the server closes the connection, an HTTP/2 body can end early without an error.
    const hasResult = response.status < 300 && response.status !== 204;
    if (hasResult && String(response.headers["content-type"]).startsWith("application/json"))
      throw new StatusError("ServiceUnavailable", "the API server's response is truncated or malformed", {
        cause,
      });
    return { kind: "Status", message: text.trim() };
  }
}

function writeQuery(writeOptions: WriteOptions): Record<string, string | undefined> {
  return {
    fieldManager: writeOptions.fieldManager,
    dryRun: writeOptions.dryRun === true ? "All" : undefined,
    fieldValidation: writeOptions.isStrict === true ? "Strict" : undefined,
  };
}

function listHeaders({ limit, isMetadataOnly }: ListOptions): Record<string, string> {
  return {
    ...(limit !== undefined && { [limitBytesHeader]: String(pageBytes) }),
    ...(isMetadataOnly === true && { accept: metadataListType }),
  };
}

function fenceHeaders(writeOptions: { fenceTerm?: number }): Record<string, string> {
  return writeOptions.fenceTerm === undefined ? {} : { "trivet-fence-term": String(writeOptions.fenceTerm) };
}

function deleteBody(deleteOptions: DeleteOptions): Record<string, unknown> {
  return {
    kind: "DeleteOptions",
    apiVersion: "v1",
    ...(deleteOptions.gracePeriodSeconds === undefined
      ? {}
      : { gracePeriodSeconds: deleteOptions.gracePeriodSeconds }),
    ...(deleteOptions.propagationPolicy === undefined
      ? {}
      : { propagationPolicy: deleteOptions.propagationPolicy }),
    ...(deleteOptions.preconditions === undefined ? {} : { preconditions: deleteOptions.preconditions }),
  };
}
