/**
 * Sends the HTTP requests of probes and hooks. Like upstream, does not verify certificates. Errors match Go's HTTP
 * client.
 */
import type { IncomingMessage } from "node:http";
import { urlToHttpOptions } from "node:url";
import type { HTTPGetAction } from "#kube/kinds/types/core-v1.d.ts";
import { maxHeadBytes } from "#lib/base/request-heads.ts";
import type { RequestOptions } from "#lib/http/request.ts";
import { joinHostPort } from "#lib/base/host-port.ts";
import { errorMessage } from "#lib/base/errors.ts";
import { openRequest } from "#lib/http/request.ts";
import type { AnyContainer } from "../types.ts";
import { connectionError, failed, failedToConnect, portNumber } from "./target.ts";
import type { ProbeResult } from "./target.ts";

export interface HttpTarget {
  url: string;
  headers: Readonly<Record<string, string | string[]>>;
}

export const bodyLimitBytes = 10 * 1024;
const maxRequests = 10;
/**
 * Like Go's client, accept bare LF line endings, which scripts often send. This is safe because connections are not
 * reused.
 */
const lenient = { rejectUnauthorized: false, maxHeaderSize: maxHeadBytes, insecureHTTPParser: true };
const redirects = new Set([301, 302, 303, 307, 308]);

/** Throws if the action names a port that the container does not have. */
export function httpTarget(
  action: HTTPGetAction,
  container: AnyContainer,
  podIp: string,
  userAgent: string,
): HttpTarget {
  const { host, port, path = "/", scheme = "HTTP", httpHeaders = [] } = action;
  const headers: Record<string, string | string[]> = {
    "user-agent": userAgent,
    accept: "*/*",
    connection: "close",
  };
  for (const [name, entries] of Map.groupBy(httpHeaders, (each) => each.name.toLowerCase())) {
    // Node sends each character as one byte.
    const values = entries.map(({ value }) => Buffer.from(value).toString("latin1"));
    headers[name] = values.length === 1 || name === "host" ? values[0]! : values;
  }
  for (const name of ["user-agent", "accept", "host"]) if (headers[name] === "") delete headers[name];
  const address = joinHostPort(host || podIp, portNumber(port, container));
  return { url: `${scheme.toLowerCase()}://${address}${path.startsWith("/") ? "" : "/"}${path}`, headers };
}

/** Status codes from 200 to 399 count as success. Never rejects. */
export async function httpProbe(target: HttpTarget, timeoutMs: number): Promise<ProbeResult> {
  // AbortSignal.timeout would fire after every probe and needlessly create an error.
  const controller = new AbortController();
  const { signal } = controller;
  using _deadline = setTimeout(() => controller.abort(), timeoutMs);
  try {
    const response = await httpGet(target, signal);
    const status = response.statusCode ?? 0;
    const body = await readBodyPrefix(response).catch(() => undefined);
    if (body === undefined) {
      const timedOut =
        "context deadline exceeded (Client.Timeout or context cancellation while reading body)";
      return { outcome: "errored", message: signal.aborted ? timedOut : "unexpected EOF" };
    }
    if (status < 200 || status >= 400) return failed(`HTTP probe failed with statuscode: ${status}`);
    if (status < 300) return { outcome: "succeeded", message: "" };
    return { outcome: "warning", message: `Probe terminated redirects, Response body: ${body}` };
  } catch (error) {
    return failedToConnect(error, errorMessage(error));
  }
}

/** Follows redirects only on the same host, because another host says nothing about this container's health. */
export async function httpGet(target: HttpTarget, signal: AbortSignal): Promise<IncomingMessage> {
  let { url } = target;
  const headers = { ...target.headers };
  for (let sent = 1; ; sent++) {
    const response = await send({ url, headers }, signal);
    const { location } = response.headers;
    const next = location && redirects.has(response.statusCode ?? 0) ? URL.parse(location, url) : null;
    if (!location || next?.hostname !== new URL(url).hostname) return response;
    response.destroy();
    if (sent === maxRequests)
      throw new Error(`Get ${JSON.stringify(location)}: stopped after ${maxRequests} redirects`);
    // An absolute URL overrides a custom Host header.
    if (URL.canParse(location)) delete headers["host"];
    url = next.href;
  }
}

function send({ url, headers }: HttpTarget, signal: AbortSignal): Promise<IncomingMessage> {
  return new Promise((resolve, reject) => {
    const options = { ...urlToHttpOptions(new URL(url)), ...lenient, headers, signal, agent: false };
    // This throws if a redirect names a protocol other than HTTP or HTTPS.
    const request = openRequest(options as RequestOptions).on("response", resolve);
    const fail = (reason: string, cause?: Error) =>
      reject(new Error(`Get ${JSON.stringify(url)}: ${reason}`, { cause }));
    const timedOut = "context deadline exceeded (Client.Timeout exceeded while awaiting headers)";
    request.on("error", (error) => (signal.aborted ? fail(timedOut) : fail(connectionError(error), error)));
    // A 101 Switching Protocols ends the request without a "response" or "error" event.
    request.on("upgrade", (_, socket) => {
      socket.destroy();
      fail("unexpected protocol upgrade");
    });
    request.end();
  });
}

export async function readBodyPrefix(response: IncomingMessage): Promise<string> {
  const chunks: Buffer[] = [];
  let size = 0;
  for await (const chunk of response as AsyncIterable<Buffer>) {
    chunks.push(chunk);
    size += chunk.length;
    if (size >= bodyLimitBytes) break;
  }
  return Buffer.concat(chunks).toString("utf8").slice(0, bodyLimitBytes);
}
