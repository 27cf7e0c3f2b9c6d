/**
 * Resolves the `auth-url` annotation of an Ingress to a backend, while the routing table is being built (`Draft`). The
 * URL is routed as the ingress proxy would route a client's request: with the same entries, in the same order, by the
 * rules of `match.lua`. The backend can grant access to anyone, so an uncertain route is rejected and never replaced
 * with the next best match.
 */
import { routeSubjectOf } from "#kube/contracts/host-claims.ts";
import { httpsPort } from "../names.ts";
import { applyFilters, parseTarget } from "./auth-target.ts";
import type { AuthTarget } from "./auth-target.ts";
import { boundedMatch, consumeSteps, UndecidedError } from "./bounded-regex.ts";
import type { StepBudget } from "./bounded-regex.ts";
import type { Draft } from "./draft.ts";
import type { HostGuards } from "./host-guards.ts";
import type { Candidate, Filter, Match } from "./model.ts";
import { anyHostname, covers, literalPrefixOf, unwrapRegex, coveringHostnames } from "./patterns.ts";
import { siteKey } from "./sites.ts";
import type { AuthRequest, Entry } from "./sites.ts";
import { profileOf } from "./targets.ts";
import type { Backend } from "./targets.ts";
import { isProblem, keyOf, namespaceOf, Problem } from "./view.ts";

export interface AuthRoute {
  backend: Backend;
  uri: string;
  /** Set if the route rewrites the Host header. */
  hostname?: string | undefined;
  /** The access control filters of the auth route, which the client must pass as well. */
  guards: Filter[];
}

interface MatchedEntry {
  /** The hostname under which the entry is stored, which may be a wildcard. */
  hostname: string;
  entry: Entry;
  captures: string[];
}

/** Limits on the matching work per routing table: for one URL, and for all URLs of a namespace. */
const urlStepsMax = 50_000;
const namespaceStepsMax = 500_000;

export class AuthRouter {
  readonly #draft: Draft;
  readonly #hostGuards: HostGuards;
  readonly #cache = new Map<string, AuthRoute | Problem>();
  readonly #stepsLeft = new Map<string, number>();

  constructor(draft: Draft, hostGuards: HostGuards) {
    this.#draft = draft;
    this.#hostGuards = hostGuards;
  }

