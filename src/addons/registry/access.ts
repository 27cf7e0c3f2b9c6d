/** Authenticates clients of the built-in image registry by their credentials. */
import { hash, timingSafeEqual } from "node:crypto";
import type { RegistryUser } from "#kube/contracts/registry.ts";
import { nodeNameOf } from "#kube/contracts/node-identity.ts";

export type Caller = RegistryUser | "administrator";

export interface ClientCredentials {
  authorization?: string | undefined;
  /** The subject of the client certificate, if the cluster CA signed it. */
  subject?: { CN?: string | string[] | undefined; O?: string | string[] | undefined } | undefined;
}

export interface Accounts {
  /** An empty password never matches. */
  passwords(): Record<RegistryUser, string>;
  hasNode(name: string): boolean;
}

/** Returns undefined if the credentials are missing or invalid. */
export function authenticate(
  { authorization = "", subject }: ClientCredentials,
  accounts: Accounts,
): Caller | undefined {
  const groups = [subject?.O].flat();
  if (groups.includes("system:masters")) return "administrator";
  const login = Buffer.from(/^basic (.*)$/i.exec(authorization)?.[1] ?? "", "base64").toString();
  const passwords = accounts.passwords();
  for (const user of ["push", "pull"] as const)
    if (passwords[user] !== "" && constantTimeEqual(login, `${user}:${passwords[user]}`)) return user;
  const node = nodeNameIn(subject);
  // Releases up to 0.2.0 removed nodes without revoking their certificates.
  return node !== undefined && accounts.hasNode(node) ? "pull" : undefined;
}

export function nodeNameIn(subject: ClientCredentials["subject"]): string | undefined {
  return nodeNameOf({ name: String(subject?.CN), groups: [subject?.O ?? []].flat() });
}

function constantTimeEqual(left: string, right: string): boolean {
  return timingSafeEqual(hash("sha256", left, "buffer"), hash("sha256", right, "buffer"));
}
