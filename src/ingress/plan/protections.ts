/**
 * The last step in building the ingress routing table: applies access control (protections) to the entries of each site
 * (a port and hostname). Only this file turns entries into candidates, the routes that the proxy matches. If a
 * protection cannot be enforced, its route is closed: it returns 503. A closed route keeps its precedence, so its
 * requests never fall through to an unprotected route.
 */
import { httpPort, httpsPort } from "../names.ts";
import type { Backends } from "./backends.ts";
import { entryBytes, fairShare, sizeOf, sumOf } from "./budgets.ts";
import type { Demand } from "./budgets.ts";
import { certificateLoadsMax } from "./certificate-loads.ts";
import type { Draft } from "./draft.ts";
import { HostGuards } from "./host-guards.ts";
import { ProtectionResolver } from "./protection-resolver.ts";
import type { Candidate, Filter, Frame, Profile, Target, Transport } from "./model.ts";
import { withGuardedPrefix } from "./patterns.ts";
import { closedProtection, restrictsAccess, siteKey, sortEntries } from "./sites.ts";
import type { Entry, Site } from "./sites.ts";
import { fixedResponseTarget, profileName, profileOf, targetOf } from "./targets.ts";
import { isProblem, namespaceOf, Problem } from "./view.ts";

/**
 * A profile is a group of settings that needs its own nginx location. The profiles of these transports are always
 * configured, so that their first route needs no reload.
 */
const commonTransports: Transport[] = [false, true].flatMap((isHttp2) => [{ isHttp2 }, { isHttp2, tls: {} }]);
const profilesMax = 1000;
/** nginx has a location for each profile on each port. */
const locationsMax = 20_000;

/** Keyed by the unprotected candidate. Reusing the result object avoids serializing it again. */
const candidateCache = new WeakMap<Candidate, { key: string; result: Candidate }>();

/** Call this once, after all routes have been added. */
export function enforceProtections(
  draft: Draft,
  backends: Backends,
): { sites: Map<string, Candidate[]>; profiles: Frame["profiles"] } {
  extendToAliases(draft);
  for (const site of draft.sites.values()) sortEntries(site, draft.owners);
  const hostGuards = new HostGuards(draft);
  closeBypassingStreams(draft, hostGuards);
  draft.finalizeStreams();
  const resolver = new ProtectionResolver(draft, backends, hostGuards);
  const sites = new Map<string, Candidate[]>();
  for (const [key, site] of draft.sites)
    sites.set(
      key,
      site.entries.map((entry) => protect(draft, hostGuards, resolver, site, entry)),
    );
  return { sites, profiles: grantProfiles(draft, sites) };
}

function protect(
  draft: Draft,
  hostGuards: HostGuards,
  resolver: ProtectionResolver,
  site: Site,
  entry: Entry,
): Candidate {
  const { candidate, source, protection } = entry;
  const guards = hostGuards.forEntry(site.hostname, entry);
  if (!source || (!protection && !guards)) return candidate;
  // The protection is applied after the redirect.
  if (candidate.isHttpsRedirect)
    return withCachedTargets(candidate, "redirect", false, () => candidate.rule.targets);
  if (protection?.isClosed) return failClosed(candidate);
  const reject = (problem: Problem): Candidate => {
    draft.reportClosed(source.object, problem);
    return failClosed(candidate);
  };
  if (isProblem(guards)) return reject(guards);
  const whole = guards?.extend(protection) ?? protection;
  const resolved = whole && resolver.resolve(source.object, whole, entry.aliasOf ?? site.hostname);
  if (isProblem(resolved)) return reject(resolved);
  const bytes = (guards?.bytes ?? 0) + (resolved?.text.length ?? 0);
  const overBudget = draft.budgets.charge(source.object, bytes * candidate.rule.targets.length);
  if (overBudget) return reject(overBudget);
  const shared = guards?.filters() ?? [];
  const cacheKey = JSON.stringify(shared) + resolved?.text;
  return withCachedTargets(candidate, cacheKey, restrictsAccess(protection), () =>
    candidate.rule.targets.map((target) => {
      const { weight, backend: key, filters = [] } = target;
      const guarded: Filter[] = [...shared, ...(resolved?.before ?? []), ...filters];
      if (key === undefined) return { weight, filters: guarded };
      const { transport, ...options } = profileOf(target);
      return targetOf(
        draft.view,
        weight,
        { key, transport },
        [...guarded, ...(resolved?.after ?? [])],
        options,
      );
    }),
  );
}

function failClosed(candidate: Candidate): Candidate {
  return withCachedTargets(candidate, "closed", true, () => [fixedResponseTarget(1, 503)]);
}

function withCachedTargets(
  candidate: Candidate,
  key: string,
  isProtected: boolean,
  targets: () => Target[],
): Candidate {
  const last = candidateCache.get(candidate);
  if (last?.key === key) return last.result;
  const { path, rule } = candidate;
  const result = {
    ...candidate,
    ...(isProtected && { isProtected }),
    path: withGuardedPrefix(path),
    rule: { ...rule, targets: targets() },
  };
  candidateCache.set(candidate, { key, result });
  return result;
}

