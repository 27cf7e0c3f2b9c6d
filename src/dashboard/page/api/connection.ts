/**
 * The dashboard's HTTP client in the browser. It sends requests with the user's credentials to one API server, which
 * `heartbeat.ts` replaces with another if it fails.
 */
import type { StatusError } from "#lib/base/errors.ts";
import { parseExactJson } from "#lib/base/exact-json.ts";
import { summarizeApiError } from "#ops/undo/api-errors.ts";
import { sleep, Store } from "../state.ts";
import { texts } from "../texts.ts";

export class ApiError extends Error {
  /** The HTTP status, or 0 if there was no response. */
  readonly code: number;

  constructor(code: number, message: string) {
    super(message);
    this.code = code;
  }
}

export function hasCode(error: unknown, ...codes: number[]): boolean {
  return error instanceof ApiError && codes.includes(error.code);
}

/** The base URL of the API server that served the page. `kubectl proxy` may have added a path prefix. */
export const initialServer = new URL("../../", location.href).href;
/** The base URL to which requests are sent. It changes on a failover. */
export const server = new Store(initialServer);
/** The bearer token. Undefined if a client certificate or `kubectl proxy` authenticates the user. */
export const token = new Store<string | undefined>(undefined);
/** Counts the responses that rejected the session's credentials. */
export const rejections = new Store(0);
/** The Warning headers of writes, which kubectl would print. They are kept until the user dismisses them. */
export const warnings = new Store<readonly string[]>([]);

const maxWarnings = 10;
const maxMessageLength = 500;
const strings = texts.connection;
const retryDelaysMs = [0, 100, 400];
const proxyPathPattern = /^api\/v1\/namespaces\/[^/]+\/(pods|services)\/[^/]+\/proxy\//;

export interface RequestOptions {
  method?: string;
  body?: unknown;
  contentType?: string;
  accept?: string;
  signal?: AbortSignal | undefined;
  /** The timeout for the complete response. Use Infinity for streams. */
  timeoutMs?: number;
  /** `root` overrides the current server, and `bearer` the current token. An empty `bearer` sends no token. */
  root?: string;
  bearer?: string;
  /** Whether the request is safe to retry. The default is true for every method except POST. */
  isIdempotent?: boolean;
}

/** `path` has no leading slash. Rejects with an ApiError that carries the server's message. */
export function request(path: string, options: RequestOptions = {}): Promise<Response> {
  return fetchWithRetry(path, options, async (response) => response);
}

export function requestJson<T>(path: string, options: RequestOptions = {}): Promise<T> {
  return fetchWithRetry(path, options, async (response) => parseExactJson(await response.text()) as T);
}

/**
 * Retries an idempotent request within its timeout. A browser drops its connections whenever an IP address of its host
 * changes. If a node runs on the same host, that happens each time a pod starts or stops.
 */
async function fetchWithRetry<T>(
  path: string,
  options: RequestOptions,
  read: (response: Response) => Promise<T>,
): Promise<T> {
  const { body, timeoutMs = 40_000, bearer = token.value, root = server.value } = options;
  const { method = body === undefined ? "GET" : "POST", isIdempotent = method !== "POST" } = options;
  const headers: Record<string, string> = { accept: options.accept ?? "application/json" };
  if (bearer) headers["authorization"] = `Bearer ${bearer}`;
  if (body !== undefined) headers["content-type"] = options.contentType ?? "application/json";
  const signal = AbortSignal.any(
    [options.signal ?? [], timeoutMs === Infinity ? [] : AbortSignal.timeout(timeoutMs)].flat(),
  );
  async function send(): Promise<T> {
    const response = await fetch(root + path, {
      method,
      headers,
      body: body === undefined ? null : JSON.stringify(body),
      signal,
      credentials: "include",
      cache: "no-store",
      // A proxied pod could redirect the request, with its token, to any other path.
      redirect: "error",
    });
    if (method !== "GET") recordWarnings(response.headers.get("warning") ?? "");
    if (response.ok) return read(response);
    // A 401 from a proxied pod does not mean that the session has expired.
    const usedSessionCredentials =
      options.bearer === undefined && bearer === token.value && !proxyPathPattern.test(path);
    if (response.status === 401 && usedSessionCredentials) rejections.set(rejections.value + 1);
    throw new ApiError(response.status, messageOf(await response.text()) || `HTTP ${response.status}`);
  }
  for (const delays = isIdempotent ? [...retryDelaysMs] : []; ; await sleep(delays.shift()!, signal)) {
    try {
      return await send();
    } catch (error) {
      if (error instanceof ApiError) throw error;
      if (error instanceof TypeError && delays.length > 0) continue;
      throw new ApiError(
        0,
        method === "GET" || options.isIdempotent ? strings.noResponse : strings.unconfirmed,
      );
    }
  }
}

