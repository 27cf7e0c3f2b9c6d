/**
 * Parses the common ingress-nginx annotations, following the ingress-nginx documentation. The access control
 * annotations are parsed in `ingress-auth.ts`.
 */
import type { Annotations } from "./annotations.ts";
import type { Filter, Session, Timeouts, Transport, ValueMatch } from "./model.ts";
import { escapeRegex, isHostname, isRegex, originsRegex, httpToken } from "./patterns.ts";

export interface IngressOptions {
  /** `guards` can answer a request without a backend. `changes` modify the request that the backend receives. */
  guards: Filter[];
  changes: Filter[];
  /** The rewrite does not apply to a path that equals its target. */
  rewrite: { target: string; filter: Filter } | undefined;
  timeouts: Timeouts | undefined;
  /** If `path` is undefined, the cookie uses the route's path. */
  session: (Session & { path: string | undefined }) | undefined;
  headerBytesMax: number | undefined;
  streamsBodies: boolean;
  transport: Transport | undefined;
  usesRegex: boolean;
  /** "withTls" redirects only if TLS is configured for the host. */
  httpsRedirect: "never" | "withTls" | "always";
  isTlsPassthrough: boolean;
  appRoot: string | undefined;
  aliases: string[];
  canary: Canary | undefined;
}

export interface Canary {
  /** Header matches that select the canary or the main backend, regardless of the weight. The first match wins. */
  switches: { header: ValueMatch; isOn: boolean }[];
  weight: number;
  total: number;
}

const url = /^(https?:\/\/|\/)[!-~]*$/;
const path = /^\/[!-:<-~]*$/;
const aliasesMax = 1000;

/** `owner` is a prefix that separates this Ingress's rate limit counters from those of other Ingresses. */
export function parseIngressOptions(annotations: Annotations, owner: string): IngressOptions {
  const target = annotations.text("rewrite-target", /^([ ->@-~]*)(\?[!-~]*)?$/, "a path or a URL");
  const hostname = annotations.text("upstream-vhost", /^[\w.:-]+$/, "a hostname");
  const forwardedPrefix = annotations.text("x-forwarded-prefix", path, "a path");
  const changes: Filter[] = [];
  if (hostname) changes.push({ type: "rewrite", hostname });
  if (forwardedPrefix)
    changes.push({ type: "requestHeaders", set: [{ name: "X-Forwarded-Prefix", value: forwardedPrefix }] });
  const protocol = annotations.text("backend-protocol", /^(HTTP|GRPC)S?$/i, "HTTP, HTTPS, GRPC or GRPCS");
  const [redirects, mustRedirect] = [
    annotations.flag("ssl-redirect"),
    annotations.flag("force-ssl-redirect"),
  ];
  return {
    guards: [...limitsOf(annotations, owner), ...corsOf(annotations), ...redirectsOf(annotations)],
    changes,
    rewrite: target === undefined ? undefined : { target, filter: rewriteTo(target) },
    timeouts: timeoutsOf(annotations),
    session: sessionOf(annotations),
    headerBytesMax: headerBytesOf(annotations),
    streamsBodies: streamsBodies(annotations),
    transport: protocol
      ? { isHttp2: /^grpc/i.test(protocol), ...(/s$/i.test(protocol) && { tls: {} }) }
      : undefined,
    usesRegex: annotations.flag("use-regex") === true || target !== undefined,
    httpsRedirect: mustRedirect ? "always" : redirects === false ? "never" : "withTls",
    isTlsPassthrough: annotations.flag("ssl-passthrough") === true,
    appRoot: annotations.text("app-root", path, "a path"),
    aliases: aliasesOf(annotations),
    canary: canaryOf(annotations),
  };
}

/** HTTPRoutes take this annotation too, because Gateway API has no such field. */
export function streamsBodies(annotations: Annotations): boolean {
  return annotations.text("proxy-request-buffering", /^(on|off)$/, "on or off") === "off";
}

function aliasesOf(annotations: Annotations): string[] {
  const names = new Set(annotations.text("server-alias", /^[a-z\d*., -]+$/, "hostnames")?.match(/[^ ,]+/g));
  if (names.size <= aliasesMax) return [...names].filter(isHostname);
  return annotations.reject("server-alias", `must have at most ${aliasesMax} hostnames`) ?? [];
}

/**
 * As in nginx's `rewrite`, a URL causes a redirect, and the request's query is appended unless the target ends in "?".
 */
function rewriteTo(target: string): Filter {
  const keepsOld = !target.endsWith("?");
  const destination = keepsOld ? target : target.slice(0, -1);
  if (/^(https?:\/\/|\$scheme)/.test(destination))
    return { type: "answer", status: 302, location: destination, keepsQuery: keepsOld };
  const [template = "", query = ""] = destination.split(/\?(.*)/);
  return {
    type: "rewrite",
    path: { template },
    ...(target.includes("?") && { query: { template: query, keepsOld } }),
  };
}

/**
 * Login cookies can need a larger buffer. The size is rounded to one of two values, because each value needs its own
 * nginx location.
 */
function headerBytesOf(annotations: Annotations): number | undefined {
  const bytes = annotations.bytes("proxy-buffer-size") ?? 0;
  if (bytes <= 16 << 10) return undefined;
  return bytes <= 64 << 10 ? 64 << 10 : 256 << 10;
}

