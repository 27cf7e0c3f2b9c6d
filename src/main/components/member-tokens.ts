/** Authenticates the members of the host's groups. The node loads this file when the first such token arrives. */
import { statSync } from "node:fs";
import type { TokenAuthenticator } from "#apiserver/auth/authenticate.ts";
import { CredentialLeases } from "#lib/async/credential-leases.ts";
import type { Clock } from "#lib/base/ports.ts";
import { memberName, verifiedClaims } from "#ops/admin-client/member-credentials.ts";
import type { MemberClaims } from "#ops/admin-client/member-credentials.ts";
import { accessGroups } from "#release/tools/access-groups.ts";

/** A change of the local files takes effect immediately. This bounds the delay for a directory such as LDAP. */
const maxAgeMs = 10_000;

/** `key` returns the current private key of the node's API client certificate. */
export function memberTokens(key: () => string, clock: Clock): TokenAuthenticator {
  /** By group and UID. Only signed tokens add entries. */
  const lookUps = new Map<string, { version: string; atMs: number; name: Promise<string | undefined> }>();
  async function findMember(token: string): Promise<MemberClaims | undefined> {
    const claims = verifiedClaims(key(), token);
    if (claims === undefined) return undefined;
    const [id, version, atMs] = [`${claims.group}:${claims.uid}`, accountsVersion(), clock.monotonicMs()];
    let lookUp = lookUps.get(id);
    if (lookUp?.version !== version || atMs - lookUp.atMs > maxAgeMs) {
      lookUps.set(id, (lookUp = { version, atMs, name: memberName(claims) }));
      lookUp.name.catch(() => lookUps.delete(id));
    }
    return (await lookUp.name) === claims.name ? claims : undefined;
  }
  const leases = new CredentialLeases(clock, async (token) => (await findMember(token)) !== undefined);
  return {
    async authenticate(token, audiences) {
      const member = await findMember(token);
      if (member === undefined) return { error: "member token is revoked, or is for another node" };
      const { node, name } = member;
      const user = {
        name: `trivet:member:${node}:${name}`,
        groups: ["system:masters", "system:authenticated"],
      };
      return { user, audiences, credential: leases.acquire(token) };
    },
  };
}

function accountsVersion(): string {
  const files = ["/etc/passwd", "/etc/group"].map((path) => statSync(path, { throwIfNoEntry: false }));
  return [
    ...files.flatMap((stats) => [stats?.ino, stats?.ctimeMs, stats?.size]),
    ...accessGroups().map((group) => group.isEnabled()),
  ].join();
}
