/** Hands an admitted request to Distribution, and notes of a push what garbage collection and the standby must know. */
import type { IncomingHttpHeaders, IncomingMessage, ServerResponse } from "node:http";
import { Readable } from "node:stream";
import { pipeline } from "node:stream/promises";
import { requireRoom } from "./room.ts";
import type { ImageStore } from "./store.ts";

/** Distribution sees no password, and the framing of a request is never the caller's. */
const requestHeaders = /^(accept|content-(type|range)|range|if-.*|user-agent)$/;
const responseHeaders = /^(?!(connection|keep-alive|transfer-encoding)$)/;
const checkEveryBytes = 8 << 20;

/** For requests that only read. */
export async function forward(
  store: ImageStore,
  request: IncomingMessage,
  response: ServerResponse,
): Promise<void> {
  await relay(await ask(store, request), response);
}

export async function forwardPush(
  store: ImageStore,
  request: IncomingMessage,
  response: ServerResponse,
): Promise<void> {
  const { pushes } = store;
  const { method = "", url = "" } = request;
  const path = decodeURIComponent(url.split("?")[0] ?? "");
  // Pinned again if it goes on: what a failed request leaves is garbage.
  pushes.unpin(/\/blobs\/uploads\/([^/]+)$/.exec(path)?.[1] ?? "");
  const isAdding = ["POST", "PUT", "PATCH"].includes(method);
  if (isAdding) requireRoom(store.dir, Number(request.headers["content-length"] ?? 0));
  const answer = await ask(store, request, isAdding ? Readable.from(whileRoom(store, request)) : undefined);
  if ((answer.statusCode ?? 500) < 300) {
    const { "docker-content-digest": digest, "docker-upload-uuid": upload } = answer.headers;
    const [, repository, reference] = /^\/v2\/(.+)\/manifests\/([^/]+)$/.exec(path) ?? [];
    const isByTag = reference?.includes(":") === false;
    const counted = digest ?? upload;
    if (typeof counted === "string" && !isByTag && method !== "DELETE") pushes.pin(counted);
    if (repository !== undefined && method !== "HEAD") store.noteChange();
    if (repository !== undefined && method === "PUT" && typeof digest === "string") {
      for (const part of (await store.references({ repository, digest }))?.parts ?? []) pushes.unpin(part);
      if (isByTag) pushes.unpin(digest);
    }
  }
  await relay(answer, response);
}

function ask(store: ImageStore, request: IncomingMessage, body?: Readable): Promise<IncomingMessage> {
  const headers = only(requestHeaders, request.headers);
  // Node has checked it against the body, and Distribution 3 checks a chunk's range against it.
  const length = body && request.headers["content-length"];
  if (length !== undefined) headers["content-length"] = length;
  return store.api.send(request.method ?? "", request.url ?? "", { headers, ...(body && { body }) });
}

async function relay(answer: IncomingMessage, response: ServerResponse): Promise<void> {
  await pipeline(answer, response.writeHead(answer.statusCode ?? 500, only(responseHeaders, answer.headers)));
}

/** Most clients do not say how large a layer is. */
async function* whileRoom({ dir }: ImageStore, request: IncomingMessage): AsyncGenerator<Buffer> {
  let uncheckedBytes = 0;
  for await (const chunk of request.iterator({ destroyOnReturn: false }) as AsyncIterable<Buffer>) {
    uncheckedBytes += chunk.length;
    if (uncheckedBytes > checkEveryBytes) {
      requireRoom(dir);
      uncheckedBytes = 0;
    }
    yield chunk;
  }
}

function only(names: RegExp, headers: IncomingHttpHeaders): IncomingHttpHeaders {
  return Object.fromEntries(Object.entries(headers).filter(([name]) => names.test(name)));
}
