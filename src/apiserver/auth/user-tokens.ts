/**
 * Authenticates the tokens of `trivet users`. Each request reads the users from a quorum, so no node accepts a token
 * after its revocation has been committed.
 */
import { ReadBatcher } from "#apiserver/registry/cache/read-batcher.ts";
import type { WatchHub } from "#apiserver/registry/cache/watch-hub.ts";
import { groupOf, hasExpired, hashToken, readUsers } from "#cluster/users/records.ts";
import type { StoredUser, User } from "#cluster/users/records.ts";
import { userNamespaceKey } from "#kube/contracts/users.ts";
import { CredentialLeases } from "#lib/async/credential-leases.ts";
import type { Backend } from "#lib/backend/backend.ts";
import type { HttpUser } from "#lib/base/http.ts";
import type { Clock } from "#lib/base/ports.ts";
import type { TokenAuthenticator } from "./authenticate.ts";

export interface UserTokenOptions {
  backend: Backend;
  clock: Clock;
  hub: WatchHub;
}

export function userTokens(
  { backend, clock, hub }: UserTokenOptions,
  apiAudiences: readonly string[],
): TokenAuthenticator {
  // All requests share their reads, so that a flood of invalid tokens cannot fill the datastore's queue.
  const users = new ReadBatcher(clock, () => readUsers(backend));
  async function findUser(token: string): Promise<StoredUser | undefined> {
    const tokenHash = hashToken(token);
    return (await users.next()).find(
      (each) => each.tokenHash === tokenHash && !hasExpired(each, clock.nowMs()),
    );
  }
  const leases = new CredentialLeases(clock, async (token) => (await findUser(token)) !== undefined);
  return {
    async authenticate(token, requested) {
      const audiences = requested.filter((each) => apiAudiences.includes(each));
      if (audiences.length === 0) return { error: "user token is valid only for the API server" };
      const user = await findUser(token);
      if (user === undefined) return { error: "user token is unknown, revoked or expired" };
      // The RBAC cache must contain a new user's binding, which was written before the record.
      await hub.waitFor(user.revision);
      return { user: httpUserOf(user), audiences, credential: leases.acquire(token) };
    },
  };
}

function httpUserOf(user: User): HttpUser {
  const { name, id, namespace } = user;
  return {
    name,
    uid: id,
    groups: [groupOf(user), "system:authenticated"],
    ...(namespace !== undefined && { extra: { [userNamespaceKey]: [namespace] } }),
  };
}
