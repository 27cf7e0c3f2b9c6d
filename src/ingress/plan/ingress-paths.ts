/** One path of an Ingress, with its canary, as candidates on both ports. */
import type { IngressBackend } from "kubernetes-types/networking/v1.js";
import { equalJson } from "#base/json.ts";
import { httpPort, httpsPort } from "../names.ts";
import type { Annotations } from "./annotations.ts";
import type { Backends } from "./backends.ts";
import { challengePath } from "./challenges.ts";
import { answering } from "./draft.ts";
import type { Backend, Draft } from "./draft.ts";
import type { IngressOptions } from "./ingress-options.ts";
import type { Candidate, Filter, Match, Target } from "./model.ts";
import { anyHostname } from "./patterns.ts";
import { isProblem, namespaceOf, Problem } from "./view.ts";
import type { Ingress } from "./view.ts";

export interface ReadIngress {
  object: Ingress;
  annotations: Annotations;
  options: IngressOptions;
  logins: (host: string) => Filter[];
}

export interface Claim {
  ingress: ReadIngress;
  host: string;
  path: Match["path"];
  backend: IngressBackend;
  isFallback: boolean;
  canary?: Claim;
}

/** Candidates that are the last plan's are neither made nor written out again. */
const known = new WeakMap<Claim, { choices: Choice[]; candidates: Candidate[]; toHttps: Candidate }>();

type Choice = Pick<Candidate, "rule" | "headers">;

export function serveClaim(draft: Draft, backends: Backends, claim: Claim, isSecured: boolean): void {
  const { host, path } = claim;
  const { options } = claim.ingress;
  const choices = choicesOf(draft, backends, claim);
  if (!equalJson(known.get(claim)?.choices, choices))
    known.set(claim, { choices, ...candidatesOf(claim, choices) });
  const { candidates, toHttps } = known.get(claim)!;
  const redirects =
    (options.httpsRedirect === "always" ||
      (options.httpsRedirect === "withTls" && (isSecured || options.passesTls))) &&
    !path.value.startsWith(challengePath);
  for (const each of redirects ? [toHttps] : candidates) draft.addCandidate(httpPort, host, each);
  for (const each of candidates) draft.addCandidate(httpsPort, host, each);
  if (options.passesTls && host !== anyHostname) passTls(draft, backends, claim);
}

function candidatesOf(claim: Claim, choices: Choice[]): { candidates: Candidate[]; toHttps: Candidate } {
  const { host, path, isFallback } = claim;
  const { options } = claim.ingress;
  const common = {
    path,
    ...(isFallback && { isFallback }),
    ...(host.startsWith("*.") && { isOneLabel: true as const }),
  };
  const candidates = choices.map((each): Candidate => ({ ...common, ...each }));
  const answer = (filter: Filter): Candidate => ({
    ...common,
    rule: { targets: [{ weight: 1, filters: [filter] }] },
  });
  if (options.appRoot && options.appRoot !== "/" && path.value === "") {
    const toRoot = answer({ type: "answer", status: 302, location: options.appRoot });
    candidates.push({ ...toRoot, path: { type: "exact", value: "/" } });
  }
  return { candidates, toHttps: answer({ type: "redirect", status: 308, scheme: "https" }) };
}

export function backendOf(backends: Backends, claim: Claim): Backend | Problem {
  const service = serviceOf(claim);
  return isProblem(service)
    ? service
    : backends.resolve({ ...service, transport: claim.ingress.options.transport });
}

/** A canary gets the annotations of the Ingress that it stands beside. */
function choicesOf(draft: Draft, backends: Backends, claim: Claim): Choice[] {
  const { options, annotations, logins } = claim.ingress;
  const filters = [...options.guards, ...logins(claim.host), ...options.changes];
  const target = (of: Claim, weight: number): Target => {
    const backend = backendOf(backends, of);
    if (isProblem(backend)) draft.warn(of.ingress.object, backend);
    if (annotations.isUnsafe) return answering(weight, 503);
    return isProblem(backend)
      ? answering(weight, 503, options.guards)
      : draft.target(weight, backend, filters);
  };
  const to = (...targets: Target[]): Pick<Candidate, "rule"> => ({
    rule: { ...options.rule, targets: targets.filter(({ weight }) => weight > 0) },
  });
  const { canary } = claim;
  if (!canary?.ingress.options.canary) return [to(target(claim, 1))];
  const { switches, weight, total } = canary.ingress.options.canary;
  return [
    ...switches.map(({ header, isOn }) => ({ headers: [header], ...to(target(isOn ? canary : claim, 1)) })),
    to(target(claim, total - weight), target(canary, weight)),
  ];
}

/** Nothing of a request is seen then, so an Ingress that asks for guards passes none. */
function passTls(draft: Draft, backends: Backends, claim: Claim): void {
  const { object, annotations, options, logins } = claim.ingress;
  const isGuarded =
    annotations.isUnsafe ||
    logins(claim.host).length > 0 ||
    options.guards.some(({ type }) => type === "sources");
  if (isGuarded)
    draft.warn(object, new Problem("InvalidAnnotation", "ssl-passthrough can't keep anybody out"));
  const service = serviceOf(claim);
  const found = isProblem(service) || isGuarded ? [] : backends.forStream(service.serviceKey, service.port);
  const endpoints = isProblem(found) ? [] : found.map((each) => ({ ...each, weight: 1 }));
  draft.addStream(object, httpsPort, { hostname: claim.host, endpoints });
}

function serviceOf({
  ingress,
  backend: { service },
}: Claim): { serviceKey: string; port: number | string } | Problem {
  if (service === undefined)
    return new Problem("InvalidKind", "backends other than Services are not implemented");
  const port = service.port?.name || service.port?.number || 0;
  return { serviceKey: `${namespaceOf(ingress.object)}/${service.name}`, port };
}
