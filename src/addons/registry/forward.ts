/**
 * Forwards authorized requests of the built-in image registry to its server, CNCF Distribution. It pins the blobs of
 * unfinished pushes against garbage collection, and signals changes for replication.
 */
import type { IncomingHttpHeaders, IncomingMessage, ServerResponse } from "node:http";
import { Readable } from "node:stream";
import { pipeline } from "node:stream/promises";
import { requireFreeSpace } from "./free-space.ts";
import type { ImageStore } from "./store.ts";

/** Only these headers are forwarded. Distribution never sees a password, and clients cannot control the framing. */
const requestHeaders = /^(accept|content-(type|range)|range|if-.*|user-agent)$/;
const responseHeaders = /^(?!(connection|keep-alive|transfer-encoding)$)/;
const spaceCheckIntervalBytes = 8 << 20;

/** Forwards a read-only request. */
export async function forward(
  store: ImageStore,
  request: IncomingMessage,
  response: ServerResponse,
): Promise<void> {
  await pipeResponse(await sendUpstream(store, request), response);
}

/** The response about a manifest waits for `waitUntilSafe`. That includes HEAD, after which a client may skip the push. */
export async function forwardPush(
  store: ImageStore,
  request: IncomingMessage,
  response: ServerResponse,
  waitUntilSafe: () => Promise<void>,
): Promise<void> {
  const { pushes } = store;
  const { method = "", url = "" } = request;
  const path = decodeURIComponent(url.split("?")[0] ?? "");
  // The upload is pinned again if this request succeeds. Otherwise its data becomes garbage.
  pushes.unpin(/\/blobs\/uploads\/([^/]+)$/.exec(path)?.[1] ?? "");
  const isUpload = ["POST", "PUT", "PATCH"].includes(method);
  if (isUpload) requireFreeSpace(store.dir, Number(request.headers["content-length"] ?? 0));
  const upstreamResponse = await sendUpstream(
    store,
    request,
    isUpload ? Readable.from(withFreeSpaceChecks(store, request)) : undefined,
  );
  if ((upstreamResponse.statusCode ?? 500) < 300) {
    const { "docker-content-digest": digest, "docker-upload-uuid": upload } = upstreamResponse.headers;
    const [, repository, reference] = /^\/v2\/(.+)\/manifests\/([^/]+)$/.exec(path) ?? [];
    const isByTag = reference?.includes(":") === false;
    const pinName = digest ?? upload;
    if (typeof pinName === "string" && !isByTag && method !== "DELETE") pushes.pin(pinName);
    if (repository !== undefined && method !== "HEAD") store.markChanged();
    if (repository !== undefined && method === "PUT" && typeof digest === "string") {
      for (const part of (await store.references({ repository, digest }))?.parts ?? []) pushes.unpin(part);
      if (isByTag) pushes.unpin(digest);
    }
    if (repository !== undefined)
      await waitUntilSafe().catch((error: unknown) => {
        upstreamResponse.destroy();
        throw error;
      });
  }
  await pipeResponse(upstreamResponse, response);
}

function sendUpstream(
  store: ImageStore,
  request: IncomingMessage,
  body?: Readable,
): Promise<IncomingMessage> {
  const headers = filterHeaders(requestHeaders, request.headers);
  // Content-Length is safe to forward, because Node.js enforces it. Distribution 3 checks a chunk's range against it.
  const length = body && request.headers["content-length"];
  if (length !== undefined) headers["content-length"] = length;
  return store.api.send(request.method ?? "", request.url ?? "", { headers, ...(body && { body }) });
}

async function pipeResponse(upstreamResponse: IncomingMessage, response: ServerResponse): Promise<void> {
  await pipeline(
    upstreamResponse,
    response.writeHead(
      upstreamResponse.statusCode ?? 500,
      filterHeaders(responseHeaders, upstreamResponse.headers),
    ),
  );
}

/** Checks the free space during the upload, because most clients do not declare the size of a layer. */
async function* withFreeSpaceChecks({ dir }: ImageStore, request: IncomingMessage): AsyncGenerator<Buffer> {
  let uncheckedBytes = 0;
  for await (const chunk of request.iterator({ destroyOnReturn: false }) as AsyncIterable<Buffer>) {
    uncheckedBytes += chunk.length;
    if (uncheckedBytes > spaceCheckIntervalBytes) {
      requireFreeSpace(dir);
      uncheckedBytes = 0;
    }
    yield chunk;
  }
}

function filterHeaders(names: RegExp, headers: IncomingHttpHeaders): IncomingHttpHeaders {
  return Object.fromEntries(Object.entries(headers).filter(([name]) => names.test(name)));
}