/**
 * Copies protected paths to aliases. The alias of an unprotected Ingress must not bypass the protected paths that its
 * namespace has on the same hostname.
 */
function extendToAliases(draft: Draft): void {
  for (const { object, hostname, aliases } of draft.aliases.values()) {
    const inherited = [httpPort, httpsPort].flatMap((port) =>
      (draft.sites.get(siteKey(port, hostname))?.entries ?? [])
        .filter(({ source }) => source && namespaceOf(source.object) === namespaceOf(object))
        .filter(({ protection, aliasOf }) => restrictsAccess(protection) && aliasOf === undefined)
        .map((entry) => ({ port, entry })),
    );
    const hostWide = (draft.hostProtections.get(hostname) ?? []).filter(
      (each) => namespaceOf(each.object) === namespaceOf(object),
    );
    const bytes = sumOf(inherited, ({ entry }) => entryBytes + sizeOf(entry.candidate));
    const overBudget = draft.budgets.charge(object, aliases.size * (bytes + hostWide.length * entryBytes));
    if (overBudget) draft.reportClosed(object, overBudget);
    for (const [alias, declaredBy] of aliases) {
      for (const each of overBudget ? [{ object, ...closedProtection }] : hostWide)
        draft.protectHost(alias, each);
      for (const { port, entry } of overBudget ? [] : inherited) {
        if (declaredBy.has(entry.source!.object)) continue;
        const { isOneLabel: _, ...rest } = entry.candidate;
        const candidate = { ...rest, ...(alias.startsWith("*.") && { isOneLabel: true as const }) };
        draft.addEntry(port, alias, { ...entry, candidate, aliasOf: hostname, isInherited: true });
      }
    }
  }
}

/**
 * Closes TLS passthrough for hostnames with access control. A passthrough stream covers all paths of its hostname, and
 * the proxy cannot see its requests.
 */
function closeBypassingStreams(draft: Draft, hostGuards: HostGuards): void {
  if (draft.streams.length === 0) return;
  const restricted = new Set<string>();
  for (const { port, hostname, entries } of draft.sites.values())
    for (const entry of port === httpsPort ? entries : []) {
      const guards = hostGuards.forEntry(hostname, entry);
      const isRestricted = restrictsAccess(entry.protection) || isProblem(guards) || guards?.restrictsAccess;
      if (!entry.source || !isRestricted) continue;
      restricted.add(`${namespaceOf(entry.source.object)} ${hostname}`);
      // This excludes the hostname from wildcard streams.
      draft.open(port, true).httpsHostnames.push(hostname);
    }
  for (const { owner, stream } of draft.streams) {
    if (owner.kind !== "Ingress" || !restricted.has(`${namespaceOf(owner)} ${stream.hostname}`)) continue;
    stream.endpoints = [];
    const problem = new Problem(
      "InvalidAnnotation",
      "access control cannot be enforced with ssl-passthrough",
    );
    draft.reportClosed(owner, problem, "TLS connections are closed");
  }
}

/** Returns the profiles that fit into the configuration, and closes the candidates that need any other profile. */
function grantProfiles(draft: Draft, sites: Map<string, Candidate[]>): Frame["profiles"] {
  const profiles = new Map<string, Profile>(
    commonTransports.map((transport) => [profileName(draft.view, { transport }), { transport }]),
  );
  const demands: (Demand<string> & { profile: Profile; site: string; index: number })[] = [];
  const objectAt = (site: string, index: number) => draft.sites.get(site)!.entries[index]!.source!.object;
  for (const [site, candidates] of sites)
    for (const [index, { rule }] of candidates.entries())
      for (const target of rule.targets) {
        if (target.profile === undefined || profiles.has(target.profile)) continue;
        const [profile, namespace] = [profileOf(target), namespaceOf(objectAt(site, index))];
        demands.push({
          key: target.profile,
          namespace,
          cost: 1 + (profile.mirrors?.length ?? 0),
          profile,
          site,
          index,
        });
      }
  const limit = Math.min(profilesMax, Math.floor(locationsMax / draft.ports.size));
  const granted = fairShare(demands, limit - profiles.size);
  const loads = demands
    .filter(({ key }) => granted.has(key))
    .map((each) => ({ ...each, cost: draft.certificateLoads.ofProfile(each.profile) * draft.ports.size }));
  const loadable = fairShare(loads, certificateLoadsMax);
  const tooManyLoads = `backend TLS needs nginx to load more than ${certificateLoadsMax} certificates`;
  const tooManyProfiles = `routes need more than ${limit} combinations of backend TLS, mirrors, retries and body sizes`;
  for (const { key, profile, site, index } of demands) {
    if (loadable.has(key)) {
      profiles.set(key, profile);
      continue;
    }
    const message = granted.has(key) ? tooManyLoads : tooManyProfiles;
    const candidates = sites.get(site)!;
    candidates[index] = failClosed(candidates[index]!);
    draft.reportClosed(objectAt(site, index), new Problem("BudgetExceeded", message));
    draft.errors.add(`${message}: some routes return 503 in the namespaces with the highest usage`);
  }
  return Object.fromEntries([...profiles].sort(([a], [b]) => (a < b ? -1 : 1)));
}