function limitsOf(annotations: Annotations, owner: string): Filter[] {
  const filters: Filter[] = [];
  // The burst of ingress-nginx is approximated by multiplying both the limit and the window.
  const burst = annotations.number("limit-burst-multiplier") || 5;
  const exempt = annotations.ranges("limit-allowlist") ?? annotations.ranges("limit-whitelist");
  for (const [name, seconds] of [["limit-rps", 1] as const, ["limit-rpm", 60] as const]) {
    const limit = annotations.number(name);
    if (limit)
      filters.push({
        type: "rate",
        counter: owner + name,
        limit: limit * burst,
        seconds: seconds * burst,
        ...(exempt && { exempt }),
      });
  }
  const bytes = annotations.bytes("proxy-body-size");
  return bytes ? [...filters, { type: "bodyLimit", bytes }] : filters;
}

function corsOf(annotations: Annotations): Filter[] {
  const joined = (name: string, defaultValue: string): string =>
    annotations.list(name)?.join(", ") ?? defaultValue;
  const origins = annotations.has("cors-allow-origin")
    ? (annotations.list("cors-allow-origin") ?? [])
    : ["*"];
  const cors: Filter = {
    type: "cors",
    origins: originsRegex(origins),
    methods: joined("cors-allow-methods", "GET, PUT, POST, DELETE, PATCH, OPTIONS"),
    headers: joined(
      "cors-allow-headers",
      "DNT, Keep-Alive, User-Agent, X-Requested-With, If-Modified-Since, Cache-Control, Content-Type, Range, Authorization",
    ),
    exposed: joined("cors-expose-headers", ""),
    // For "*", ingress-nginx returns a literal "*", which disables credentials in browsers. This proxy echoes the
    // origin, so it must disable credentials explicitly.
    credentials: annotations.flag("cors-allow-credentials") !== false && !origins.includes("*"),
    maxAgeSeconds: annotations.number("cors-max-age") ?? 1_728_000,
  };
  return annotations.flag("enable-cors") ? [cors] : [];
}

function redirectsOf(annotations: Annotations): Filter[] {
  return Object.entries({ "temporal-redirect": 302, "permanent-redirect": 301 }).flatMap(
    ([name, defaultValue]) => {
      const location = annotations.text(name, url, "a URL");
      const status = Number(
        annotations.text(`${name}-code`, /^30[12378]$/, "301, 302, 303, 307 or 308") ?? defaultValue,
      );
      return location ? [{ type: "answer", status, location }] : [];
    },
  );
}

function timeoutsOf(annotations: Annotations): Timeouts | undefined {
  const timeouts: Timeouts = {};
  for (const step of ["connect", "read", "send"] as const) {
    const seconds = annotations.text(`proxy-${step}-timeout`, /^[1-9]\d{0,8}s?$/, "a number of seconds");
    if (seconds) timeouts[`${step}Ms`] = Number.parseInt(seconds, 10) * 1000;
  }
  return Object.keys(timeouts).length > 0 ? timeouts : undefined;
}

function sessionOf(annotations: Annotations): IngressOptions["session"] {
  const [maxAge, expires] = ["max-age", "expires"].map((each) =>
    annotations.number(`session-cookie-${each}`),
  );
  const attributes = Object.entries({
    Domain: annotations.text("session-cookie-domain", /^[\w.-]+$/, "a hostname"),
    "Max-Age": maxAge ?? expires,
    SameSite: annotations.text("session-cookie-samesite", /^(None|Lax|Strict)$/i, "None, Lax or Strict"),
  }).map(([name, value]) => (value === undefined ? "" : `; ${name}=${value}`));
  const cookiePath = annotations.text("session-cookie-path", path, "a path");
  const secure = annotations.flag("session-cookie-secure") ? "; Secure" : "";
  const name = annotations.text("session-cookie-name", httpToken, "the name of a cookie") ?? "INGRESSCOOKIE";
  if (annotations.text("affinity", /^cookie$/, "cookie") === undefined) return undefined;
  return {
    carrier: "cookie",
    name,
    path: cookiePath,
    attributes: `${attributes.join("")}; HttpOnly${secure}`,
  };
}

function canaryOf(annotations: Annotations): Canary | undefined {
  const name = annotations.text("canary-by-header", httpToken, "the name of a header")?.toLowerCase();
  const value = annotations.text("canary-by-header-value");
  let pattern = annotations.text("canary-by-header-pattern");
  if (pattern && !isRegex(pattern))
    pattern = annotations.reject("canary-by-header-pattern", "is not a valid regular expression");
  const cookie = annotations.text("canary-by-cookie", httpToken, "the name of a cookie");
  const alwaysAndNever = (header: (word: string) => ValueMatch): Canary["switches"] =>
    ["always", "never"].map((word) => ({ header: header(word), isOn: word === "always" }));
  const switches: Canary["switches"] = [];
  if (name && value) switches.push({ header: { name, value }, isOn: true });
  else if (name && pattern)
    switches.push({ header: { name, value: `.*?(?:${pattern})`, isRegex: true }, isOn: true });
  else if (name) switches.push(...alwaysAndNever((word) => ({ name, value: word })));
  if (cookie)
    switches.push(
      ...alwaysAndNever((word) => ({
        name: "cookie",
        value: `(.*[;,] *)?${escapeRegex(cookie)}=${word}($|[;,])`,
        isRegex: true,
      })),
    );
  const total = annotations.number("canary-weight-total") || 100;
  const weight = Math.min(annotations.number("canary-weight") ?? 0, total);
  return annotations.flag("canary") ? { switches, weight, total } : undefined;
}
