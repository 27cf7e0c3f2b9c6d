/**
 * Translates each Ingress path, together with its canary, into entries for ports 80 and 443 of the routing table being
 * built (`Draft`). A `PathClaim` is a host and path with the Ingress that serves it. A `Protection` is its access
 * control.
 */
import { httpPort, httpsPort } from "../names.ts";
import type { Backends, BackendQuery } from "./backends.ts";
import type { Draft, Warning } from "./draft.ts";
import type { PathClaim } from "./ingress-claims.ts";
import { QueryCache } from "./query-cache.ts";
import type { RunQuery, TranslationCache } from "./query-cache.ts";
import type { Candidate, Filter, Rule, Session, Target } from "./model.ts";
import { anyHostname, isChallengePath, trimTrailingSlash } from "./patterns.ts";
import { closedProtection } from "./sites.ts";
import type { Entry, Protection } from "./sites.ts";
import { fixedResponseTarget, targetOf } from "./targets.ts";
import type { Backend, TargetParts } from "./targets.ts";
import { isProblem, namespaceOf, Problem } from "./view.ts";

interface Translation {
  entries: Entry[];
  toHttps: Entry;
  warnings: Warning[];
}

type Choice = Pick<Candidate, "rule" | "headers" | "isHttpsRedirect">;
type PathQuery = RunQuery<ReturnType<typeof pathQueries>>;

const translationCache: TranslationCache<Translation> = new WeakMap();
const withoutAuthCache = new WeakMap<Protection, Protection>();

export function serveClaims(
  draft: Draft,
  backends: Backends,
  claims: Iterable<PathClaim>,
  isSecured: (host: string) => boolean,
): void {
  const queryCache = new QueryCache(pathQueries(draft, backends));
  for (const claim of claims) {
    const { host, ingress, backend } = claim;
    const { httpsRedirect, isTlsPassthrough } = ingress.options;
    const { entries, toHttps, warnings } = queryCache.getOrTranslate(translationCache, claim, (query) =>
      translate(query, claim),
    );
    draft.warnings.push(...warnings);
    const redirects =
      (httpsRedirect === "always" ||
        (httpsRedirect === "withTls" && (isTlsPassthrough || isSecured(host)))) &&
      !isChallenge(claim);
    for (const each of redirects ? [toHttps] : entries) draft.addEntry(httpPort, host, each);
    for (const each of entries) draft.addEntry(httpsPort, host, each);
    if (isTlsPassthrough && backend && host !== anyHostname) addPassthroughStream(draft, backends, claim);
  }
}

/** The only queries through which the translation of a path may read other objects. See `query-cache.ts`. */
function pathQueries(draft: Draft, backends: Backends) {
  return {
    backend: (backendQuery: BackendQuery) => resolve(backends, backendQuery),
    hasEndpoints: (backend: Backend) => draft.endpointsOf(backend).length > 0,
    target: (parts: TargetParts) => targetOf(draft.view, ...parts),
  };
}

function translate(query: PathQuery, claim: PathClaim): Translation {
  const { host, path, isFallback, backend, ingress } = claim;
  const common = {
    path,
    ...(isFallback && { isFallback }),
    ...(host.startsWith("*.") && { isOneLabel: true as const }),
  };
  const respondWith = (filter: Filter): Choice => ({ rule: { targets: [{ weight: 1, filters: [filter] }] } });
  const warnings: Warning[] = [];
  const choices = backend
    ? choicesOf(query, claim, warnings)
    : [respondWith({ type: "answer", status: 302, location: ingress.options.appRoot! })];
  const entryOf = (choice: Choice): Entry => ({
    candidate: { ...common, ...choice },
    source: { object: ingress.object, owner: ingress.object },
    protection: backend && protectionOf(claim),
    aliasOf: claim.aliasOf,
    isChallenge: isChallenge(claim),
    length: claim.isInvalidRegex ? claim.rawPath.length : undefined,
  });
  return {
    entries: choices.map(entryOf),
    toHttps: entryOf({
      ...respondWith({ type: "redirect", status: 308, scheme: "https" }),
      isHttpsRedirect: true,
    }),
    warnings,
  };
}

