/**
 * Seals the proof keys of pre-shared and chosen tokens for the datastore. With a proof key, a witness could pose as the
 * cluster, and a joining node would send it the token's secret.
 */
import * as v from "valibot";
import type { Authorities } from "#cluster/pki/authorities.ts";
import { nodeKeyOf, openBox, sealBox } from "#lib/crypto/sealed-box.ts";
import type { NodeKey } from "#lib/crypto/sealed-box.ts";

export function sealProofKey(authorities: Authorities, proofKey: string): string {
  return sealBox(proofKey, sealingKeyOf(authorities).publicKey);
}

/** Returns undefined if a retired generation sealed the key. */
export function openProofKey(authorities: Authorities, stored: string): string | undefined {
  return openBox(v.string(), stored, sealingKeyOf(authorities));
}

function sealingKeyOf({ serviceAccountKey }: Authorities): NodeKey {
  return nodeKeyOf(`join tokens ${serviceAccountKey}`);
}
