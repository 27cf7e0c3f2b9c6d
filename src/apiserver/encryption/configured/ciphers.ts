/**
 * The aesgcm, aescbc and secretbox providers, whose keys are in the configuration file. The stored formats match
 * upstream's.
 */
import { createCipheriv, createDecipheriv, randomBytes } from "node:crypto";
import { createRequire } from "node:module";
import { gcmProvider } from "../provider.ts";
import type { Provider } from "../provider.ts";
import type { CipherName } from "./encryption-config.ts";

const require = createRequire(import.meta.url);
const blockBytes = 16;
const boxNonceBytes = 24;

const providerFactories = { aesgcm: gcmProvider, aescbc: cbcProvider, secretbox: secretboxProvider };

export function cipherProvider(type: CipherName, name: string, secret: Buffer): Provider {
  return providerFactories[type](`k8s:enc:${type}:v1:${name}:`, secret);
}

/** Stores the IV followed by the ciphertext blocks. */
function cbcProvider(prefix: string, secret: Buffer): Provider {
  const algorithm = `aes-${secret.length * 8}-cbc`;
  return {
    prefix: Buffer.from(prefix),
    encrypt(plain) {
      const iv = randomBytes(blockBytes);
      const cipher = createCipheriv(algorithm, secret, iv);
      return Buffer.concat([iv, cipher.update(plain), cipher.final()]);
    },
    decrypt(body) {
      try {
        const cipher = createDecipheriv(algorithm, secret, body.subarray(0, blockBytes));
        const plain = Buffer.concat([cipher.update(body.subarray(blockBytes)), cipher.final()]);
        // CBC is not authenticated, and one wrong key in 256 yields valid padding, so also check for valid JSON.
        JSON.parse(plain.toString());
        return plain;
      } catch {
        // Omit the cause, because a JSON error quotes the decrypted data.
        throw new Error("invalid padding on input");
      }
    },
  };
}

interface Salsa {
  xsalsa20poly1305: (
    secret: Uint8Array,
    nonce: Uint8Array,
  ) => Record<"encrypt" | "decrypt", (bytes: Uint8Array) => Uint8Array>;
}

/** Stores the nonce followed by a NaCl secretbox. Node.js has no XSalsa20, so a library is loaded on first use. */
function secretboxProvider(prefix: string, secret: Buffer): Provider {
  const { xsalsa20poly1305 } = require("@noble/ciphers/salsa.js") as Salsa;
  return {
    prefix: Buffer.from(prefix),
    encrypt(plain) {
      const nonce = randomBytes(boxNonceBytes);
      return Buffer.concat([nonce, xsalsa20poly1305(secret, nonce).encrypt(plain)]);
    },
    decrypt(body) {
      try {
        return xsalsa20poly1305(secret, body.subarray(0, boxNonceBytes)).decrypt(
          body.subarray(boxNonceBytes),
        );
      } catch (cause) {
        throw new Error("secretbox: message authentication failed", { cause });
      }
    },
  };
}
