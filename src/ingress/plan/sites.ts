/**
 * Defines sites, the virtual hosts of the ingress routing table, and sorts their routes. A site holds the routes of one
 * port and hostname, each with the access control (protection) that it requires. `protections.ts` applies that access
 * control later.
 */
import { routeSubjectOf } from "#kube/contracts/host-claims.ts";
import type { KubeObject } from "#kube/kinds/object.ts";
import type { AuthWaivers, Candidate, ExternalAuth, Filter } from "./model.ts";
import type { HostnameOwners } from "./owners.ts";
import { isChallengePath, unwrapRegex } from "./patterns.ts";

export interface Site {
  port: number;
  hostname: string;
  entries: Entry[];
}

export interface Entry {
  /** The route without its protection. */
  candidate: Candidate;
  /** The Ingress or route, and the Ingress or Gateway that claims the hostname. Absent for the proxy's own responses. */
  source?: { object: KubeObject; owner: KubeObject };
  protection?: Protection | undefined;
  /** If the entry is for an alias, the original hostname. */
  aliasOf?: string | undefined;
  /**
   * The entry was copied to an alias from the original hostname, where it won against the same path of the aliased
   * Ingress.
   */
  isInherited?: true;
  /** The entry answers ACME challenges, which the access control of other objects must not block. */
  isChallenge?: boolean;
  /**
   * The number of wildcard levels between the site's hostname and the route's. A smaller distance wins over any path.
   */
  distance?: number;
  /** Overrides the path length that determines precedence. */
  length?: number | undefined;
}

/** The access control that a request must pass before it reaches a backend. */
export interface Protection {
  /** True if the requested access control cannot be enforced, so that the route must return 503. */
  isClosed: boolean;
  guards: Filter[];
  basicAuth?: BasicAuth | undefined;
  externalAuth?: AuthRequest | undefined;
  /** Request headers that the backend must not receive from a client. */
  strippedHeaders: string[];
}

export interface BasicAuth extends AuthWaivers {
  secretKey: string;
  /** The Secret has a key per user, instead of a password file in the key `auth`. */
  isMap: boolean;
  realm: string;
}

export interface AuthRequest extends Omit<ExternalAuth, "backend" | "transport"> {
  isTls: boolean;
  port: number;
  /** The key of a ConfigMap with more headers for the request. */
  headersKey?: string;
}

/**
 * Access control for all paths that the object's namespace has on a hostname. If that namespace owns the hostname, the
 * protection applies to every namespace.
 */
export interface HostProtection extends Pick<Protection, "isClosed" | "guards" | "strippedHeaders"> {
  object: KubeObject;
}

export const closedProtection: Protection = { isClosed: true, guards: [], strippedHeaders: [] };

export function restrictsAccess(protection: Protection | undefined): boolean {
  if (protection === undefined) return false;
  const { isClosed, guards, basicAuth, externalAuth } = protection;
  return isClosed || guards.length > 0 || basicAuth !== undefined || externalAuth !== undefined;
}

export function siteKey(port: number, hostname: string): string {
  return `site ${port} ${hostname}`;
}

/** Sorts by match precedence, then by which namespace claimed the hostname first. In a tie, the earlier entry wins. */
export function sortEntries({ hostname, entries }: Site, owners: HostnameOwners): void {
  if (entries.length === 1) return;
  entries.sort(
    (a, b) =>
      byPrecedence(a, b) ||
      bySeniority(owners, hostname, a, b) ||
      Number(!a.isInherited) - Number(!b.isInherited),
  );
}

function bySeniority(
  owners: HostnameOwners,
  hostname: string,
  { source: a }: Entry,
  { source: b }: Entry,
): number {
  if (!a || !b) return Number(!a) - Number(!b);
  return (
    owners.compare(hostname, a.owner, b.owner) || owners.compare(routeSubjectOf(hostname), a.object, b.object)
  );
}

/**
 * Implements the Gateway API's precedence, which also suits Ingresses. A regex ranks by its length, as in
 * ingress-nginx, but never above the path of ACME challenges.
 */
function byPrecedence(first: Entry, second: Entry): number {
  const [a, b] = [first.candidate, second.candidate];
  return (
    Number(a.isFallback === true) - Number(b.isFallback === true) ||
    (first.distance ?? 0) - (second.distance ?? 0) ||
    Number(b.path.type === "exact") - Number(a.path.type === "exact") ||
    Number(isChallengePath(b.path)) - Number(isChallengePath(a.path)) ||
    (second.length ?? lengthOf(b)) - (first.length ?? lengthOf(a)) ||
    Number(b.method !== undefined) - Number(a.method !== undefined) ||
    (b.headers?.length ?? 0) - (a.headers?.length ?? 0) ||
    (b.query?.length ?? 0) - (a.query?.length ?? 0)
  );
}

function lengthOf({ path: { type, value } }: Candidate): number {
  return type === "regex" ? unwrapRegex(value).length : value.length;
}
