/**
 * Parses the `auth-url` annotation of an Ingress into a request, and applies the filters of the route that the URL
 * matches. This happens at planning time, when the controller builds the routing table. The logic mirrors the proxy's
 * `filters.lua` and `templates.lua`.
 */
import { boundedMatch, consumeSteps, UndecidedError } from "./bounded-regex.ts";
import type { StepBudget } from "./bounded-regex.ts";
import { sizeOf } from "./budgets.ts";
import type { Filter, Match, PathChange } from "./model.ts";
import { decodePath } from "./patterns.ts";
import type { AuthRequest } from "./sites.ts";

export interface AuthTarget extends Pick<AuthRequest, "isTls" | "hostname" | "port" | "uri"> {
  method: string;
  /** The decoded path. If `isPartial`, it is followed by a variable whose value is known only at request time. */
  path: string;
  isPartial: boolean;
  query: string;
}

interface Matched {
  path: Match["path"];
  captures: string[];
}

/** Matches paths that a backend may resolve differently from the proxy. */
const ambiguous = /[/\\]\.\.?([/\\;]|$)|[^ -~]|[#%]/;
const hostnameLengthMax = 253;

/** Throws UndecidedError if the path is ambiguous or the hostname is invalid. */
export function parseTarget({ isTls, hostname, port, uri, method = "GET" }: AuthRequest): AuthTarget {
  const [rawPath = "", query = ""] = uri.split(/\?(.*)/);
  const [start = "", variable] = rawPath.split(/(\$.*)/);
  const slash = /^\$(request_)?uri\b/.test(variable ?? "") ? "/" : "";
  const path = decodePath(start + slash).replaceAll(/\/+/g, "/");
  if (ambiguous.test(path)) throw new UndecidedError("the URL's path is not normalized");
  if (hostname.includes("$") || hostname.length > hostnameLengthMax)
    throw new UndecidedError("the URL's hostname is not valid");
  return { isTls, hostname, port, uri, method, path, isPartial: variable !== undefined, query };
}

/**
 * Returns the request that the backend receives, or a relative clause that explains why it receives none. Throws
 * UndecidedError if the result cannot be determined at planning time.
 */
export function applyFilters(
  target: AuthTarget,
  filters: Filter[],
  matched: Matched,
  steps: StepBudget,
): { uri: string; hostname: string | undefined; guards: Filter[] } | string {
  consumeSteps(steps, sizeOf(filters) >> 4);
  let { uri } = target;
  let hostname: string | undefined;
  const guards: Filter[] = [];
  for (const filter of applicableFilters(target, filters, steps)) {
    if (filter.type === "answer" || filter.type === "redirect")
      return "which redirects or rejects the request";
    if (filter.type === "sources" || filter.type === "when") guards.push(filter);
    // A header can tell the backend which rights to require, and the authentication request cannot carry it.
    if (filter.type === "requestHeaders") {
      const { set = [], add = [], remove = [] } = filter;
      if (remove.length > 0 || [...set, ...add].some(({ name }) => name !== "X-Forwarded-Prefix"))
        return "which changes request headers";
    }
    if (filter.type !== "rewrite") continue;
    hostname = filter.hostname ?? hostname;
    if (!filter.path) continue;
    const path = rewritePath(filter.path, target, matched, steps).replace(/^\/?/, "/");
    if (target.isPartial || ambiguous.test(path)) return "whose rewrite cannot be applied in advance";
    const { template = "", keepsOld = true } = filter.query ?? {};
    const newQuery = expandTemplate(template, target, matched, steps, (text) =>
      percentEncode(text, /[^\w/.~!'()*,:@=-]/g),
    );
    const query = [newQuery, keepsOld ? target.query : ""].filter(Boolean).join("&");
    uri = percentEncode(path, /[^\w/.~!&'()*+,;=:@-]/g) + (query && `?${query}`);
  }
  return { uri, hostname, guards };
}

/** Evaluates the conditions that depend on the URL. Conditions that depend on the client are kept. */
function applicableFilters(target: AuthTarget, filters: Filter[], steps: StepBudget): Filter[] {
  return filters.flatMap((filter) => {
    if (filter.type !== "when") return filter;
    if (/^(remote_addr|cookie_|http_(?!host$))/.test(filter.variable))
      return { ...filter, filters: applicableFilters(target, filter.filters, steps) };
    const isMatch = boundedMatch(filter.regex, valueOf(filter.variable, target), steps) !== undefined;
    return isMatch === filter.isNegated ? [] : applicableFilters(target, filter.filters, steps);
  });
}

function valueOf(
  variable: string,
  { isTls, hostname, uri, method, path, isPartial, query }: AuthTarget,
): string {
  const value = new Map([
    ["scheme", isTls ? "https" : "http"],
    ["host", hostname],
    ["http_host", hostname],
    ["request_method", method],
    ["request_uri", uri],
    ["uri", isPartial ? uri : path],
    ["args", query],
  ]).get(variable);
  if (value === undefined || /^\*|\$/.test(value))
    throw new UndecidedError(`the URL's route depends on $${variable}`);
  return value;
}

function rewritePath(change: PathChange, target: AuthTarget, matched: Matched, steps: StepBudget): string {
  if ("full" in change) return change.full;
  if ("prefix" in change) return change.prefix + target.path.slice(matched.path.value.length);
  return expandTemplate(change.template, target, matched, steps, (text) => text);
}

function expandTemplate(
  template: string,
  target: AuthTarget,
  { captures }: Matched,
  steps: StepBudget,
  escape: (text: string) => string,
): string {
  return template.replaceAll(/\$(?:\{(\w+)\}|(\d|\w+))/g, (_, braced: string | undefined, bare: string) => {
    const name = braced ?? bare;
    const isCapture = /^\d$/.test(name);
    const value = isCapture ? (captures[Number(name)] ?? "") : valueOf(name, target);
    consumeSteps(steps, value.length);
    return isCapture || name === "uri" ? escape(value) : value;
  });
}

/**
 * Supports only printable ASCII. Callers include "$" in `unsafe`, because the result is expanded as a template again.
 */
function percentEncode(text: string, unsafe: RegExp): string {
  return text.replaceAll(unsafe, (each) => `%${each.charCodeAt(0).toString(16).toUpperCase()}`);
}
