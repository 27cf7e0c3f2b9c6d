/**
 * Translates the access control of an Ingress (a `Protection`) into filters for the ingress proxy. It resolves
 * `auth-secret` to a password file, and `auth-url` to a backend.
 */
import type { KubeObject } from "#kube/kinds/object.ts";
import { nginxPrefix } from "./annotation-names.ts";
import { authHeadersFilter } from "./auth-headers.ts";
import { AuthRouter } from "./auth-router.ts";
import type { AuthRoute } from "./auth-router.ts";
import type { Backends } from "./backends.ts";
import type { Draft } from "./draft.ts";
import type { HostGuards } from "./host-guards.ts";
import type { Filter } from "./model.ts";
import type { AuthRequest, Protection } from "./sites.ts";
import type { Backend } from "./targets.ts";
import { isProblem, namespaceOf, Problem } from "./view.ts";

interface ProtectionFilters {
  /** The filters that run before and after the route's own filters. */
  before: Filter[];
  after: Filter[];
  /** The JSON of both lists. */
  text: string;
}

/**
 * Matches password hashes that are cheap to verify: fixed-cost hashes, and bcrypt, SHA-crypt or yescrypt at a low cost.
 */
const cheapHash = /^\$((apr)?1|2[abxy]\$(0\d|10)|[56](\$rounds=\d{1,5}|(?!\$rounds=))|y\$j9T)\$|^[^$_]|^$/;
const hostVariable = /^\$((best_)?http_)?host$/;

export class ProtectionResolver {
  readonly #draft: Draft;
  readonly #backends: Backends;
  readonly #router: AuthRouter;
  readonly #cache = new Map<Protection, Map<string, ProtectionFilters | Problem>>();
  readonly #files = new Map<string, string | Problem>();
  readonly #headers = new Map<string, Filter[] | Problem>();
  readonly #services = new Map<string, Backend | Problem>();

  constructor(draft: Draft, backends: Backends, hostGuards: HostGuards) {
    this.#draft = draft;
    this.#backends = backends;
    this.#router = new AuthRouter(draft, hostGuards);
  }

  /** `host` is the value of `$host` in an `auth-url`. */
  resolve(object: KubeObject, protection: Protection, host: string): ProtectionFilters | Problem {
    const dependsOnHost = hostVariable.test(protection.externalAuth?.hostname ?? "");
    const byHost = this.#cache.getOrInsertComputed(protection, () => new Map());
    return byHost.getOrInsertComputed(dependsOnHost ? host : "", () =>
      this.#filtersOf(object, protection, host),
    );
  }

  #filtersOf(object: KubeObject, protection: Protection, host: string): ProtectionFilters | Problem {
    const { guards, basicAuth, externalAuth, strippedHeaders } = protection;
    const after: Filter[] = [];
    if (basicAuth) {
      const { secretKey, isMap, ...settings } = basicAuth;
      const users = this.#files.getOrInsertComputed(`${secretKey} ${isMap}`, () =>
        this.#passwordFile(secretKey, isMap),
      );
      if (isProblem(users)) return users;
      after.push({ type: "basicAuth", users, ...settings });
    }
    if (externalAuth) {
      const route = this.#routeOf(externalAuth, namespaceOf(object), host);
      if (isProblem(route)) return invalid(`auth-url cannot be used (${route.message})`);
      const { isTls: _isTls, port: _port, headersKey, ...settings } = externalAuth;
      const extraHeaders = headersKey ? this.#authHeaders(headersKey, basicAuth !== undefined) : [];
      if (isProblem(extraHeaders)) return extraHeaders;
      const { backend, uri, hostname = settings.hostname } = route;
      // Stripped headers are removed only after the authentication request, which may need the client's values.
      const headers = [...new Set([...settings.headers, ...strippedHeaders])];
      const { key, transport } = backend;
      after.push(...route.guards, ...extraHeaders, {
        type: "externalAuth",
        ...settings,
        backend: key,
        transport,
        hostname,
        uri,
        headers,
      });
    } else {
      // Basic auth needs the Authorization header. The proxy removes it after the check.
      const names = strippedHeaders.filter((name) => !(basicAuth && name === "authorization"));
      if (names.length > 0) after.push({ type: "requestHeaders", remove: names, removesAllSpellings: true });
    }
    return { before: guards, after, text: JSON.stringify([guards, after]) };
  }

  /**
   * The proxy uses the host network, so it calls only Services and its own routes. No route can impersonate a Service.
   */
  #routeOf(request: AuthRequest, callerNamespace: string, host: string): AuthRoute | Problem {
    const { isTls, hostname, port, uri } = request;
    if (hostVariable.test(hostname))
      return this.#router.route({ ...request, hostname: host }, callerNamespace);
    const [, name, namespace] = /^([^.]+)\.([^.]+)\.svc(?:\.|$)/.exec(hostname.toLowerCase()) ?? [];
    if (!name)
      return this.#router.route(
        { ...request, hostname: hostname.toLowerCase().replace(/\.$/, "") },
        callerNamespace,
      );
    const serviceKey = `${namespace}/${name}`;
    const backend = this.#services.getOrInsertComputed(
      `${serviceKey} ${port} ${isTls} ${callerNamespace}`,
      () => {
        const transport = { isHttp2: false, ...(isTls && { tls: {} }) };
        return this.#backends.resolveForIngress({ serviceKey, port, transport }, callerNamespace);
      },
    );
    return isProblem(backend) ? backend : { backend, uri, guards: [] };
  }

  #authHeaders(key: string, hasBasicAuth: boolean): Filter[] | Problem {
    return this.#headers.getOrInsertComputed(`${key} ${hasBasicAuth}`, () => {
      const data = this.#draft.view.dataOf("ConfigMap", key);
      const filter = data
        ? authHeadersFilter(data, hasBasicAuth)
        : `must name a ConfigMap in ${key.split("/")[0]}`;
      return typeof filter === "string" ? invalid(`auth-proxy-set-headers ${filter}`) : [filter];
    });
  }

  #passwordFile(secretKey: string, isMap: boolean): string | Problem {
    const { view } = this.#draft;
    const users = isMap
      ? Object.entries(view.dataOf("Secret", secretKey) ?? {})
          .map(([user, hash]) => `${user}:${hash.trim()}\n`)
          .join("")
      : view.get("Secret", secretKey)?.data?.["auth"];
    const expected = isMap ? "a key for each user" : "the key auth";
    if (!users)
      return invalid(`auth-secret must name a Secret in ${secretKey.split("/")[0]} with ${expected}`);
    if (users.split("\n").every(isCheapToVerify)) return this.#draft.addFile(users);
    return invalid("auth-secret has a password hash that is unsupported or slower than bcrypt with cost 10");
  }
}

function invalid(message: string): Problem {
  return new Problem("InvalidAnnotation", nginxPrefix + message);
}

/** An nginx worker verifies the password of every request, and is blocked while it does so. */
function isCheapToVerify(line: string): boolean {
  return (
    line.startsWith("#") ||
    line
      .split(":")
      .slice(1, 2)
      .every((hash) => cheapHash.test(hash))
  );
}
