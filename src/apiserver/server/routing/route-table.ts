/**
 * Holds the routes that are served alongside the Kubernetes API, and enforces their declarations. A handler receives
 * only the path, the methods and the callers that its route declares.
 */
import { assert } from "#lib/base/assert.ts";
import { StatusError } from "#lib/base/errors.ts";
import type { DeclaredRoute, HttpResponse, HttpUser, RouteAccess, RouteRequest } from "#lib/base/http.ts";
import { unauthorizedError } from "#lib/base/status.ts";
import { trivetNodeNameOf } from "#kube/contracts/node-identity.ts";

const isAdministrator = ({ groups }: HttpUser): boolean => groups.includes("system:masters");
const isNode = (user: HttpUser): boolean => trivetNodeNameOf(user) !== undefined;

const admits: Record<RouteAccess, (user: HttpUser) => boolean> = {
  anyone: () => true,
  rbac: () => true,
  users: ({ groups }) => !groups.includes("system:unauthenticated"),
  nodes: isNode,
  administrators: isAdministrator,
  "nodes and administrators": (user) => isNode(user) || isAdministrator(user),
};

export class RouteTable {
  /** By path, without the wildcard. */
  readonly #routes = new Map<string, DeclaredRoute>();

  /** Serves the route until the returned function is called. It replaces a route with the same path. */
  add(route: DeclaredRoute): () => void {
    assert(Object.hasOwn(admits, route.access), `route ${route.path} does not declare who may use it`);
    const prefix = route.path.replace(/(?<=\/)\*$/, "");
    this.#routes.set(prefix, route);
    return () => {
      if (this.#routes.get(prefix) === route) this.#routes.delete(prefix);
    };
  }

  /** Returns the route with the longest matching prefix. Its access applies before an inexact path gets 404. */
  find(path: string): DeclaredRoute | undefined {
    let longest = "";
    for (const prefix of this.#routes.keys())
      if (prefix.length > longest.length && path.startsWith(prefix)) longest = prefix;
    return this.#routes.get(longest);
  }
}

/** For the access "rbac", the authorizer must already have allowed the request. */
export async function serveDeclared(route: DeclaredRoute, request: RouteRequest): Promise<HttpResponse> {
  const { method, path } = request;
  checkCaller(route, request);
  // RBAC rules and audit policies name paths, so a route has no other spelling.
  if (!route.path.endsWith("/*") && path !== route.path)
    throw new StatusError("NotFound", `path ${path} not found`);
  if (!route.methods.includes(method))
    throw new StatusError("MethodNotAllowed", `${path} supports only ${route.methods.join(", ")}`);
  return route.handler(request);
}

function checkCaller(route: DeclaredRoute, { user, path, headers }: RouteRequest): void {
  const { access } = route;
  if (!admits[access](user))
    throw access === "users" || route.deniesAsUnauthorized
      ? unauthorizedError()
      : new StatusError("Forbidden", `user "${user.name}" cannot use ${path}: it is only for ${access}`);
  if (access === "anyone" || access === "rbac" || route.forwardsImpersonation) return;
  // The route would act for the real user, such as an authenticating proxy, with more rights than were requested.
  if (Object.keys(headers).some((name) => name.startsWith("impersonate-")))
    throw new StatusError("Forbidden", `${path} is not available under impersonation`);
}
