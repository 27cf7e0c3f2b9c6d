/** Seals the proof keys that pre-shared and chosen tokens store in plaintext. */
import * as v from "valibot";
import type { Authorities } from "#cluster/pki/authorities.ts";
import { listStored, readStored, updateStored } from "#cluster/state/stored-json.ts";
import type { Backend } from "#lib/backend/backend.ts";
import { tokenPrefix } from "./join-tokens.ts";
import { sealProofKey } from "./proof-keys.ts";
import { sharedTokensKey } from "./shared-token.ts";

const plaintextSchema = v.looseObject({ proofKey: v.pipe(v.string(), v.regex(/^[0-9a-f]{64}$/)) });
const byRoleSchema = v.record(v.string(), v.unknown());

export async function sealProofKeys(backend: Backend, authorities: Authorities): Promise<void> {
  const isPlaintext = (token: unknown) => v.is(plaintextSchema, token);
  const seal = (token: unknown): unknown =>
    isPlaintext(token) ? { ...token, proofKey: sealProofKey(authorities, token.proofKey) } : token;
  for (const [id, token] of await listStored(backend, tokenPrefix, v.unknown()))
    if (isPlaintext(token)) await updateStored(backend, tokenPrefix + id, v.unknown(), seal);
  if (Object.values((await readStored(backend, sharedTokensKey, byRoleSchema)) ?? {}).some(isPlaintext))
    await updateStored(backend, sharedTokensKey, byRoleSchema, (tokens = {}) =>
      Object.fromEntries(Object.entries(tokens).map(([role, token]) => [role, seal(token)])),
    );
}
