/** Authenticates clients of the built-in image registry, and declares which requests each may send. */
import { hash, timingSafeEqual } from "node:crypto";
import type { PeerCertificate } from "node:tls";
import type { RegistryUser } from "#kube/contracts/registry.ts";
import { nodeNameOf, trivetNodeOfCertificate } from "#kube/contracts/node-identity.ts";

export type Caller = RegistryUser | "administrator";

type Route = "operation" | "pull" | "push";

export interface ClientCredentials {
  authorization?: string | undefined;
  /** The client certificate, if the cluster CA signed it. */
  certificate?: PeerCertificate | undefined;
}

export interface Accounts {
  /** An empty password never matches. */
  passwords(): Record<RegistryUser, string>;
  hasNode(name: string): boolean;
}

/** Who may send each kind of request. An operation is a POST to /trivet/NAME, and Distribution serves the others. */
export const registryAccess: Record<Route, readonly Caller[]> = {
  operation: ["administrator"],
  pull: ["administrator", "push", "pull"],
  push: ["administrator", "push"],
};

export const operationsPrefix = "/trivet/";

export function routeOf(method: string | undefined, path: string, caller: Caller): Route {
  if (method === "POST" && path.startsWith(operationsPrefix)) return "operation";
  // A pusher's HEAD counts as part of the push, because the client skips uploading the blobs that HEAD finds.
  return method === "GET" || (method === "HEAD" && caller === "pull") ? "pull" : "push";
}

/** Returns undefined if the credentials are missing or invalid. */
export function authenticate(
  { authorization = "", certificate }: ClientCredentials,
  accounts: Accounts,
): Caller | undefined {
  const groups = [certificate?.subject.O].flat();
  if (groups.includes("system:masters")) return "administrator";
  const login = Buffer.from(/^basic (.*)$/i.exec(authorization)?.[1] ?? "", "base64").toString();
  const passwords = accounts.passwords();
  for (const user of ["push", "pull"] as const)
    if (passwords[user] !== "" && constantTimeEqual(login, `${user}:${passwords[user]}`)) return user;
  const node = certificate && trivetNodeOfCertificate(certificate);
  // The certificate of a removed node may never have been revoked.
  return node !== undefined && accounts.hasNode(node) ? "pull" : undefined;
}

/** Returns the node that a certificate names, if any. Such a certificate can be revoked. */
export function nodeNameIn(subject: PeerCertificate["subject"] | undefined): string | undefined {
  return nodeNameOf({ name: String(subject?.CN), groups: [subject?.O ?? []].flat() });
}

function constantTimeEqual(left: string, right: string): boolean {
  return timingSafeEqual(hash("sha256", left, "buffer"), hash("sha256", right, "buffer"));
}