/** A canary inherits the annotations of its main Ingress, and receives no requests while it has no endpoints. */
function choicesOf(query: PathQuery, claim: PathClaim, warnings: Warning[]): Choice[] {
  const { options } = claim.ingress;
  const { timeouts, headerBytesMax, streamsBodies } = options;
  const { early, late } = filtersOf(claim);
  const session = sessionOf(claim);
  const resolveBackend = (pathClaim: PathClaim): Backend | undefined => {
    const backendQuery = backendQueryOf(pathClaim, options.transport);
    const found = isProblem(backendQuery) ? backendQuery : query("backend", backendQuery);
    if (!isProblem(found)) return found;
    warnings.push({ object: pathClaim.ingress.object, problem: found });
    return undefined;
  };
  const target = (backend: Backend | undefined, weight: number): Target => {
    if (!backend) return fixedResponseTarget(weight, 503, early);
    return query("target", [weight, backend, [...early, ...late], { headerBytesMax }]);
  };
  const ruleWith = (...targets: Target[]): { rule: Rule } => ({
    rule: {
      ...(timeouts && { timeouts }),
      ...(session && { session }),
      ...(streamsBodies && { streamsBodies }),
      targets: targets.filter(({ weight }) => weight > 0),
    },
  });
  const main = resolveBackend(claim);
  const canary = claim.canary && resolveBackend(claim.canary);
  if (!canary || !query("hasEndpoints", canary)) return [ruleWith(target(main, 1))];
  const { switches, weight, total } = claim.canary!.ingress.options.canary!;
  return [
    ...switches.map(({ header, isOn }) => ({
      headers: [header],
      ...ruleWith(target(isOn ? canary : main, 1)),
    })),
    ruleWith(target(main, total - weight), target(canary, weight)),
  ];
}

function protectionOf(claim: PathClaim): Protection | undefined {
  const { protection } = claim.ingress;
  if (claim.isInvalidRegex) return closedProtection;
  if (!protection || !isChallenge(claim)) return protection;
  return withoutAuthCache.getOrInsertComputed(protection, () => ({
    ...protection,
    basicAuth: undefined,
    externalAuth: undefined,
  }));
}

/** The `early` filters also run if the backend is missing. */
function filtersOf(claim: PathClaim): { early: Filter[]; late: Filter[] } {
  const { guards, changes, rewrite } = claim.ingress.options;
  // ACME challenges skip authentication, so a rewrite would expose its target path.
  const isExempt = isChallenge(claim) && (claim.ingress.protection ?? claim.ingress.hostProtection);
  const rewrites = rewrite && rewrite.target !== claim.rawPath && !isExempt ? [rewrite.filter] : [];
  return rewrite?.filter.type === "answer"
    ? { early: [...guards, ...rewrites], late: changes }
    : { early: guards, late: [...rewrites, ...changes] };
}

/**
 * Scopes the cookie to the route's path. Otherwise paths with the same cookie would overwrite each other's sessions.
 */
function sessionOf({ ingress, path: { type }, rawPath }: PathClaim): Session | undefined {
  if (!ingress.options.session) return undefined;
  const isValidCookiePath = type !== "regex" && /^\/[!-:<-~]+$/.test(rawPath);
  const { path = isValidCookiePath ? trimTrailingSlash(rawPath) : "/", ...session } = ingress.options.session;
  return { ...session, attributes: `; Path=${path}${session.attributes}` };
}

/**
 * cert-manager may add an ACME challenge path to any Ingress. Such a path skips authentication and the HTTPS redirect,
 * because the CA has no password and there may be no trusted certificate yet.
 */
function isChallenge({ path }: PathClaim): boolean {
  return isChallengePath(path);
}

function addPassthroughStream(draft: Draft, backends: Backends, claim: PathClaim): void {
  const backendQuery = backendQueryOf(claim);
  const found = isProblem(backendQuery)
    ? []
    : backends.forIngressStream(backendQuery, namespaceOf(claim.ingress.object));
  const endpoints = isProblem(found) ? [] : found.map((each) => ({ ...each, weight: 1 }));
  draft.addStream(claim.ingress.object, httpsPort, { hostname: claim.host, endpoints });
}

function resolve(backends: Backends, backendQuery: BackendQuery): Backend | Problem {
  const [namespace = ""] = backendQuery.serviceKey.split("/");
  const port = backends.resolveTargetPort(backendQuery.serviceKey, backendQuery.port);
  return backends.resolveForIngress({ ...backendQuery, port }, namespace);
}

function backendQueryOf(
  { ingress, backend }: PathClaim,
  inherited?: BackendQuery["transport"],
): BackendQuery | Problem {
  const service = backend?.service;
  if (service === undefined)
    return new Problem("InvalidKind", "backends other than Services are not implemented");
  return {
    serviceKey: `${namespaceOf(ingress.object)}/${service.name}`,
    port: service.port?.name || service.port?.number || 0,
    transport: ingress.options.transport ?? inherited,
  };
}
