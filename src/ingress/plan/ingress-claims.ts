/**
 * Decides which Ingress serves a host and path that several Ingresses declare (claim), and pairs canary Ingresses with
 * their main Ingress. The namespace that claimed the hostname first wins, and then the older Ingress.
 */
import type { HTTPIngressPath, IngressBackend } from "#kube/kinds/types/networking-v1.d.ts";
import { equalJson } from "#lib/base/json.ts";
import { nginxPrefix } from "./annotation-names.ts";
import { entryBytes } from "./budgets.ts";
import type { Draft } from "./draft.ts";
import { settingsBytesOf } from "./parsed-ingress.ts";
import type { ParsedIngress } from "./parsed-ingress.ts";
import type { Match } from "./model.ts";
import { anyHostname, challengePath, isRegex, literalPath, literalPrefixOf } from "./patterns.ts";
import { restrictsAccess } from "./sites.ts";
import { keyOf, namespaceOf, Problem } from "./view.ts";

export interface PathClaim {
  /** Claims conflict if they have the same key. */
  key: string;
  ingress: ParsedIngress;
  host: string;
  path: Match["path"];
  /** The path as written in the Ingress. */
  rawPath: string;
  /** Undefined for the `app-root` redirect. */
  backend: IngressBackend | undefined;
  isFallback: boolean;
  aliasOf: string | undefined;
  /**
   * The path has access control but is not a valid regex. `path` covers everything that it may have been meant to
   * match.
   */
  isInvalidRegex: boolean;
  canary?: PathClaim;
}

interface IngressClaims {
  claims: PathClaim[];
  problems: Problem[];
  /** The hosts on which regular expressions were enabled when the claims were computed. */
  regexHosts: string[];
}

interface CanaryPair {
  /** The estimated table size per path. */
  bytes: number;
  problem: Problem | undefined;
}

/** Keyed by the canary Ingress, then by the main Ingress. */
const pairCache = new WeakMap<ParsedIngress, WeakMap<ParsedIngress, CanaryPair>>();
const claimCache = new WeakMap<ParsedIngress, IngressClaims>();

