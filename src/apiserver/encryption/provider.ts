/** The interface of an encryption provider. A stored value's prefix identifies the provider that wrote it. */
import { createSecretKey } from "node:crypto";
import { decryptGcm, encryptGcm } from "#lib/crypto/aes-gcm.ts";

export interface Provider {
  /** Has upstream's format, such as "k8s:enc:aesgcm:v1:NAME:". Empty for plaintext values. */
  readonly prefix: Buffer;
  /** Returns the bytes to store after the prefix. `key` is the value's datastore key. */
  encrypt(plain: Uint8Array, key: string): Uint8Array;
  /** Must fail rather than return wrong plaintext. Returns a promise only if a key has to be fetched. */
  decrypt(body: Buffer, key: string): Uint8Array | Promise<Uint8Array>;
  /** Returns whether the value uses an older key. Needed by providers that rotate keys under one prefix. */
  isOutdated?(body: Buffer): boolean;
}

export const identity: Provider = {
  prefix: Buffer.alloc(0),
  encrypt: (plain) => plain,
  decrypt: (body) => body,
};

const marker = Buffer.from("k8s:enc:");

export function isEncrypted(value: Uint8Array): boolean {
  return value[0] === marker[0] && startsWith(value, marker);
}

/** Returns true if the value was encrypted with a cluster-managed key rather than an EncryptionConfiguration. */
export function usesClusterKey(value: Uint8Array): boolean {
  return providerNameIn(value).startsWith("trivet:");
}

/** Returns the bytes after the provider's prefix, or undefined if another provider wrote the value. */
export function bodyFor(provider: Provider, value: Uint8Array): Buffer | undefined {
  if (provider === identity ? isEncrypted(value) : !startsWith(value, provider.prefix)) return undefined;
  return Buffer.from(value.buffer, value.byteOffset, value.length).subarray(provider.prefix.length);
}

/** Returns a name such as "aesgcm:key1", or "identity" for plaintext. */
export function providerNameIn(value: Uint8Array): string {
  if (!isEncrypted(value)) return "identity";
  const [, , type, , name] = Buffer.from(value.subarray(0, 256)).toString("latin1").split(":");
  return `${type}:${name}`;
}

function startsWith(value: Uint8Array, prefix: Buffer): boolean {
  return prefix.every((byte, index) => value[index] === byte);
}

/** Authenticates the datastore key, so that a value cannot be decrypted after it is moved to another key. */
export function gcmProvider(prefix: string, bytes: Uint8Array): Provider {
  const secret = createSecretKey(bytes);
  return {
    prefix: Buffer.from(prefix),
    encrypt: (plain, key) => encryptGcm(secret, plain, key),
    decrypt: (body, key) => decryptGcm(secret, body, key),
  };
}
