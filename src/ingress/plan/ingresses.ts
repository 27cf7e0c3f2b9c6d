/**
 * Ingresses: which are ours, their certificates, and their paths on ports 80 and 443. Of two that claim the same, the older
 * is served. An Ingress has no conditions, so all that is wrong is a warning.
 */
import type { HTTPIngressPath, IngressBackend } from "kubernetes-types/networking/v1.js";
import { defaultIngressClass } from "#kinds/default-class.ts";
import { parseIp } from "#kinds/ip.ts";
import { acmeAnnotation, className, controllerName, httpPort, httpsPort } from "../names.ts";
import type { Addresses } from "./addresses.ts";
import { Annotations } from "./annotations.ts";
import type { Backends } from "./backends.ts";
import type { Draft } from "./draft.ts";
import { asksForLogin, loginsOf } from "./ingress-auth.ts";
import type { FindBackend } from "./ingress-auth.ts";
import { optionsOf } from "./ingress-options.ts";
import { backendOf, serveClaim } from "./ingress-paths.ts";
import type { Claim, ReadIngress } from "./ingress-paths.ts";
import type { Match } from "./model.ts";
import { anyHostname, covers, isRegex, literalPath } from "./patterns.ts";
import type { Status } from "./status.ts";
import { isProblem, keyOf, namespaceOf, Problem } from "./view.ts";
import type { Ingress, View } from "./view.ts";

/** A plan follows every change, and most Ingresses are those of the last. One with a login depends on others, and is read anew. */
const known = new WeakMap<Ingress, ReadIngress>();
const knownClaims = new WeakMap<ReadIngress, { claims: Claim[]; problems: Problem[] }>();

/** Before Gateways are judged, which may be newer. */
export function claimHostnames({ view, owners }: Draft): void {
  for (const object of ourIngresses(view))
    for (const { host } of object.spec?.rules ?? []) if (host) owners.claim(host, object);
}

export function serveIngresses(draft: Draft, backends: Backends, addresses: Addresses): void {
  warnOfMissingClasses(draft);
  const claims = new Map<string, Claim>();
  const find = backendFinder(draft, backends, claims);
  const all = ourIngresses(draft.view).map((object) => known.get(object) ?? read(draft, object, find));
  const [mains, canaries] = [
    all.filter((each) => !each.options.canary),
    all.filter((each) => each.options.canary),
  ];
  for (const ingress of [...mains, ...canaries]) {
    const own = knownClaims.getOrInsertComputed(ingress, claimsOf);
    for (const problem of own.problems) draft.warn(ingress.object, problem);
    for (const claim of own.claims) stake(draft, claims, claim);
  }
  const securedHosts = new Set(
    mains.flatMap((each) => (each.object.spec?.tls ? serveCertificates(draft, each) : [])),
  );
  const hasWildcards = securedHosts.values().some((host) => host.startsWith("*"));
  const isSecured = (host: string): boolean =>
    securedHosts.has(host) || (hasWildcards && securedHosts.has(host.replace(/^[^.]+/, "*")));
  for (const claim of claims.values()) serveClaim(draft, backends, claim, isSecured(claim.host));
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

function ourIngresses(view: View): Ingress[] {
  const classes = view.list("IngressClass");
  const ours = classes.filter(({ spec }) => spec?.controller === controllerName).map(keyOf);
  const usual = defaultIngressClass(classes) ?? "";
  return view
    .list("Ingress")
    .filter(({ spec, metadata: { annotations } }) =>
      ours.includes(spec?.ingressClassName ?? annotations?.["kubernetes.io/ingress.class"] ?? usual),
    );
}

/** Charts name the class `nginx`, and nobody would say why nothing answers. */
function warnOfMissingClasses(draft: Draft): void {
  const classes = new Set(draft.view.list("IngressClass").map(keyOf));
  for (const object of draft.view.list("Ingress")) {
    const name = object.spec?.ingressClassName;
    if (name === undefined || classes.has(name) || object.status?.loadBalancer?.ingress?.length) continue;
    const advice = `name the class ${className}, or create one with the controller ${controllerName}`;
    draft.warn(object, new Problem("ClassNotFound", `IngressClass ${name} does not exist: ${advice}`));
  }
}

/** The default backend takes what is left of the Ingress's hosts; without rules, of all. */
function claimsOf(ingress: ReadIngress): { claims: Claim[]; problems: Problem[] } {
  const { object, options } = ingress;
  const { rules = [], defaultBackend } = object.spec ?? {};
  const claims: Claim[] = [];
  const problems: Problem[] = [];
  const add = (
    host: string | undefined,
    path: Match["path"],
    backend: IngressBackend,
    isFallback: boolean,
  ): void => {
    for (const each of host ? [host, ...options.aliases] : [anyHostname])
      claims.push({ ingress, host: each, path, backend, isFallback });
  };
  for (const { host, http } of rules.length > 0 ? rules : [{}]) {
    for (const each of http?.paths ?? []) {
      const path = pathOf(each, options.usesRegex);
      if (path) add(host, path, each.backend, false);
      else problems.push(new Problem("InvalidPath", `${each.path} is no regular expression`));
    }
    if (defaultBackend) add(host, { type: "prefix", value: "" }, defaultBackend, true);
  }
  return { claims, problems };
}

function pathOf({ path = "/", pathType }: HTTPIngressPath, usesRegex: boolean): Match["path"] | undefined {
  if (pathType === "Exact") return literalPath("exact", path);
  const isPlain = pathType === "Prefix" && !/[\\^$*+?()[\]{}|]/.test(path);
  if (!usesRegex || isPlain) return literalPath("prefix", path);
  return isRegex(path) ? { type: "regex", value: `(?i)^(?:${path})` } : undefined;
}

function stake(draft: Draft, claims: Map<string, Claim>, claim: Claim): void {
  const { ingress, host, path, isFallback } = claim;
  const key = `${host} ${isFallback ? "fallback" : path.type} ${path.value}`;
  const older = claims.get(key);
  const what = isFallback ? `the default backend of ${host}` : `${host}${path.value || "/"}`;
  const warn = (reason: string, message: string): void =>
    draft.warn(ingress.object, new Problem(reason, message));
  if (ingress.options.canary) {
    // From another namespace, a canary could take over anybody's requests.
    if (older && namespaceOf(older.ingress.object) === namespaceOf(ingress.object))
      claims.set(key, { canary: claim, ...older });
    else warn("CanaryAlone", `no other Ingress of the namespace serves ${what}`);
  } else if (older === undefined) claims.set(key, claim);
  else if (older.ingress !== ingress)
    warn("PathConflict", `${what} is served by the older Ingress ${keyOf(older.ingress.object)}`);
}

/** Returns the hosts that are meant to have TLS, whether or not their certificate can be used. */
function serveCertificates(draft: Draft, { object, options }: ReadIngress): string[] {
  const { tls = [], rules = [] } = object.spec ?? {};
  const ruleHosts = [...rules.flatMap(({ host }) => host ?? []), ...options.aliases];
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
    const served =
      hosts.length > 0 ? [...named, ...options.aliases.filter(fits).filter(isOwn)] : named.filter(fits);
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
        .filter((each) => each.path.type !== "regex" && path.startsWith(each.path.value))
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
