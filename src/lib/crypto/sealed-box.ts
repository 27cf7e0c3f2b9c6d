/**
 * Sealed boxes: JSON that is encrypted to a node's X25519 public key. A secret can thus reach an offline node through the
 * Raft log, and no other reader of the log can open it. The key pair is derived from a line of random text.
 */
import type { KeyObject } from "node:crypto";
import { createPrivateKey, createPublicKey, diffieHellman, hkdfSync, randomBytes } from "node:crypto";
import { tryParseJson } from "#lib/base/validate.ts";
import { decryptGcm, encryptGcm } from "./aes-gcm.ts";
import type { Schema } from "#lib/base/validate.ts";

export interface NodeKey {
  privateKey: KeyObject;
  /** Base64url. */
  publicKey: string;
}

/** The PKCS #8 header that precedes the 32 bytes of an X25519 key (RFC 8410). */
const pkcs8Head = Buffer.from("302e020100300506032b656e04220420", "hex");

export function randomSecret(): string {
  return randomBytes(32).toString("base64");
}

export function nodeKeyOf(secret: string): NodeKey {
  const key = Buffer.concat([pkcs8Head, derive(secret, "trivet node key")]);
  const privateKey = createPrivateKey({ key, format: "der", type: "pkcs8" });
  return { privateKey, publicKey: privateKey.export({ format: "jwk" }).x! };
}

/** Returns "EPHEMERAL.CIPHERTEXT", which only the matching private key can decrypt. */
export function sealBox(value: unknown, publicKey: string): string {
  const ephemeral = nodeKeyOf(randomSecret());
  const context = `${ephemeral.publicKey} ${publicKey}`;
  const secret = sharedSecret(ephemeral, publicKey, context);
  const body = encryptGcm(secret, Buffer.from(JSON.stringify(value)), context);
  return `${ephemeral.publicKey}.${body.toString("base64url")}`;
}

/** Returns undefined if the box is corrupt or was sealed for another key. */
export function openBox<T>(schema: Schema<T>, boxed: string, key: NodeKey): T | undefined {
  const [ephemeral = "", body = ""] = boxed.trim().split(".");
  const context = `${ephemeral} ${key.publicKey}`;
  try {
    const plain = decryptGcm(sharedSecret(key, ephemeral, context), Buffer.from(body, "base64url"), context);
    return tryParseJson(schema, plain);
  } catch {
    return undefined;
  }
}

function sharedSecret({ privateKey }: NodeKey, x: string, context: string): Buffer {
  const publicKey = createPublicKey({ key: { kty: "OKP", crv: "X25519", x }, format: "jwk" });
  return derive(diffieHellman({ privateKey, publicKey }), context);
}

function derive(material: string | Buffer, purpose: string): Buffer {
  return Buffer.from(hkdfSync("sha256", material, "", purpose, 32));
}
