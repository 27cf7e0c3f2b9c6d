/** Confines the users that were added before `trivet users add` enforced Pod Security. */
import type { Client } from "#kube/client/types.ts";
import type { Backend } from "#lib/backend/backend.ts";
import { ignoreReasons } from "#lib/base/errors.ts";
import { confineNamespace, namespaceToConfine } from "./confinement.ts";
import { hasExpired, readUsers } from "./records.ts";

export async function confineExistingUsers(client: Client, backend: Backend, nowMs: number): Promise<void> {
  const users = (await readUsers(backend)).filter((user) => !hasExpired(user, nowMs));
  for (const namespace of new Set(users.flatMap((user) => namespaceToConfine(user) ?? [])))
    await confineNamespace(client, namespace).catch(ignoreReasons("NotFound"));
}
