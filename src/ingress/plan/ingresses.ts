/**
 * Adds Ingresses to the routing table being built (`Draft`): their certificates, and their paths on ports 80 and 443. A
 * hostname is owned by the namespace that claimed (used) it first, and only the owner can configure its TLS. An Ingress
 * has no conditions, so all problems are reported as Warning events.
 */
import { routeSubjectOf, shareWildcardAnnotation } from "#kube/contracts/host-claims.ts";
import { parseIp } from "#kube/kinds/ip.ts";
import { acmeAnnotation, httpPort, httpsPort, ignoreAnnotation } from "../names.ts";
import type { ProxyAddresses } from "./addresses.ts";
import type { Backends } from "./backends.ts";
import type { Draft } from "./draft.ts";
import { winningClaims } from "./ingress-claims.ts";
import { selectIngresses } from "./ingress-classes.ts";
import { serveClaims } from "./ingress-paths.ts";
import { parseIngress } from "./parsed-ingress.ts";
import type { ParsedIngress } from "./parsed-ingress.ts";
import type { Candidate } from "./model.ts";
import { anyHostname, coveringHostnames } from "./patterns.ts";
import { closedProtection, restrictsAccess } from "./sites.ts";
import type { Entry } from "./sites.ts";
import type { Status } from "./status.ts";
import { fixedResponseTarget } from "./targets.ts";
import { isProblem, namespaceOf, Problem } from "./view.ts";
import type { Ingress, KeyPair } from "./view.ts";

interface Ingresses {
  admitted: ParsedIngress[];
  oversized: ParsedIngress[];
}

/** A pseudo-hostname. The first namespace to claim it provides the default certificate. */
const defaultCertificate = "*/certificate";
/**
 * If an Ingress exceeds its budget (its size limit in the table), this many of its hosts return 503. The others are not
 * served at all.
 */
const oversizedHostsMax = 16;
const certifiedNames = new WeakMap<KeyPair, Set<string>>();

/** Charges the Ingresses to their budgets and claims their hostnames. Call this before Gateways are evaluated. */
export function admitIngresses(draft: Draft): Ingresses {
  const { owners, budgets } = draft;
  const { managed, classless } = selectIngresses(draft);
  const { admitted = [], oversized = [] } = Object.groupBy(managed.map(parseIngress), ({ object, bytes }) => {
    const overBudget = budgets.charge(object, bytes);
    if (overBudget) draft.reportClosed(object, overBudget, "the Ingress is not served");
    return overBudget ? "oversized" : "admitted";
  });
  for (const { object, hosts, options } of admitted)
    if (object.metadata.annotations?.[shareWildcardAnnotation] !== "true")
      for (const host of [...hosts, ...options.aliases])
        if (host.startsWith("*.")) owners.reserve(host, object);
  for (const ingress of admitted) {
    for (const host of ingress.hosts) owners.claim(host, ingress.object);
    for (const host of otherHostsOf(ingress)) owners.claim(host, ingress.object, { isWeak: true });
  }
  // Keep existing claims. Neither a mistake nor the removal of the class while the add-on is disabled may release
  // hostnames.
  for (const ingress of [...oversized, ...classless.map(parseIngress)])
    for (const host of [...ingress.hosts, ...otherHostsOf(ingress)]) owners.retain(host, ingress.object);
  return { admitted, oversized };
}