/** Retries a dynamic import. Browsers cache failed imports, so each retry passes `load` a new suffix for the URL. */
export async function importWithRetry<T>(load: (suffix: string) => Promise<T>): Promise<T> {
  for (const [attempt, delayMs] of retryDelaysMs.entries()) {
    const loaded = await load(attempt === 0 ? "" : `-${Date.now()}`).catch(() => undefined);
    if (loaded !== undefined) return loaded;
    await sleep(delayMs, new AbortController().signal);
  }
  throw new Error(strings.partMissing);
}

/** Calls the dashboard's own API. */
export function dashboardApi<T>(path: string, options?: RequestOptions): Promise<T> {
  return requestJson(`trivet/dashboard/api/${path}`, options);
}

/** Appends query parameters to a path, omitting those that are undefined, empty or false. */
export function withQuery(
  path: string,
  query: Record<string, string | number | boolean | undefined>,
): string {
  const entries = Object.entries(query).filter(
    ([, value]) => value !== undefined && value !== "" && value !== false,
  );
  const text = new URLSearchParams(entries.map(([name, value]) => [name, String(value)])).toString();
  return text === "" ? path : `${path}${path.includes("?") ? "&" : "?"}${text}`;
}

/**
 * Passes a streaming response to `onText` as it arrives. Resolves when the stream ends or the page fails over to
 * another node.
 *
 * Over plain HTTP, a browser allows only six connections per server, but any number of WebSockets. A WebSocket cannot
 * send an Accept header.
 */
export async function stream(
  path: string,
  options: RequestOptions,
  onText: (text: string) => void,
): Promise<void> {
  const failover = new AbortController();
  const unsubscribe = server.subscribe(() => failover.abort());
  const signal = AbortSignal.any([failover.signal, options.signal ?? []].flat());
  try {
    const prefersWebSocket =
      location.protocol === "http:" && options.accept === undefined && token.value === undefined;
    // A rejected WebSocket does not expose the reason, so fall back to a request that does.
    if (prefersWebSocket && (await streamOverWebSocket(path, signal, onText))) return;
    const { body } = await request(path, { ...options, signal, timeoutMs: Infinity });
    const reader = body!.pipeThrough(new TextDecoderStream()).getReader();
    for (let next; !(next = await reader.read().catch(throwNoResponse)).done;) onText(next.value);
  } catch (error) {
    if (!signal.aborted) throw error;
  } finally {
    unsubscribe();
    failover.abort();
  }
}

/** Resolves when the socket closes, with true if it was ever open. */
function streamOverWebSocket(
  path: string,
  signal: AbortSignal,
  onText: (text: string) => void,
): Promise<boolean> {
  const socket = new WebSocket(server.value.replace(/^http/, "ws") + path, "binary.k8s.io");
  const decoder = new TextDecoder();
  let wasOpen = false;
  socket.binaryType = "arraybuffer";
  socket.onopen = () => (wasOpen = true);
  socket.onmessage = ({ data }: MessageEvent<string | ArrayBuffer>) =>
    onText(typeof data === "string" ? data : decoder.decode(data, { stream: true }));
  signal.addEventListener("abort", () => socket.close());
  return new Promise((resolve) => (socket.onclose = () => resolve(wasOpen)));
}

function recordWarnings(header: string): void {
  const text = new TextDecoder().decode(Uint8Array.from(header, (byte) => byte.charCodeAt(0)));
  addWarnings(
    [...text.matchAll(/299 \S+ "((?:[^"\\]|\\.)*)"/g)].map(([, quoted]) =>
      quoted!.replaceAll(/\\(.)/g, "$1"),
    ),
  );
}

export function addWarnings(received: readonly string[]): void {
  if (received.length > 0) warnings.set([...new Set([...warnings.value, ...received])].slice(-maxWarnings));
}

function throwNoResponse(): never {
  throw new ApiError(0, strings.noResponse);
}

function messageOf(text: string): string {
  try {
    const status = JSON.parse(text) as StatusError;
    // A validation error can quote a whole object.
    return status.message?.length > maxMessageLength ? summarizeApiError(status) : (status.message ?? "");
  } catch {
    return text.trim().slice(0, maxMessageLength);
  }
}
