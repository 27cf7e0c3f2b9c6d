/**
 * Calls webhooks: a JSON document is posted over HTTPS to a URL or to a Service of the cluster, and a
 * JSON document comes back. What can go wrong is told as a WebhookError in the words of upstream's
 * client, which callers put behind what they were doing.
 */
import https from "node:https";
import type { IncomingMessage } from "node:http";
import { maxHeadBytes } from "#base/request-heads.ts";
import type { WebhookTarget } from "#kinds/webhook-target.ts";
import type { ResourceRegistry } from "#resources/registry.ts";
import type { Balancer } from "#resources/services/balancer.ts";
import { locateService } from "#resources/services/endpoints.ts";
import type { Endpoint } from "#resources/services/endpoints.ts";
import { goNetworkError, tooLate } from "./network-errors.ts";
import { answerTo } from "#resources/services/outgoing-answer.ts";

export class WebhookError extends Error {
  override name = "WebhookError";
}

const usualAnswerMaxBytes = 64 * 1024 * 1024;
const idleSocketsMax = 8;

export class WebhookClient {
  readonly #registry: ResourceRegistry;
  readonly #balancer: Balancer;
  readonly #agent = new https.Agent({ keepAlive: true, maxFreeSockets: idleSocketsMax });

  constructor(registry: ResourceRegistry, balancer: Balancer) {
    this.#balancer = balancer;
    this.#registry = registry;
  }

  /**
   * The decoded answer to `body`. Throws WebhookError, also when `timeoutSeconds` have passed before all of
   * the answer is there, or when it is longer than `answerMaxBytes`.
   */
  async post(
    target: WebhookTarget,
    body: unknown,
    timeoutSeconds: number,
    answerMaxBytes = usualAnswerMaxBytes,
  ): Promise<unknown> {
    const url = new URL(urlOf(target));
    url.searchParams.set("timeout", `${timeoutSeconds}s`);
    try {
      const signal = AbortSignal.timeout(timeoutSeconds * 1000);
      const response = await this.#send(target, url, JSON.stringify(body), signal);
      const text = await readAll(response, answerMaxBytes, signal);
      return parseAnswer({ status: response.statusCode ?? 0, text });
    } catch (error) {
      if (error instanceof WebhookError) throw error;
      throw new WebhookError(`Post ${JSON.stringify(shown(target, url))}: ${goNetworkError(error)}`, {
        cause: error,
      });
    }
  }

  close(): void {
    this.#agent.destroy();
  }

  #send(target: WebhookTarget, url: URL, body: string, signal: AbortSignal): Promise<IncomingMessage> {
    // Kubernetes asks of webhooks that they can be called twice for one request.
    return this.#balancer.call(this.#locate(target, url), { repeatable: true }, ({ host, port }, guard) => {
      const request = https.request({
        agent: this.#agent,
        method: "POST",
        host,
        port,
        path: url.pathname + url.search,
        servername: /^[\d.]+$|:/.test(url.hostname) ? "" : url.hostname,
        headers: {
          host: url.host,
          "content-type": "application/json",
          accept: "application/json",
          "content-length": Buffer.byteLength(body),
        },
        ...(target.caBundle === undefined ? {} : { ca: Buffer.from(target.caBundle, "base64") }),
        signal,
        maxHeaderSize: maxHeadBytes,
      });
      guard(request);
      return answerTo(request.end(body)).catch((error: NodeJS.ErrnoException) => {
        // The other end had closed the idle connection, which nobody could know: a new one tells.
        const isStale = request.reusedSocket && (error.code === "ECONNRESET" || error.code === "EPIPE");
        if (isStale && !signal.aborted) return this.#send(target, url, body, signal);
        throw error;
      });
    });
  }

  #locate({ service }: WebhookTarget, url: URL): Endpoint[] {
    if (service !== undefined) return locateService(this.#registry, service);
    return [{ host: url.hostname.replace(/^\[|\]$/g, ""), port: Number(url.port || 443) }];
  }
}

function urlOf({ url, service }: WebhookTarget): string {
  if (service === undefined) return url ?? "";
  return `https://${service.name}.${service.namespace}.svc:${service.port ?? 443}${service.path ?? "/"}`;
}

/** As written: a URL's own text leaves out the usual port. */
function shown(target: WebhookTarget, url: URL): string {
  const text = urlOf(target);
  return `${text}${url.pathname === "/" && !text.endsWith("/") ? "/" : ""}${url.search}`;
}

async function readAll(response: IncomingMessage, maxBytes: number, signal: AbortSignal): Promise<string> {
  const parts: Buffer[] = [];
  let bytes = 0;
  try {
    for await (const part of response as AsyncIterable<Buffer>) {
      bytes += part.byteLength;
      if (bytes > maxBytes) throw new WebhookError(`the webhook's answer is longer than ${maxBytes} bytes`);
      parts.push(part);
    }
  } catch (error) {
    if (error instanceof WebhookError) throw error;
    const why = signal.aborted ? tooLate : "unexpected EOF";
    throw new WebhookError(
      `unexpected error when reading response body. Please retry. Original error: ${why}`,
      { cause: error },
    );
  }
  return Buffer.concat(parts).toString("utf8");
}

function parseAnswer({ status, text }: { status: number; text: string }): unknown {
  if (status < 200 || status >= 300) throw new WebhookError(refusal(status, text));
  try {
    return JSON.parse(text);
  } catch (error) {
    throw new WebhookError(`couldn't get version/kind; json parse error: ${(error as Error).message}`, {
      cause: error,
    });
  }
}

/** What upstream's client makes of answers that do not explain themselves (k8s.io/apimachinery, api/errors). */
const refusals: Readonly<Record<number, string>> = {
  400: "the server rejected our request for an unknown reason",
  401: "the server has asked for the client to provide credentials",
  404: "the server could not find the requested resource",
  405: "the server does not allow this method on the requested resource",
  409: "the server reported a conflict",
  503: "the server is currently unable to handle the request",
  504: "the server was unable to return a response in the time allotted, but may still be processing the request",
};

/** A Status speaks for itself. */
function refusal(status: number, text: string): string {
  try {
    const { kind, message } = JSON.parse(text) as { kind?: string; message?: string };
    if (kind === "Status" && message !== undefined) return message;
  } catch {
    // Not JSON: shown as it is.
  }
  const shortened = text.slice(0, 2048).trim();
  if (status >= 300 && status < 400)
    return `the server responded with the status code ${status}: redirects are not followed`;
  if (status === 403 && shortened !== "") return shortened;
  const known = refusals[status];
  if (known !== undefined) return known;
  return status >= 500
    ? `an error on the server (${JSON.stringify(shortened)}) has prevented the request from succeeding`
    : `the server responded with the status code ${status} but did not return more information`;
}
