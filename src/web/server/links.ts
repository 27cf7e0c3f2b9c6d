/**
 * Links to a pod's or Service's port for those who signed in with a token, which a browser can't send when it follows
 * one. A random cookie stands for the token, below that one path and for an hour. The pod sees neither.
 */
import { randomBytes } from "node:crypto";
import { StatusError } from "#base/errors.ts";
import type { HttpRequest, HttpResponse } from "#base/http.ts";
import type { Clock } from "#base/ports.ts";
import { fieldsOf, json } from "./answers.ts";

const cookieName = "__Secure-trivet-link";
const lifeSeconds = 3600;
const linksMax = 256;

/** "/api/v1/namespaces/N/pods/NAME:PORT/proxy/" where the path is below such a one. */
export function proxyPrefixOf(path: string): string | undefined {
  return /^\/api\/v1\/namespaces\/[\w-]+\/(?:pods|services)\/[\w.:-]+\/proxy\//.exec(path)?.[0];
}

export class Links {
  readonly #clock: Clock;
  /** The oldest first. */
  readonly #links = new Map<string, { prefix: string; authorization: string; endMs: number }>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  create(request: HttpRequest): HttpResponse {
    const { path } = fieldsOf(request, { path: "string" });
    const { authorization } = request.headers;
    if (proxyPrefixOf(path) !== path)
      throw new StatusError("BadRequest", "a link leads to the proxy of a pod or a Service");
    const response = json({});
    if (authorization === undefined) return response;
    const nowMs = this.#clock.monotonicMs();
    for (const [id, { endMs }] of this.#links)
      if (endMs <= nowMs || this.#links.size >= linksMax) this.#links.delete(id);
    const id = randomBytes(24).toString("base64url");
    this.#links.set(id, { prefix: path, authorization, endMs: nowMs + lifeSeconds * 1000 });
    // For its own server, a sandboxed page is another site.
    const attributes = `Path=${path}; Max-Age=${lifeSeconds}; Secure; HttpOnly; SameSite=None`;
    response.headers["set-cookie"] = `${cookieName}=${id}; ${attributes}`;
    return response;
  }

  /** Those of the request's token. */
  end({ headers }: HttpRequest): void {
    for (const [id, { authorization }] of this.#links)
      if (authorization === headers["authorization"]) this.#links.delete(id);
  }

  /** The request with the token in the place of its link's cookie. The token is then checked as any other. */
  admit(request: HttpRequest): HttpRequest {
    if (request.headers["cookie"]?.includes(cookieName) !== true) return request;
    const { cookie = "", ...headers }: Record<string, string> = request.headers;
    const { own = [], others = [] } = Object.groupBy(cookie.split(/[;,] /), (each) =>
      each.startsWith(`${cookieName}=`) ? "own" : "others",
    );
    const link = own
      .map((each) => this.#links.get(each.slice(cookieName.length + 1)))
      .find((each) => each && request.path.startsWith(each.prefix) && each.endMs > this.#clock.monotonicMs());
    if (link !== undefined) headers["authorization"] ??= link.authorization;
    if (others.length > 0) headers["cookie"] = others.join("; ");
    const { method, path, query, body, signal } = request;
    return { method, path, query, body, signal, headers };
  }
}