const regexSyntax = /[\\^$*+?()[\]{}|]/;
/** The part of that syntax that is unlikely in a literal path. */
const obviousPattern = /[*([|]|\.\+|\$$/;

/** Returns the claims that are served. Both lists have the oldest Ingress first. */
export function winningClaims(
  draft: Draft,
  mains: ParsedIngress[],
  canaries: ParsedIngress[],
): Iterable<PathClaim> {
  const winners = new Map<string, PathClaim>();
  const regexHostsOf = regexHostLookup(draft, mains);
  for (const ingress of [...mains, ...canaries])
    registerClaims(draft, winners, ingress, regexHostsOf(ingress));
  return winners.values();
}

/**
 * In ingress-nginx, one Ingress enables regular expressions for its whole host. Here only the host's owner does so for
 * other namespaces, so that a tenant cannot change the meaning of another tenant's paths.
 */
function regexHostLookup({ owners }: Draft, mains: ParsedIngress[]): (ingress: ParsedIngress) => string[] {
  const namespacesByHost = new Map<string, Set<string>>();
  for (const { object, hosts } of mains.filter(({ options }) => options.usesRegex))
    for (const host of hosts) namespacesByHost.getOrInsert(host, new Set()).add(namespaceOf(object));
  return ({ object, hosts }) =>
    hosts.filter((host) => {
      const namespaces = namespacesByHost.get(host);
      return namespaces?.has(namespaceOf(object)) || namespaces?.has(owners.holdersOf(host)[0] ?? "");
    });
}

function registerClaims(
  draft: Draft,
  winners: Map<string, PathClaim>,
  ingress: ParsedIngress,
  regexHosts: string[],
): void {
  if (!equalJson(claimCache.get(ingress)?.regexHosts, regexHosts))
    claimCache.set(ingress, claimsOf(ingress, regexHosts));
  const { claims, problems } = claimCache.get(ingress)!;
  for (const problem of problems) draft.warn(ingress.object, problem);
  for (const claim of claims) {
    if (claim.isInvalidRegex) draft.reportClosed(ingress.object, invalidPath(claim.rawPath));
    (ingress.options.canary ? registerCanary : registerClaim)(draft, winners, claim);
  }
}

/** The default backend receives unmatched requests for the Ingress's hosts, or for all hosts if there are no rules. */
function claimsOf(ingress: ParsedIngress, regexHosts: string[]): IngressClaims {
  const { object, options } = ingress;
  const { rules = [], defaultBackend } = object.spec ?? {};
  const isRestricted = restrictsAccess(ingress.protection);
  const claims: PathClaim[] = [];
  const problems: Problem[] = [];
  for (const { host: ruleHost, http } of rules.length > 0 ? rules : [{}]) {
    const add = (
      path: Match["path"],
      rawPath: string,
      backend?: IngressBackend,
      { isFallback = false, isInvalidRegex = false } = {},
    ): void => {
      for (const host of ruleHost ? [ruleHost, ...options.aliases] : [anyHostname]) {
        const key = claimKey(host, isFallback ? undefined : isInvalidRegex ? regexPath(rawPath) : path);
        const aliasOf = ruleHost && ruleHost !== host ? ruleHost : undefined;
        claims.push({ key, ingress, host, path, rawPath, backend, isFallback, aliasOf, isInvalidRegex });
      }
    };
    if (options.appRoot && options.appRoot !== "/" && !options.canary)
      add({ type: "exact", value: "/" }, "/");
    const hostUsesRegex = regexHosts.includes(ruleHost || anyHostname);
    const paths = http?.paths ?? [];
    const guardsPatterns = isRestricted && !options.canary && (options.usesRegex || hostUsesRegex);
    for (const each of guardsPatterns ? paths.flatMap(withPatternForm) : paths) {
      const rawPath = each.path || "/";
      // Other controllers treat such a path as a pattern. A literal match would send its requests to an unprotected
      // route.
      const isPattern =
        (isRestricted && obviousPattern.test(rawPath)) ||
        (hostUsesRegex && regexSyntax.test(rawPath) && isRegex(rawPath));
      // The main Ingress determines whether a canary's path is a regex.
      const path = pathOf(rawPath, each.pathType, (options.usesRegex || isPattern) && !options.canary);
      if (path) add(path, rawPath, each.backend);
      else if (isRestricted)
        add(regexPath(literalPrefixOf(rawPath)), rawPath, each.backend, { isInvalidRegex: true });
      else problems.push(invalidPath(rawPath));
      if (isPattern && !options.usesRegex && path?.type === "regex")
        add(literalPath("prefix", rawPath), rawPath, each.backend);
      if (path?.type === "prefix" && obviousPattern.test(rawPath) && !options.canary && problems.length === 0)
        problems.push(literalPattern(rawPath));
    }
    if (defaultBackend) add({ type: "prefix", value: "" }, "/", defaultBackend, { isFallback: true });
  }
  return { claims, problems, regexHosts };
}

/** Where regular expressions are enabled, ingress-nginx disregards the path type. The literal form is served as well. */
function withPatternForm(path: HTTPIngressPath): HTTPIngressPath[] {
  return path.pathType === "Exact" && obviousPattern.test(path.path ?? "")
    ? [path, { ...path, pathType: "ImplementationSpecific" }]
    : [path];
}

function invalidPath(rawPath: string): Problem {
  return new Problem("InvalidPath", `${rawPath.slice(0, 200)} is not a valid regular expression`);
}

function literalPattern(rawPath: string): Problem {
  return new Problem(
    "LiteralPath",
    `${rawPath.slice(0, 200)} is matched literally: for a regular expression, set ${nginxPrefix}use-regex`,
  );
}

function pathOf(
  rawPath: string,
  pathType: HTTPIngressPath["pathType"],
  usesRegex: boolean,
): Match["path"] | undefined {
  if (pathType === "Exact") return literalPath("exact", rawPath);
  const isPrefix = pathType === "Prefix" || rawPath === "/" || rawPath.startsWith(challengePath);
  if (!usesRegex || (isPrefix && !regexSyntax.test(rawPath))) return literalPath("prefix", rawPath);
  return isRegex(rawPath) ? regexPath(rawPath) : undefined;
}

function regexPath(rawPath: string): Match["path"] {
  return { type: "regex", value: `(?i)^(?:${rawPath})` };
}

/** Without a path, returns the key of the host's default backend. */
function claimKey(host: string, path: Match["path"] | undefined): string {
  return path ? `${host} ${path.type} ${path.value}` : host;
}

function registerClaim(draft: Draft, winners: Map<string, PathClaim>, claim: PathClaim): void {
  const { owners, view } = draft;
  // No namespace owns "*", so its paths are claimed individually.
  const subject = claim.host === anyHostname ? `*/${view.digest(claim.key)}` : claim.host;
  if (claim.host === anyHostname) owners.claim(subject, claim.ingress.object);
  const older = winners.getOrInsert(claim.key, claim);
  if (older.ingress === claim.ingress) return;
  const claimedFirst = owners.compare(subject, claim.ingress.object, older.ingress.object) < 0;
  const [winner, loser] = claimedFirst ? [claim.ingress, older.ingress] : [older.ingress, claim.ingress];
  if (claimedFirst) winners.set(claim.key, claim);
  // Equal `app-root` values are not a conflict: Helm charts often put the same annotations on all their Ingresses.
  if (!claim.backend && !older.backend && winner.options.appRoot === loser.options.appRoot) return;
  const name = claimedFirst
    ? `Ingress ${keyOf(winner.object)}, whose namespace claimed it first`
    : `the older Ingress ${keyOf(winner.object)}`;
  draft.warn(loser.object, new Problem("PathConflict", `${nameOf(claim)} is served by ${name}`));
}

function registerCanary(draft: Draft, winners: Map<string, PathClaim>, canary: PathClaim): void {
  const { key, host, path, rawPath, isFallback, ingress } = canary;
  const mayBeRegex = path.type === "prefix" && !isFallback;
  const keys = mayBeRegex ? [key, claimKey(host, regexPath(rawPath))] : [key];
  // A pattern may be claimed in both forms, and then its regex receives the requests.
  const main = (regexSyntax.test(rawPath) ? keys.toReversed() : keys)
    .flatMap((each) => winners.get(each) ?? [])
    // A canary in another namespace could hijack any Ingress's requests.
    .find((each) => namespaceOf(each.ingress.object) === namespaceOf(ingress.object));
  if (!main)
    return draft.warn(
      ingress.object,
      new Problem("CanaryAlone", `no other Ingress in the namespace serves ${nameOf(canary)}`),
    );
  const { bytes, problem } = pairCache
    .getOrInsert(ingress, new WeakMap())
    .getOrInsertComputed(main.ingress, () => pairOf(ingress, main.ingress));
  const rejection = problem ?? draft.budgets.charge(ingress.object, bytes);
  if (rejection) draft.reportClosed(ingress.object, rejection, "the canary receives no requests");
  else winners.set(main.key, { canary, ...main });
}

/**
 * A canary is served with the settings and access control of the main Ingress. Each header or cookie match of the
 * canary repeats those settings in the table.
 */
function pairOf(canary: ParsedIngress, main: ParsedIngress): CanaryPair {
  const partsOf = ({ protection, hostProtection }: ParsedIngress): unknown[] => [
    protection?.isClosed,
    protection?.basicAuth,
    protection?.externalAuth,
    ...[protection, hostProtection].map((each) => each?.guards.length && each.guards),
  ];
  const provided = partsOf(main);
  const isCovered = partsOf(canary).every((part, index) => !part || equalJson(part, provided[index]));
  const message = `the canary's access control differs from that of Ingress ${keyOf(main.object)}`;
  return {
    bytes: 2 * (1 + canary.options.canary!.switches.length) * (entryBytes + settingsBytesOf(main.options)),
    problem: isCovered ? undefined : new Problem("InvalidAnnotation", message),
  };
}

function nameOf({ host, rawPath, isFallback }: PathClaim): string {
  return isFallback ? `the default backend of ${host}` : host + rawPath;
}
