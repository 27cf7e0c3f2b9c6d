/** The datastore records of `trivet users`: one per user, with a hash of the token. Deleting a record revokes the token. */
import { hash } from "node:crypto";
import * as v from "valibot";
import type { Backend, KeyValue } from "#lib/backend/backend.ts";
import { prefixEnd } from "#lib/backend/key-range.ts";
import { parseJson } from "#lib/base/validate.ts";

export const usersPrefix = "/trivet/users/";

const timestamp = v.pipe(v.string(), v.isoTimestamp());

export const userSchema = v.object({
  name: v.string(),
  /** Random, and so different each time that a name is added. */
  id: v.string(),
  /** The ClusterRole that was bound when the user was added. Only the binding grants it. */
  role: v.string(),
  namespace: v.optional(v.string()),
  createdAt: timestamp,
  expiresAt: v.optional(timestamp),
});
export type User = v.InferOutput<typeof userSchema>;

export const userRecordSchema = v.object({ ...userSchema.entries, tokenHash: v.string() });
type UserRecord = v.InferOutput<typeof userRecordSchema>;
export type StoredUser = UserRecord & { revision: number };

/** Reads from a quorum. The users are sorted by name, and include the expired ones. */
export async function readUsers(backend: Backend): Promise<StoredUser[]> {
  const { kvs } = await backend.range({ key: usersPrefix, end: prefixEnd(usersPrefix) });
  return kvs.map((kv) => ({ ...parseUser(kv), revision: kv.modRevision }));
}

/** The key decides the name, so that every listed user can be revoked. */
export function parseUser({ key, value }: Pick<KeyValue, "key" | "value">): UserRecord {
  return { ...parseJson(userRecordSchema, value, key), name: key.slice(usersPrefix.length) };
}

/** A token has 256 random bits, so its hash needs no salt, stretching or constant-time comparison. */
export function hashToken(token: string): string {
  return hash("sha256", token);
}

export function hasExpired({ expiresAt }: User, nowMs: number): boolean {
  return expiresAt !== undefined && Date.parse(expiresAt) <= nowMs;
}

/** The group whose only member is this user's token. The user's role binding has this name and this subject. */
export function groupOf({ name, id }: Pick<User, "name" | "id">): string {
  return `trivet:user:${name}:${id}`;
}
