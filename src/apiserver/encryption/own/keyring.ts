/**
 * Reads and writes the keyring in the datastore. It holds the cluster's data keys, sealed separately for each
 * control-plane node, and is stored next to the requests of nodes that need them. Rotation never removes a key, because
 * history and the undo journal may hold values encrypted with it.
 */
import { createHmac } from "node:crypto";
import * as v from "valibot";
import type { Backend, Operation } from "#lib/backend/backend.ts";
import { prefixEnd } from "#lib/backend/key-range.ts";
import { parseJson, tryParseJson } from "#lib/base/validate.ts";
import type { Authorities } from "#cluster/pki/authorities.ts";
import { keyUseAt } from "#cluster/pki/phases.ts";
import type { Trust } from "#cluster/pki/trust.ts";
import { encode } from "#cluster/state/stored-json.ts";

export const keyringPrefix = "/trivet/encryption/";
export const keyringKey = `${keyringPrefix}keyring`;
const requestPrefix = `${keyringPrefix}requests/`;

const recipientSchema = v.object({
  node: v.string(),
  publicKey: v.string(),
  /** An HMAC that proves that a control-plane node wrote this entry. A witness can also write to the datastore. */
  proof: v.string(),
});
export type Recipient = v.InferOutput<typeof recipientSchema>;

const keyringSchema = v.object({
  /** Oldest first. Empty while the nodes are still registering their public keys. */
  keys: v.array(v.object({ id: v.string(), createdMs: v.number() })),
  /** The ID of the key that encrypts Secrets. If absent, Secrets are written in plaintext. */
  current: v.optional(v.string()),
  holders: v.array(v.object({ ...recipientSchema.entries, box: v.string() })),
});
export type Keyring = v.InferOutput<typeof keyringSchema>;

export interface StoredKeyring {
  keyring: Keyring | undefined;
  /** 0 if there is no keyring. */
  revision: number;
  requests: Recipient[];
}

export async function readKeyring(backend: Backend, { serializable = false } = {}): Promise<StoredKeyring> {
  const { kvs } = await backend.range({ key: keyringPrefix, end: prefixEnd(keyringPrefix), serializable });
  const found = kvs.find(({ key }) => key === keyringKey);
  return {
    keyring: found && parseJson(keyringSchema, found.value, keyringKey),
    revision: found?.modRevision ?? 0,
    // A malformed request is ignored like one with an invalid proof, so that it cannot block the others.
    requests: kvs
      .filter(({ key }) => key.startsWith(requestPrefix))
      .flatMap(({ value }) => tryParseJson(recipientSchema, value) ?? []),
  };
}

/** Replaces the keyring and deletes the requests in `read`. Returns false if the keyring changed since it was read. */
export async function writeKeyring(
  backend: Backend,
  read: StoredKeyring,
  keyring: Keyring,
): Promise<boolean> {
  const requestDeletions = read.requests.map(({ node }): Operation => ({
    type: "delete",
    key: requestPrefix + node,
  }));
  const { succeeded } = await backend.transact({
    compare: [{ key: keyringKey, operator: "=", target: "mod", number: read.revision }],
    success: [{ type: "put", key: keyringKey, value: encode(keyring) }, ...requestDeletions],
    failure: [],
  });
  return succeeded;
}

export async function requestKeys(backend: Backend, recipient: Recipient): Promise<void> {
  const put: Operation = { type: "put", key: requestPrefix + recipient.node, value: encode(recipient) };
  await backend.transact({ compare: [], success: [put], failure: [] });
}

export function recipientOf({ signer, position }: Trust, node: string, publicKey: string): Recipient {
  return { node, publicKey, proof: proofOf(signer, keyUseAt(position).nodeKeys, node, publicKey) };
}

/** Rejects a proof by a retired generation, and a node key of an older generation than this node's own. */
export function hasValidProof({ accepted, position }: Trust, { node, publicKey, proof }: Recipient): boolean {
  return [keyUseAt(position).nodeKeys, position.generation].some((keyGeneration) =>
    accepted.some((signer) => proofOf(signer, keyGeneration, node, publicKey) === proof),
  );
}

function proofOf(signer: Authorities, keyGeneration: number, node: string, publicKey: string): string {
  const purpose = keyGeneration === 1 ? "encryption" : `encryption-${keyGeneration}`;
  return createHmac("sha256", signer.serviceAccountKey)
    .update(`${purpose} ${node} ${publicKey}`)
    .digest("base64url");
}
