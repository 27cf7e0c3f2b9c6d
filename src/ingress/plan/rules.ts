/**
 * Compiles the rules of a Gateway API route, for one Gateway, into entries of the ingress routing table: one
 * `Candidate` per match, or TCP upstreams for a TLSRoute. A backend that cannot be resolved keeps its share of the
 * requests, which receive an error response.
 */
import { equalJson } from "#lib/base/json.ts";
import { parseGoDurationMs } from "#lib/base/duration.ts";
import { Annotations } from "./annotations.ts";
import { sumOf } from "./budgets.ts";
import { translateFilter, hasUnknownFilter } from "./filters.ts";
import type { Reference, Route, RouteFilter, RouteRule, SessionPersistence } from "./gateway-api.ts";
import { streamsBodies } from "./ingress-options.ts";
import { matchesOf } from "./matches.ts";
import type { Candidate, Filter, Rule, Session, Stream, Target } from "./model.ts";
import { withGuardedPrefix } from "./patterns.ts";
import type { RouteQuery } from "./route-queries.ts";
import { fixedResponseTarget } from "./targets.ts";
import type { Backend } from "./targets.ts";
import { isProblem, keyOf, namespaceOf, Problem } from "./view.ts";
import type { View } from "./view.ts";

export interface CompiledRoute {
  candidates: Candidate[];
  /** The upstreams of a TLSRoute, for listeners in Passthrough mode and in Terminate mode. */
  passthrough: StreamUpstream;
  terminated: StreamUpstream;
  unresolved: Problem | undefined;
  /** The reason why a rule was dropped. `isEmpty` is true if no rule remains. */
  dropped?: Problem;
  isEmpty: boolean;
  /** True if a dropped rule may have had access control. */
  dropsAccessControl?: boolean;
  /** True for gRPC routes and routes with HTTP/2 backends. Their plaintext listeners then accept h2c. */
  usesHttp2: boolean;
}

type StreamUpstream = Pick<Stream, "endpoints" | "closedWeight" | "tls">;

const emptyUpstream: StreamUpstream = { endpoints: [] };

/** nginx allows ten internal redirects per request. */
const attemptsMax = 8;

/**
 * `terminatesTls` is true if any of the route's listeners does. Only then do BackendTLSPolicies apply to a TLSRoute.
 */
export function compileRoute(
  query: RouteQuery,
  digest: View["digest"],
  route: Route,
  gatewayKey: string,
  terminatesTls: boolean,
): CompiledRoute {
  const resolver = new BackendResolver(query, route, gatewayKey);
  const { rules = [] } = route.spec;
  const isTls = route.kind === "TLSRoute";
  const passthrough = isTls ? resolver.streamUpstreamOf(rules, false) : emptyUpstream;
  const terminated = isTls && terminatesTls ? resolver.streamUpstreamOf(rules, true) : emptyUpstream;
  const http = isTls ? { candidates: [], isEmpty: false } : compileHttpRules(route, resolver, digest);
  return { ...http, passthrough, terminated, unresolved: resolver.unresolved, usesHttp2: resolver.usesHttp2 };
}

function compileHttpRules(route: Route, resolver: BackendResolver, digest: View["digest"]) {
  const compiled: Pick<CompiledRoute, "candidates" | "dropped" | "dropsAccessControl"> = { candidates: [] };
  const isStreaming = streamsBodies(new Annotations(route));
  for (const [index, spec] of (route.spec.rules ?? []).entries()) {
    const matches = matchesOf(spec, route.kind === "GRPCRoute");
    const isRestricted = hasUnknownFilter(spec);
    if (isProblem(matches)) {
      compiled.dropped ??= matches;
      compiled.dropsAccessControl ||= isRestricted;
      continue;
    }
    const sessionName = (): string => `session-${digest(`${route.kind} ${keyOf(route)} ${index}`)}`;
    const rule = ruleOf(spec, resolver.targetsOf(spec), sessionName);
    if (isStreaming) rule.streamsBodies = true;
    for (const match of matches)
      compiled.candidates.push({
        ...match,
        ...(isRestricted && { path: withGuardedPrefix(match.path), isProtected: true }),
        rule,
      });
  }
  return { ...compiled, isEmpty: compiled.candidates.length === 0 };
}

/** Resolves the backend references of one route, and records the first failure for its ResolvedRefs condition. */
class BackendResolver {
  unresolved: Problem | undefined;
  usesHttp2: boolean;
  readonly #query: RouteQuery;
  readonly #route: Route;
  readonly #gatewayKey: string;
  readonly #errorStatus: number;

  constructor(query: RouteQuery, route: Route, gatewayKey: string) {
    this.#query = query;
    this.#route = route;
    this.#gatewayKey = gatewayKey;
    this.usesHttp2 = route.kind === "GRPCRoute";
    // gRPC clients map 503 to UNAVAILABLE, which the specification requires.
    this.#errorStatus = route.kind === "GRPCRoute" ? 503 : 500;
  }

