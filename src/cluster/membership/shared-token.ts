/**
 * Derives and stores pre-shared join tokens. They are chosen before the cluster exists, so unlike single-use tokens
 * they cannot contain the CA fingerprint.
 *
 * Three independent keys are derived from a token. The joining node sends the `id`. The cluster authenticates its CA
 * with the `proofKey`. Only then does the node send the `secret`. The cluster stores only a hash of the secret, so the
 * stored data cannot be used to join.
 */
import { createHmac, scryptSync } from "node:crypto";
import * as v from "valibot";
import type { Backend } from "#lib/backend/backend.ts";
import { StatusError } from "#lib/base/errors.ts";
import { tryParseJson } from "#lib/base/validate.ts";
import { encode, updateStored, readStored } from "#cluster/state/stored-json.ts";
import { hashSecret } from "#cluster/state/token.ts";

export interface SharedToken {
  id: string;
  secret: string;
  proofKey: string;
}

/** The least privileged role comes first, so a token that is stored for both roles admits only workers. */
export const sharedTokenRoles = ["worker", "control-plane"] as const;
export type SharedTokenRole = (typeof sharedTokenRoles)[number];

const storedTokenSchema = v.object({ id: v.string(), secretHash: v.string(), proofKey: v.string() });
const storedTokensSchema = v.record(v.string(), storedTokenSchema);
type StoredToken = v.InferOutput<typeof storedTokenSchema>;
type StoredTokens = Partial<Record<SharedTokenRole, StoredToken>>;

export const sharedTokenChangeSchema = v.object({
  /** Each entry replaces the role's current token. */
  set: v.exactOptional(v.object(v.entriesFromList(sharedTokenRoles, v.exactOptional(storedTokenSchema)))),
  /** The IDs of the tokens to revoke. */
  revoke: v.exactOptional(v.array(v.string())),
});
export type SharedTokenChange = v.InferOutput<typeof sharedTokenChangeSchema>;

export const proofRequestSchema = v.object({
  tokenId: v.string(),
  nonce: v.string(),
  /** Set if the token is from `add-node --token`. */
  isChosen: v.exactOptional(v.boolean()),
});
export type ProofRequest = v.InferOutput<typeof proofRequestSchema>;

export const proofResponseSchema = v.object({
  authorityCertificate: v.string(),
  proof: v.string(),
});
export type ProofResponse = v.InferOutput<typeof proofResponseSchema>;

export const sharedTokensKey = "/trivet/shared-tokens";
/** The IDs of the tokens that key rotations have revoked. The nodes' token files still contain these tokens. */
const retiredKey = "/trivet/retired-shared-tokens";
const retiredSchema = v.array(v.string());

/** Deliberately slow, because anyone who sees the ID can test guesses against it. */
export function deriveSharedToken(text: string): SharedToken {
  const keys = scryptSync(text, "trivet pre-shared join token", 96);
  return {
    id: keys.toString("hex", 0, 8),
    secret: keys.toString("hex", 32, 64),
    proofKey: keys.toString("hex", 64),
  };
}

export function toStoredToken({ id, secret, proofKey }: SharedToken): StoredToken {
  return { id, secretHash: hashSecret(secret), proofKey };
}

export function computeProof(proofKey: string, nonce: string, authorityCertificate: string): string {
  return createHmac("sha256", proofKey)
    .update(JSON.stringify([nonce, authorityCertificate]))
    .digest("hex");
}

/** Throws ServiceUnavailable if the cluster has never had a token, because the first node may be about to store it. */
export async function findSharedToken(
  backend: Backend,
  id: string,
): Promise<StoredToken & { role: SharedTokenRole }> {
  const tokens = await readStored(backend, sharedTokensKey, storedTokensSchema);
  if (tokens === undefined)
    throw new StatusError("ServiceUnavailable", "the cluster has no pre-shared token yet (token-file)");
  const found = withRoles(tokens).find((each) => each.id === id);
  if (found === undefined) throw unknownSharedTokenError();
  return found;
}

export function unknownSharedTokenError(): StatusError {
  return new StatusError(
    "Unauthorized",
    "the cluster does not know this pre-shared token, or has revoked it: compare the token files",
  );
}

export async function listSharedTokens(backend: Backend): Promise<{ role: SharedTokenRole; id: string }[]> {
  return withRoles((await readStored(backend, sharedTokensKey, storedTokensSchema)) ?? {}).map(
    ({ role, id }) => ({
      role,
      id,
    }),
  );
}

export async function changeSharedTokens(
  backend: Backend,
  { set, revoke = [] }: SharedTokenChange,
  sealProofKey: (proofKey: string) => string,
): Promise<void> {
  const isWellFormed = ({ id, secretHash, proofKey }: StoredToken): boolean =>
    /^[0-9a-f]{16}( [0-9a-f]{64}){2}$/.test(`${id} ${secretHash} ${proofKey}`);
  if (!withRoles(set ?? {}).every(isWellFormed))
    throw new StatusError("BadRequest", "a token's id, secretHash or proofKey is malformed");
  const retired = await readStored(backend, retiredKey, retiredSchema);
  const revived = withRoles(set ?? {}).find(({ id }) => retired?.includes(id));
  if (revived !== undefined)
    throw new StatusError(
      "Forbidden",
      `a key rotation has revoked the ${revived.role} token ${revived.id}: write a new one to its file with "trivet token generate"`,
    );
  await updateStored(backend, sharedTokensKey, storedTokensSchema, (current) => ({
    ...Object.fromEntries(Object.entries(current ?? {}).filter(([, { id }]) => !revoke.includes(id))),
    ...Object.fromEntries(
      withRoles(set ?? {}).map(({ role, ...token }) => [
        role,
        { ...token, proofKey: sealProofKey(token.proofKey) },
      ]),
    ),
  }));
}

/** Revokes all tokens for good. A malformed record is replaced, so that it cannot block a key rotation. */
export async function retireSharedTokens(backend: Backend): Promise<void> {
  const [stored] = (await backend.range({ key: sharedTokensKey })).kvs;
  if (stored === undefined) return;
  const [retired] = (await backend.range({ key: retiredKey })).kvs;
  const ids = [
    ...((retired && tryParseJson(retiredSchema, retired.value)) ?? []),
    ...withRoles(tryParseJson(storedTokensSchema, stored.value) ?? {}).map(({ id }) => id),
  ];
  await backend.transact({
    compare: [],
    success: [
      { type: "put", key: retiredKey, value: encode(ids) },
      { type: "put", key: sharedTokensKey, value: encode({}) },
    ],
    failure: [],
  });
}

function withRoles(tokens: StoredTokens): (StoredToken & { role: SharedTokenRole })[] {
  return sharedTokenRoles.flatMap((role) => (tokens[role] ? [{ ...tokens[role], role }] : []));
}
