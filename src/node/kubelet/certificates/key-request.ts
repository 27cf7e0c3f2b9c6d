/** Generates the key of a pod certificate, and the PKCS #10 request (RFC 2986) that proves its possession. */
import { generateKeyPair } from "node:crypto";
import type { KeyObject } from "node:crypto";
import { promisify } from "node:util";
import { Semaphore } from "#lib/async/semaphore.ts";

export interface KeyRequest {
  privateKey: KeyObject;
  /** DER in base64. It has no subject and no attributes, because the signer chooses the names. */
  stub: string;
}

/** Returns a request without a subject for a private key. Both are PEM. */
export type RequestForKey = (key: string) => Promise<string>;

type KeyGenerator = (signal: AbortSignal | undefined) => Promise<{ privateKey: KeyObject }>;

const generate = promisify(generateKeyPair);
/** An RSA key occupies one of libuv's few threads for seconds, and file operations need the others. */
const rsaLimit = new Semaphore(1);

const generators: Readonly<Record<string, KeyGenerator>> = {
  RSA3072: rsa(3072),
  RSA4096: rsa(4096),
  ECDSAP256: () => generate("ec", { namedCurve: "P-256" }),
  ECDSAP384: () => generate("ec", { namedCurve: "P-384" }),
  ECDSAP521: () => generate("ec", { namedCurve: "P-521" }),
  ED25519: () => generate("ed25519", {}),
};

/** `signal` cancels an RSA key that is still queued, so that a removed pod does not delay the keys of other pods. */
export async function createKeyRequest(
  keyType: string,
  requestForKey: RequestForKey,
  signal?: AbortSignal,
): Promise<KeyRequest> {
  const generator = generators[keyType];
  if (generator === undefined) throw new Error(`unsupported key type ${JSON.stringify(keyType)}`);
  const { privateKey } = await generator(signal);
  const pem = await requestForKey(privateKey.export({ type: "pkcs8", format: "pem" }));
  return { privateKey, stub: pem.replaceAll(/-----.*?-----|\s/g, "") };
}

function rsa(modulusLength: number): KeyGenerator {
  return (signal) =>
    rsaLimit.use(() => {
      signal?.throwIfAborted();
      return generate("rsa", { modulusLength });
    });
}
