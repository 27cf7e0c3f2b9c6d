/**
 * Authenticates the dashboard's links that open the port of a pod or Service through the API server proxy. A random
 * cookie, valid under one proxy path for an hour, proves that the user opened the link. The cookie also substitutes for
 * the user's token, which a browser cannot send when it follows a link. The pod sees neither the cookie nor the token.
 */
import { randomBytes } from "node:crypto";
import { StatusError } from "#lib/base/errors.ts";
import type { HttpRequest, HttpResponse } from "#lib/base/http.ts";
import type { Clock } from "#lib/base/ports.ts";
import { parseBodyFields, json } from "./http.ts";

const cookieName = "__Secure-trivet-link";
const ttlSeconds = 3600;
const maxLinks = 256;

/**
 * Returns the prefix "/api/v1/namespaces/N/pods/NAME:PORT/proxy/" of a path, or its equivalent for a Service. Returns
 * undefined for other paths.
 */
export function proxyPrefixOf(path: string): string | undefined {
  return /^\/api\/v1\/namespaces\/[\w-]{1,63}\/(?:pods|services)\/[\w.:-]{1,300}\/proxy\//.exec(path)?.[0];
}

interface Link {
  prefix: string;
  /** Undefined if the user authenticated with a client certificate. */
  authorization: string | undefined;
  expiresMs: number;
}

export class PortLinks {
  readonly #clock: Clock;
  /** Keyed by cookie value, oldest first. */
  readonly #links = new Map<string, Link>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  create(request: HttpRequest): HttpResponse {
    const { path } = parseBodyFields(request, { path: "string" });
    const { authorization } = request.headers;
    if (proxyPrefixOf(path) !== path)
      throw new StatusError("BadRequest", "the link must be the proxy path of a pod or Service");
    const response = json({});
    const nowMs = this.#clock.monotonicMs();
    for (const [id, { expiresMs }] of this.#links)
      if (expiresMs <= nowMs || this.#links.size >= maxLinks) this.#links.delete(id);
    const id = randomBytes(24).toString("base64url");
    this.#links.set(id, { prefix: path, authorization, expiresMs: nowMs + ttlSeconds * 1000 });
    // SameSite=None is needed, because requests from a sandboxed page to its own server count as cross-site.
    const attributes = `Path=${path}; Max-Age=${ttlSeconds}; Secure; HttpOnly; SameSite=None`;
    response.headers["set-cookie"] = `${cookieName}=${id}; ${attributes}`;
    return response;
  }

  /** Revokes all links that were created with the request's token. */
  revoke({ headers }: HttpRequest): void {
    for (const [id, { authorization }] of this.#links)
      if (authorization !== undefined && authorization === headers["authorization"]) this.#links.delete(id);
  }

  /** Returns the unexpired link that matches the request's cookie and path. */
  find({ path, headers }: HttpRequest): Link | undefined {
    return cookiesOf(headers)
      .filter(isLinkCookie)
      .map((each) => this.#links.get(each.slice(cookieName.length + 1)))
      .find((each) => each && path.startsWith(each.prefix) && each.expiresMs > this.#clock.monotonicMs());
  }

  /** Returns the request with the link's cookie replaced by its token. The token is then authenticated as usual. */
  exchangeCookie(request: HttpRequest): HttpRequest {
    if (request.headers["cookie"]?.includes(cookieName) !== true) return request;
    const { cookie: _cookie, ...headers }: Record<string, string> = request.headers;
    const otherCookies = cookiesOf(request.headers).filter((each) => !isLinkCookie(each));
    const authorization = this.find(request)?.authorization;
    if (authorization !== undefined) headers["authorization"] ??= authorization;
    if (otherCookies.length > 0) headers["cookie"] = otherCookies.join("; ");
    return { ...request, headers };
  }
}

function cookiesOf(headers: HttpRequest["headers"]): string[] {
  return headers["cookie"]?.split(/[;,] /) ?? [];
}

function isLinkCookie(cookie: string): boolean {
  return cookie.startsWith(`${cookieName}=`);
}