export function serveIngresses(
  draft: Draft,
  backends: Backends,
  addresses: ProxyAddresses,
  { admitted, oversized }: Ingresses,
): void {
  const [mains, canaries] = [
    admitted.filter((each) => !each.options.canary),
    admitted.filter((each) => each.options.canary),
  ];
  const claims = winningClaims(draft, mains, canaries);
  const securedHosts = new Set(
    mains.flatMap((each) => (each.object.spec?.tls ? serveCertificates(draft, each) : [])),
  );
  const hasWildcards = securedHosts.values().some((host) => host.startsWith("*"));
  const later = draft.owners.laterWildcards();
  for (const [host, wildcards] of later) {
    // An owner accepts another namespace's certificate by requesting TLS without a Secret, or by using its Gateway.
    const [owner = ""] = draft.owners.holdersOf(host);
    const accepts = securedHosts.has(host) || draft.owners.holdersOf(routeSubjectOf(host)).includes(owner);
    if (!accepts) draft.excludeFromWildcards(host, wildcards);
  }
  const isSecured = (host: string): boolean => {
    const wildcard = hasWildcards ? host.replace(/^[^.]+/, "*") : host;
    return securedHosts.has(host) || (securedHosts.has(wildcard) && !later.get(host)?.includes(wildcard));
  };
  serveClaims(draft, backends, claims, isSecured);
  for (const { object, hosts, options, hostProtection } of mains)
    for (const host of hosts) {
      if (hostProtection) draft.protectHost(host, hostProtection);
      if (host !== anyHostname && options.aliases.length > 0) draft.addAliases(object, host, options.aliases);
    }
  for (const ingress of mains) if (restrictsAccess(ingress.hostProtection)) stopFallThrough(draft, ingress);
  for (const ingress of oversized) if (!ingress.options.canary) closeOversized(draft, ingress);
  const [plain, secure] = [[httpPort], [httpPort, httpsPort]].map((ports) =>
    statusForPorts(addresses, ports),
  );
  for (const { object, annotations } of [...admitted, ...oversized]) {
    for (const problem of annotations.unenforceable.values())
      draft.reportClosed(
        object,
        problem,
        `requests are answered with 503, unless ${ignoreAnnotation} lists the annotation`,
      );
    for (const problem of annotations.problems) draft.warn(object, problem);
    const { portProblems, status } = object.spec?.tls?.length ? secure! : plain!;
    for (const portProblem of portProblems) draft.warn(object, portProblem);
    draft.reports.push({ kind: "Ingress", object, status });
  }
}

function otherHostsOf({ object, options }: ParsedIngress): string[] {
  return [...options.aliases, ...(object.spec?.tls ?? []).flatMap(({ hosts = [] }) => hosts)];
}

/**
 * Handles an Ingress that exceeds its budget, and whose paths are therefore not in the table. If they have access
 * control, no other route of the namespace may receive their requests.
 */
function closeOversized(
  draft: Draft,
  { object, hosts, options, protection, hostProtection }: ParsedIngress,
): void {
  const failClosed = { object, ...closedProtection };
  const isRestricted = restrictsAccess(protection) || restrictsAccess(hostProtection);
  const all = [...hosts, ...options.aliases];
  const answered = all.filter((each) => each !== anyHostname).slice(0, oversizedHostsMax);
  for (const host of answered) addFallback(draft, object, host, { protection: failClosed });
  if (!isRestricted) return;
  // Requests for a host without a 503 entry fall through to its wildcards, so close those as well.
  for (const host of new Set(
    all.flatMap((each) => (answered.includes(each) ? each : coveringHostnames(each))),
  ))
    draft.protectHost(host, failClosed);
}

/** Keeps a guarded host's unmatched requests from wildcard routes, which lack its guards. Any default backend wins. */
function stopFallThrough(draft: Draft, { object, hosts, options }: ParsedIngress): void {
  if (hosts.every((host) => host === anyHostname)) return;
  for (const host of [...hosts, ...options.aliases])
    if (draft.owners.isOwner(object, host)) addFallback(draft, object, host, { distance: 1 });
}

/** Answers a host's unmatched requests with 404, unless access control answers them first. */
function addFallback(draft: Draft, object: Ingress, host: string, entry: Partial<Entry>): void {
  const candidate: Candidate = {
    path: { type: "prefix", value: "" },
    isFallback: true,
    rule: { targets: [fixedResponseTarget(1, 404)] },
    ...(host.startsWith("*") && { isOneLabel: true }),
  };
  for (const port of [httpPort, httpsPort])
    draft.addEntry(port, host, { ...entry, candidate, source: { object, owner: object } });
}

