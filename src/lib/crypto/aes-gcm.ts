/** AES-GCM with a random nonce, in upstream's layout: nonce, ciphertext, tag. */
import type { CipherGCMTypes, KeyObject } from "node:crypto";
import { createCipheriv, createDecipheriv } from "node:crypto";
import { systemRandom } from "#lib/async/system-clock.ts";

type Secret = Uint8Array | KeyObject;

const nonceBytes = 12;
const authTagLength = 16;

/** `context` is a byte string that is authenticated and not stored. */
export function encryptGcm(secret: Secret, plain: Uint8Array, context: string): Buffer {
  // Copy the nonce to Node's buffer pool. A small standalone array would have to be moved off V8's heap for the call.
  const nonce = Buffer.from(systemRandom.bytes(nonceBytes));
  const cipher = createCipheriv(algorithmFor(secret), secret, nonce, { authTagLength });
  cipher.setAAD(Buffer.from(context, "latin1"));
  return Buffer.concat([nonce, cipher.update(plain), cipher.final(), cipher.getAuthTag()]);
}

/** Throws Go's error message if the data was not encrypted with this secret and context. */
export function decryptGcm(secret: Secret, body: Uint8Array, context: string): Buffer {
  if (body.length < nonceBytes + authTagLength)
    throw new Error("the stored data was shorter than the required size");
  const nonce = body.subarray(0, nonceBytes);
  const cipher = createDecipheriv(algorithmFor(secret), secret, nonce, { authTagLength });
  cipher.setAAD(Buffer.from(context, "latin1"));
  cipher.setAuthTag(body.subarray(-authTagLength));
  const plain = cipher.update(body.subarray(nonceBytes, -authTagLength));
  try {
    cipher.final();
  } catch (cause) {
    throw new Error("cipher: message authentication failed", { cause });
  }
  return plain;
}

function algorithmFor(secret: Secret): CipherGCMTypes {
  const sizeBytes = secret instanceof Uint8Array ? secret.length : secret.symmetricKeySize!;
  return `aes-${sizeBytes * 8}-gcm` as CipherGCMTypes;
}