  targetsOf({ filters, backendRefs = [], retry }: RouteRule): Target[] {
    const common = this.#filtersOf(filters);
    const targets = backendRefs.map((reference) => {
      const all = [...common, ...this.#filtersOf(reference.filters)];
      const backend = this.#resolveBackend(reference);
      const { weight } = reference;
      this.usesHttp2 ||= backend?.transport.isHttp2 === true;
      return backend
        ? this.#query("target", [weight, backend, all, { retryCodes: retry?.codes }])
        : fixedResponseTarget(weight, this.#errorStatus, all);
    });
    const weighted = targets.filter(({ weight }) => weight > 0);
    return weighted.length > 0 ? weighted : [fixedResponseTarget(1, this.#errorStatus, common)];
  }

  streamUpstreamOf(rules: RouteRule[], isTerminated: boolean): StreamUpstream {
    const references = rules.flatMap(({ backendRefs = [] }) => backendRefs);
    let closedWeight = 100 * sumOf(references, ({ weight }) => weight);
    const upstreams = references.flatMap((reference) => {
      const serviceKey = this.#resolveService(reference);
      if (serviceKey === undefined) return [];
      const servicePort = { serviceKey, port: reference.port ?? 0 };
      const endpoints = this.#unlessProblem(this.#query("stream", servicePort));
      const backendTls = isTerminated
        ? this.#unlessProblem(this.#query("streamTls", { ...servicePort, gatewayKey: this.#gatewayKey }))
        : {};
      if (!endpoints || !backendTls || reference.weight === 0) return [];
      if (endpoints.length > 0) closedWeight -= 100 * reference.weight;
      const weight = Math.ceil((100 * reference.weight) / endpoints.length);
      return { tls: backendTls.tls, endpoints: endpoints.map((each) => ({ ...each, weight })) };
    });
    // nginx uses the same TLS settings for all endpoints of a stream.
    const tls = upstreams[0]?.tls;
    const options = { ...(tls && { tls }), ...(closedWeight > 0 && { closedWeight }) };
    if (upstreams.every((each) => equalJson(each.tls, tls)))
      return { endpoints: upstreams.flatMap(({ endpoints }) => endpoints), ...options };
    this.#unlessProblem(
      new Problem("UnsupportedValue", "backends whose BackendTLSPolicies differ are not implemented"),
    );
    return emptyUpstream;
  }

  #filtersOf(filters: RouteFilter[] = []): Filter[] {
    const failure: Filter = { type: "answer", status: this.#errorStatus };
    // Redirects run last, because they end the request and must include the headers that later filters set.
    return filters
      .toSorted((a, b) => Number("requestRedirect" in a) - Number("requestRedirect" in b))
      .flatMap(
        (each) => this.#unlessProblem(translateFilter(each, (to) => this.#resolveBackend(to))) ?? failure,
      );
  }

  #resolveBackend(reference: Reference): Backend | undefined {
    const serviceKey = this.#resolveService(reference);
    const transport = this.#route.kind === "GRPCRoute" ? { isHttp2: true } : undefined;
    if (serviceKey === undefined) return undefined;
    const args = { serviceKey, port: reference.port ?? 0, transport, gatewayKey: this.#gatewayKey };
    return this.#unlessProblem(this.#query("backend", args));
  }

  #resolveService(reference: Reference): string | undefined {
    const args = { kind: this.#route.kind, namespace: namespaceOf(this.#route), to: reference };
    return this.#unlessProblem(this.#query("service", args));
  }

  #unlessProblem<T>(outcome: T | Problem): T | undefined {
    if (!isProblem(outcome)) return outcome;
    // InvalidTLS is reported on the policy or the Gateway, because the route's own reference is valid.
    if (outcome.reason !== "InvalidTLS") this.unresolved ??= outcome;
    return undefined;
  }
}

function ruleOf(spec: RouteRule, targets: Target[], sessionName: () => string): Rule {
  const { timeouts, retry, sessionPersistence } = spec;
  const rule: Rule = { targets };
  const [requestMs, attemptMs] = [
    millisecondsOf(timeouts?.request),
    millisecondsOf(timeouts?.backendRequest),
  ];
  // Zero disables a timeout.
  if (requestMs > 0) rule.timeouts = { requestMs };
  if (attemptMs > 0) rule.timeouts = { ...rule.timeouts, attemptMs };
  if (retry)
    rule.retry = {
      attempts: Math.min(retry.attempts ?? 1, attemptsMax),
      backoffMs: millisecondsOf(retry.backoff),
    };
  if (sessionPersistence) rule.session = sessionOf(sessionPersistence, sessionName);
  return rule;
}

function sessionOf(spec: SessionPersistence, defaultName: () => string): Session {
  const { type, absoluteTimeout, sessionName, cookie, cookieConfig = cookie, header } = spec;
  const lifeSeconds = Math.ceil(millisecondsOf(absoluteTimeout) / 1000);
  const maxAge = cookieConfig?.lifetimeType === "Permanent" ? `; Max-Age=${lifeSeconds}` : "";
  return {
    carrier: type === "Header" ? "header" : "cookie",
    name: (header?.name ?? cookie?.name ?? sessionName ?? defaultName()).replaceAll(
      /[^\w!#$%&'*+.^`|~-]/g,
      "-",
    ),
    attributes: `; Path=${(cookie?.path ?? "/").replaceAll(/[^!-:<-~]/g, "")}${maxAge}; HttpOnly; SameSite=Lax`,
    ...(lifeSeconds > 0 && { lifeSeconds }),
  };
}

function millisecondsOf(duration: string | undefined): number {
  return duration === undefined ? 0 : parseGoDurationMs(duration);
}
