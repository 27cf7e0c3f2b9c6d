/** Ingresses: their certificates, and their paths on ports 80 and 443. They have no conditions, so all that is wrong is a warning. */
import { parseIp } from "#kinds/ip.ts";
import { acmeAnnotation, httpPort, httpsPort } from "../names.ts";
import type { Addresses } from "./addresses.ts";
import { Annotations } from "./annotations.ts";
import type { Backends } from "./backends.ts";
import type { Draft } from "./draft.ts";
import { asksForLogin, loginsOf } from "./ingress-auth.ts";
import type { FindBackend } from "./ingress-auth.ts";
import { stakeClaims } from "./ingress-claims.ts";
import type { Claim, ReadIngress } from "./ingress-claims.ts";
import { optionsOf } from "./ingress-options.ts";
import { backendOf, serveClaims } from "./ingress-paths.ts";
import { anyHostname, covers } from "./patterns.ts";
import type { Status } from "./status.ts";
import { isProblem, keyOf, namespaceOf, Problem } from "./view.ts";
import type { Ingress } from "./view.ts";

/** A plan follows every change, and most Ingresses are those of the last. One with a login depends on others, and is read anew. */
const known = new WeakMap<Ingress, ReadIngress>();

/** Before Gateways are judged, which may be newer. */
export function claimHostnames({ owners }: Draft, ours: Ingress[]): void {
  for (const object of ours)
    for (const { host } of object.spec?.rules ?? []) if (host) owners.claim(host, object);
}

export function serveIngresses(
  draft: Draft,
  backends: Backends,
  addresses: Addresses,
  ours: Ingress[],
): void {
  const claims = new Map<string, Claim>();
  const find = backendFinder(draft, backends, claims);
  const all = ours.map((object) => known.get(object) ?? read(draft, object, find));
  const [mains, canaries] = [
    all.filter((each) => !each.options.canary),
    all.filter((each) => each.options.canary),
  ];
  for (const ingress of [...mains, ...canaries]) stakeClaims(draft, claims, ingress);
  const securedHosts = new Set(
    mains.flatMap((each) => (each.object.spec?.tls ? serveCertificates(draft, each) : [])),
  );
  const hasWildcards = securedHosts.values().some((host) => host.startsWith("*"));
  const isSecured = (host: string): boolean =>
    securedHosts.has(host) || (hasWildcards && securedHosts.has(host.replace(/^[^.]+/, "*")));
  serveClaims(draft, backends, claims.values(), isSecured);
  const [plain, secure] = [[httpPort], [httpPort, httpsPort]].map((ports) => reachOf(addresses, ports));
  for (const { object, annotations } of all) {
    for (const problem of annotations.problems) draft.warn(object, problem);
    const { troubles, status } = object.spec?.tls?.length ? secure! : plain!;
    for (const trouble of troubles) draft.warn(object, trouble);
    draft.reports.push({ kind: "Ingress", object, status });
  }
}

function read(draft: Draft, object: Ingress, find: FindBackend): ReadIngress {
  const annotations = new Annotations(object);
  const options = optionsOf(annotations, keyOf(object));
  const logins = loginsOf(draft, annotations, namespaceOf(object), find);
  annotations.refuseTheRest();
  const ingress = { object, annotations, options, logins };
  if (!asksForLogin(annotations)) known.set(object, ingress);
  return ingress;
}

/** Returns the hosts that are meant to have TLS, whether or not their certificate can be used. */
function serveCertificates(draft: Draft, { object, options }: ReadIngress): string[] {
  const { tls = [], rules = [] } = object.spec ?? {};
  const ruleHosts = [...rules.flatMap(({ host }) => host ?? []), ...options.aliases];
  // ingress-nginx gives these any of the Ingress's certificates that is for them.
  const unlisted = ruleHosts.filter(
    (host) => !tls.some(({ hosts }) => hosts?.some((each) => covers(each, host))),
  );
  const isOwn = (host: string): boolean => draft.mayDecide(object, host);
  return tls.flatMap(({ hosts = [], secretName }) => {
    const wished = hosts.length > 0 ? hosts : ruleHosts;
    const named = wished.filter(isOwn);
    if (named.length === 0 && wished.length > 0) return [];
    if (!secretName) return named;
    if (object.metadata.annotations?.[acmeAnnotation] === "true")
      draft.wishes.push({ owner: object, secretName, hostnames: named });
    const certificate = `${namespaceOf(object)}/${secretName}`;
    const pair = draft.keyPair(certificate);
    const warn = (reason: string, message: string): void => draft.warn(object, new Problem(reason, message));
    if (isProblem(pair)) {
      warn("InvalidCertificate", `${pair.message}: a placeholder is served`);
      return named;
    }
    const fits = (host: string): boolean => pair.hostnames.some((name) => covers(name, host));
    const served = hosts.length > 0 ? [...named, ...unlisted.filter(fits).filter(isOwn)] : named.filter(fits);
    for (const host of named.length > 0 ? served : [anyHostname]) {
      const winner = draft.addServerName(httpsPort, host, { certificate }, pair);
      if (winner !== certificate) warn("CertificateConflict", `${host} is served with Secret ${winner}`);
      else if (host !== anyHostname && !fits(host))
        warn("CertificateMismatch", `${certificate} is not for ${host}`);
    }
    return served;
  });
}

/**
 * Who answers for a login can let anybody in. So no Ingress stands for a Service's name, and of a host's paths only those count
 * that are of the host's owner or of the namespace that asks. Call what it returns when all claims are staked.
 */
function backendFinder(draft: Draft, backends: Backends, claims: ReadonlyMap<string, Claim>): FindBackend {
  let byHost: Map<string, Claim[]> | undefined;
  return ({ isTls, hostname, port, path }, asker) => {
    const [, name, namespace] = /^([^.]+)\.([^.]+)\.svc(?:\.|$)/.exec(hostname) ?? [];
    if (!name) {
      byHost ??= Map.groupBy(claims.values(), ({ host }) => host);
      const [claim] = (byHost.get(hostname) ?? [])
        .filter((each) => each.backend && each.path.type !== "regex" && path.startsWith(each.path.value))
        .filter(
          ({ ingress: { object } }) =>
            namespaceOf(object) === asker || !draft.owners.objectionTo(object, hostname),
        )
        .sort((a, b) => b.path.value.length - a.path.value.length);
      if (claim) return backendOf(backends, claim);
      return new Problem(
        "BackendNotFound",
        `${hostname} is neither NAME.NAMESPACE.svc nor the host of an Ingress`,
      );
    }
    const transport = { isHttp2: false, ...(isTls && { tls: {} }) };
    return backends.resolve({
      serviceKey: `${namespace}/${name}`,
      port: port ?? (isTls ? 443 : 80),
      transport,
    });
  };
}

function reachOf(addresses: Addresses, ports: number[]): { troubles: Problem[]; status: Status } {
  const troubles = ports.flatMap((port) => addresses.troubleWith(port) ?? []);
  const ingress = addresses.of(ports).map((each) => (parseIp(each) ? { ip: each } : { hostname: each }));
  return {
    troubles: troubles.map((each) => new Problem("PortUnavailable", each)),
    status: { loadBalancer: ingress.length > 0 ? { ingress } : {} },
  };
}
