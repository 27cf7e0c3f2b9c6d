/** What each Ingress wants to serve, and who gets it: of two that claim the same, the older. */
import type { HTTPIngressPath, IngressBackend } from "kubernetes-types/networking/v1.js";
import type { Annotations } from "./annotations.ts";
import { challengePath } from "./challenges.ts";
import type { Draft } from "./draft.ts";
import type { IngressOptions } from "./ingress-options.ts";
import type { Filter, Match } from "./model.ts";
import { anyHostname, isRegex, literalPath } from "./patterns.ts";
import { keyOf, namespaceOf, Problem } from "./view.ts";
import type { Ingress } from "./view.ts";

export interface ReadIngress {
  object: Ingress;
  annotations: Annotations;
  options: IngressOptions;
  logins: (host: string) => Filter[];
}

export interface Claim {
  /** The same for all that can't be served beside each other. */
  key: string;
  ingress: ReadIngress;
  host: string;
  path: Match["path"];
  /** The path as the Ingress has it. */
  written: string;
  /** None for the redirect of `app-root`. */
  backend: IngressBackend | undefined;
  isFallback: boolean;
  canary?: Claim;
}

const known = new WeakMap<ReadIngress, { claims: Claim[]; problems: Problem[] }>();

/** Call it for the oldest first, and for canaries last. */
export function stakeClaims(draft: Draft, staked: Map<string, Claim>, ingress: ReadIngress): void {
  const { claims, problems } = known.getOrInsertComputed(ingress, claimsOf);
  for (const problem of problems) draft.warn(ingress.object, problem);
  for (const claim of claims) {
    const problem = (ingress.options.canary ? stakeCanary : stake)(staked, claim);
    if (problem) draft.warn(ingress.object, problem);
  }
}

/** The default backend takes what is left of the Ingress's hosts; without rules, of all. */
function claimsOf(ingress: ReadIngress): { claims: Claim[]; problems: Problem[] } {
  const { object, options } = ingress;
  const { rules = [], defaultBackend } = object.spec ?? {};
  const claims: Claim[] = [];
  const problems: Problem[] = [];
  for (const { host: named, http } of rules.length > 0 ? rules : [{}]) {
    const add = (
      path: Match["path"],
      written: string,
      backend?: IngressBackend,
      isFallback = false,
    ): void => {
      for (const host of named ? [named, ...options.aliases] : [anyHostname]) {
        const key = claimKey(host, isFallback ? undefined : path);
        claims.push({ key, ingress, host, path, written, backend, isFallback });
      }
    };
    if (options.appRoot && options.appRoot !== "/" && !options.canary)
      add({ type: "exact", value: "/" }, "/");
    for (const each of http?.paths ?? []) {
      const written = each.path || "/";
      // A canary's path is read as that of the Ingress which it stands beside.
      const path = pathOf(written, each.pathType, options.usesRegex && !options.canary);
      if (path) add(path, written, each.backend);
      else problems.push(new Problem("InvalidPath", `${written} is no regular expression`));
    }
    if (defaultBackend) add({ type: "prefix", value: "" }, "/", defaultBackend, true);
  }
  return { claims, problems };
}

function pathOf(
  written: string,
  pathType: HTTPIngressPath["pathType"],
  usesRegex: boolean,
): Match["path"] | undefined {
  if (pathType === "Exact") return literalPath("exact", written);
  const isPrefix = pathType === "Prefix" || written === "/" || written.startsWith(challengePath);
  if (!usesRegex || (isPrefix && !/[\\^$*+?()[\]{}|]/.test(written))) return literalPath("prefix", written);
  return isRegex(written) ? expressionOf(written) : undefined;
}

function expressionOf(written: string): Match["path"] {
  return { type: "regex", value: `(?i)^(?:${written})` };
}

/** Without a path, that of the host's default backend. */
function claimKey(host: string, path: Match["path"] | undefined): string {
  return path ? `${host} ${path.type} ${path.value}` : host;
}

function stake(staked: Map<string, Claim>, claim: Claim): Problem | undefined {
  const older = staked.getOrInsert(claim.key, claim);
  if (older.ingress === claim.ingress) return undefined;
  // Charts give all their Ingresses the same annotations.
  if (!claim.backend && !older.backend && older.ingress.options.appRoot === claim.ingress.options.appRoot)
    return undefined;
  const message = `${nameOf(claim)} is served by the older Ingress ${keyOf(older.ingress.object)}`;
  return new Problem("PathConflict", message);
}

function stakeCanary(staked: Map<string, Claim>, canary: Claim): Problem | undefined {
  const { key, host, path, written, isFallback, ingress } = canary;
  const mayBeExpression = path.type === "prefix" && !isFallback;
  const main = [key, ...(mayBeExpression ? [claimKey(host, expressionOf(written))] : [])]
    .flatMap((each) => staked.get(each) ?? [])
    // From another namespace, a canary could take over anybody's requests.
    .find((each) => namespaceOf(each.ingress.object) === namespaceOf(ingress.object));
  if (!main) return new Problem("CanaryAlone", `no other Ingress of the namespace serves ${nameOf(canary)}`);
  staked.set(main.key, { canary, ...main });
  return undefined;
}

function nameOf({ host, written, isFallback }: Claim): string {
  return isFallback ? `the default backend of ${host}` : host + written;
}