/** Returns the hosts that are meant to have TLS, whether or not their certificate can be used. */
function serveCertificates(draft: Draft, { object, options }: ParsedIngress): string[] {
  const { tls = [], rules = [] } = object.spec ?? {};
  // The certificate for "*" is the default certificate, which has its own owner.
  const aliases = options.aliases.filter((each) => each !== anyHostname);
  const ruleHosts = [...new Set([...rules.flatMap(({ host }) => host || []), ...aliases])];
  const wildcardCache = new Map<string, string[]>();
  const isCovered = (host: string, names: Set<string>): boolean =>
    names.has(host) ||
    wildcardCache.getOrInsertComputed(host, coveringHostnames).some((each) => names.has(each));
  const listed = new Set(tls.flatMap(({ hosts = [] }) => hosts));
  // For hosts that `tls` does not list, ingress-nginx uses any matching certificate of the Ingress.
  const unlisted = ruleHosts.filter((host) => !isCovered(host, listed));
  const ownershipCache = new Map<string, boolean>();
  const ownsHost = (host: string): boolean =>
    ownershipCache.getOrInsertComputed(host, () => draft.checkTlsOwnership(object, host));
  return tls.flatMap(({ hosts = [], secretName }) => {
    const requested = hosts.length > 0 ? hosts : ruleHosts;
    // Namespaces commonly have copies of one wildcard certificate. Each serves its copy for its own hosts.
    const foreign = new Set(
      hosts.filter((each) => each.startsWith("*") && draft.owners.tlsConflict(object, each)),
    );
    const covered = foreign.size > 0 ? ruleHosts.filter((host) => isCovered(host, foreign)) : [];
    const ownedHosts = [
      ...requested.filter((each) => covered.length === 0 || !foreign.has(each)),
      ...covered,
    ].filter(ownsHost);
    if (ownedHosts.length === 0 && requested.length > 0) return [];
    if (!secretName) return ownedHosts;
    if (object.metadata.annotations?.[acmeAnnotation] === "true")
      draft.desiredCertificates.push({ owner: object, secretName, hostnames: ownedHosts });
    const certificate = `${namespaceOf(object)}/${secretName}`;
    const pair = draft.keyPair(certificate);
    const warn = (reason: string, message: string): void => draft.warn(object, new Problem(reason, message));
    if (isProblem(pair)) {
      warn("InvalidCertificate", `${pair.message}: a placeholder certificate is served instead`);
      return ownedHosts;
    }
    const certified = certifiedNames.getOrInsertComputed(pair, () => new Set(pair.hostnames));
    const matchesCertificate = (host: string): boolean => isCovered(host, certified);
    if (ownedHosts.length === 0) draft.owners.claim(defaultCertificate, object);
    if (ownedHosts.length === 0 && !draft.owners.isOwner(object, defaultCertificate)) {
      warn("CertificateConflict", "another namespace already provides the default certificate");
      return [];
    }
    const served =
      hosts.length > 0
        ? [...ownedHosts, ...unlisted.filter(matchesCertificate).filter(ownsHost)]
        : ownedHosts.filter(matchesCertificate);
    for (const host of ownedHosts.length > 0 ? served : [anyHostname]) {
      const winner = draft.addServerName(httpsPort, host, { certificate }, pair);
      if (winner !== certificate) warn("CertificateConflict", `${host} is served with Secret ${winner}`);
      else if (host !== anyHostname && !matchesCertificate(host))
        warn("CertificateMismatch", `the certificate in Secret ${certificate} is not valid for ${host}`);
    }
    return served;
  });
}

function statusForPorts(
  addresses: ProxyAddresses,
  ports: number[],
): { portProblems: Problem[]; status: Status } {
  const portProblems = ports.flatMap((port) => addresses.portError(port) ?? []);
  const ingress = addresses
    .forPorts(ports)
    .map((each) => (parseIp(each) ? { ip: each } : { hostname: each }));
  return {
    portProblems: portProblems.map((each) => new Problem("PortUnavailable", each)),
    status: { loadBalancer: ingress.length > 0 ? { ingress } : {} },
  };
}