  /** `namespace` is that of the protected Ingress. The hostname is a wildcard if `$host` expands to a wildcard host. */
  route(request: AuthRequest, namespace: string): AuthRoute | Problem {
    const { isTls, hostname, port, uri, method } = request;
    return this.#cache.getOrInsertComputed([namespace, isTls, hostname, port, method, uri].join(" "), () => {
      const remaining = this.#stepsLeft.get(namespace) ?? namespaceStepsMax;
      const granted = Math.min(remaining, urlStepsMax);
      const steps = { left: granted };
      try {
        return this.#route(parseTarget(request), namespace, steps);
      } catch (error) {
        if (error instanceof UndecidedError) return backendNotFound(error.message);
        throw error;
      } finally {
        this.#stepsLeft.set(namespace, remaining - granted + Math.max(steps.left, 0));
      }
    });
  }

  #route(target: AuthTarget, namespace: string, steps: StepBudget): AuthRoute | Problem {
    const { isTls, hostname, port } = target;
    const noRoute = backendNotFound(
      `${hostname} is neither NAME.NAMESPACE.svc nor a host with a route for this URL`,
    );
    if (this.#draft.ports.get(port)?.isTls !== isTls) return noRoute;
    const passthrough = this.#passthroughRoute(target, steps);
    if (passthrough) return passthrough;
    const matches = this.#matches(target, steps);
    const found = matches.next().value;
    if (!found?.entry.source) return noRoute;
    const { candidate, source, protection } = found.entry;
    // Among weighted backends, choose the backend that a client is most likely to reach.
    const chosen = candidate.rule.targets.reduce((a, b) => (b.weight > a.weight ? b : a));
    if (!isTls && chosen.filters?.some(isHttpsRedirect))
      return this.#route({ ...target, isTls: true, port: httpsPort }, namespace, steps);
    const rejectRoute = (reason: string): Problem =>
      backendNotFound(`the URL resolves to ${source.object.kind} ${keyOf(source.object)}, ${reason}`);
    if (protection?.externalAuth ?? protection?.basicAuth)
      return rejectRoute("which itself requires authentication");
    const ambiguity = this.#findAmbiguity(found, matches, target, namespace, steps);
    if (ambiguity) return rejectRoute(ambiguity);
    const shared = this.#hostGuards.forEntry(found.hostname, found.entry);
    if (isProblem(shared) || protection?.isClosed)
      return rejectRoute("which returns 503 because its access control cannot be enforced");
    if (chosen.backend === undefined) return rejectRoute("which has no backend");
    consumeSteps(steps, (shared?.bytes ?? 0) >> 4);
    const filters = [...(shared?.filters() ?? []), ...(protection?.guards ?? []), ...(chosen.filters ?? [])];
    const outcome = applyFilters(target, filters, { path: candidate.path, captures: found.captures }, steps);
    if (typeof outcome === "string") return rejectRoute(outcome);
    return { backend: { key: chosen.backend, transport: profileOf(chosen).transport }, ...outcome };
  }

  /**
   * Returns a reason if the route may not be the one that the URL's author intended. `others` are the matching routes
   * with lower precedence.
   */
  #findAmbiguity(
    found: MatchedEntry,
    others: Generator<MatchedEntry>,
    target: AuthTarget,
    namespace: string,
    steps: StepBudget,
  ): string | undefined {
    const { owners } = this.#draft;
    const { object, owner } = found.entry.source!;
    const claimedHostname =
      coveringHostnames(target.hostname).find((each) => owners.holdersOf(each).length > 0) ?? anyHostname;
    const isCatchAll =
      capturesOf(found.entry.candidate.path, { path: "/", isPartial: false }, steps) !== undefined;
    // A catch-all route also matches the URL of a server outside the cluster, or of a route that is missing.
    if (
      isCatchAll &&
      (found.hostname !== claimedHostname ||
        claimedHostname === anyHostname ||
        target.hostname.startsWith("*"))
    )
      return "which is only a catch-all route";
    const isOwner =
      owners.isOwner(owner, claimedHostname) &&
      (object === owner || owners.isOwner(object, routeSubjectOf(found.hostname)));
    if (isOwner || namespaceOf(object) === namespace) return undefined;
    const isCompeting = ({ hostname, entry: { source, protection } }: MatchedEntry): boolean =>
      hostname === claimedHostname &&
      !protection?.externalAuth &&
      !!source &&
      namespaceOf(source.object) !== namespaceOf(object);
    const isUndisputed =
      found.hostname === claimedHostname &&
      claimedHostname !== anyHostname &&
      !isCatchAll &&
      !others.some(isCompeting);
    return isUndisputed
      ? undefined
      : "whose namespace does not own the hostname; use the DNS name of the Service instead";
  }

  *#matches(target: AuthTarget, steps: StepBudget): Generator<MatchedEntry, undefined> {
    const skipped = target.hostname.startsWith("*") ? 1 : 0;
    for (const [index, hostname] of coveringHostnames(target.hostname).entries())
      for (const entry of this.#draft.sites.get(siteKey(target.port, hostname))?.entries ?? []) {
        consumeSteps(steps, 1);
        const { path, isOneLabel, except } = entry.candidate;
        if ((isOneLabel && index + skipped !== 1) || except?.some((each) => covers(each, target.hostname)))
          continue;
        const captures = capturesOf(path, target, steps);
        if (captures && matchesRequest(entry.candidate, target)) yield { hostname, entry, captures };
      }
  }

  #passthroughRoute({ hostname, port, uri }: AuthTarget, steps: StepBudget): AuthRoute | Problem | undefined {
    const { streams, httpsHostnames } = this.#draft.ports.get(port)!;
    consumeSteps(steps, (streams.length + httpsHostnames.length) >> 4);
    for (const name of coveringHostnames(hostname)) {
      const stream = streams.find((each) => each.hostname === name);
      if (stream) {
        if (name !== hostname || stream.endpoints.length === 0)
          return backendNotFound(
            `TLS for ${name} is passed through, and ${hostname} has no backend of its own`,
          );
        const key = `backend stream ${port} ${name}`;
        this.#draft.put(key, () => stream.endpoints);
        const tls = stream.certificate ? stream.tls : {};
        return { backend: { key, transport: { isHttp2: false, ...(tls && { tls }) } }, uri, guards: [] };
      }
      if (httpsHostnames.includes(name)) break;
    }
    return undefined;
  }
}

function capturesOf(
  { type, value }: Match["path"],
  { path, isPartial }: Pick<AuthTarget, "path" | "isPartial">,
  steps: StepBudget,
): string[] | undefined {
  if (type === "prefix" && (path.startsWith(`${value}/`) || (path === value && !isPartial))) return [];
  if (type === "regex") consumeSteps(steps, value.length >> 4);
  const start = type === "regex" ? literalPrefixOf(unwrapRegex(value)).toLowerCase() : value;
  const requestPath = type === "regex" ? path.toLowerCase() : path;
  const mayMatch = type === "regex" && requestPath.startsWith(start);
  if (isPartial && (mayMatch || start.startsWith(requestPath)))
    throw new UndecidedError("the URL's route depends on the variables in its path");
  if (mayMatch) return boundedMatch(value, path, steps);
  return type === "exact" && path === value ? [] : undefined;
}

/** Assumes a request without special headers, such as those that select a canary. */
function matchesRequest({ method, headers, query, addresses }: Candidate, target: AuthTarget): boolean {
  if (headers || (method && method !== target.method) || (query && target.query === "")) return false;
  if (query ?? addresses)
    throw new UndecidedError("the URL's route depends on the query or on the node's address");
  return true;
}

function isHttpsRedirect(filter: Filter): boolean {
  if (filter.type !== "redirect") return false;
  const { scheme, hostname, path, port = httpsPort } = filter;
  return scheme === "https" && port === httpsPort && !hostname && !path;
}

function backendNotFound(message: string): Problem {
  return new Problem("BackendNotFound", message);
}
