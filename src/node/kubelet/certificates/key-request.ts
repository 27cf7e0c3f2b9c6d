/** Generates the key of a pod certificate, and the PKCS #10 request (RFC 2986) that proves its possession. */
import { generateKeyPair, sign } from "node:crypto";
import type { KeyObject } from "node:crypto";
import { promisify } from "node:util";
import { Semaphore } from "#lib/async/semaphore.ts";
import { encodeDer } from "#lib/tls/certificate.ts";

export interface KeyRequest {
  privateKey: KeyObject;
  /** DER in base64. It has no subject and no attributes, because the signer chooses the names. */
  stub: string;
}

interface KeyType {
  generate(signal: AbortSignal | undefined): Promise<{ publicKey: KeyObject; privateKey: KeyObject }>;
  digest: string | null;
  /** The DER-encoded AlgorithmIdentifier of the signature. */
  algorithm: string;
}

const generate = promisify(generateKeyPair);
/** An RSA key occupies one of libuv's few threads for seconds, and file operations need the others. */
const rsaLimit = new Semaphore(1);

const keyTypes: Readonly<Record<string, KeyType>> = {
  RSA3072: rsa(3072),
  RSA4096: rsa(4096),
  ECDSAP256: ecdsa("P-256", "sha256", "300a06082a8648ce3d040302"),
  ECDSAP384: ecdsa("P-384", "sha384", "300a06082a8648ce3d040303"),
  ECDSAP521: ecdsa("P-521", "sha512", "300a06082a8648ce3d040304"),
  ED25519: { generate: () => generate("ed25519", {}), digest: null, algorithm: "300506032b6570" },
};
const tags = { bitString: 3, sequence: 0x30 };

/** `signal` cancels an RSA key that is still queued, so that a removed pod does not delay the keys of other pods. */
export async function createKeyRequest(keyType: string, signal?: AbortSignal): Promise<KeyRequest> {
  const type = keyTypes[keyType];
  if (type === undefined) throw new Error(`unsupported key type ${JSON.stringify(keyType)}`);
  const { publicKey, privateKey } = await type.generate(signal);
  const [version, subject, attributes] = [hex("020100"), hex("3000"), hex("a000")];
  const signed = encodeDer(
    tags.sequence,
    version,
    subject,
    publicKey.export({ type: "spki", format: "der" }),
    attributes,
  );
  const signature = encodeDer(tags.bitString, hex("00"), sign(type.digest, signed, privateKey));
  return {
    privateKey,
    stub: encodeDer(tags.sequence, signed, hex(type.algorithm), signature).toString("base64"),
  };
}

function rsa(modulusLength: number): KeyType {
  return {
    generate: (signal) =>
      rsaLimit.use(() => {
        signal?.throwIfAborted();
        return generate("rsa", { modulusLength });
      }),
    digest: "sha256",
    algorithm: "300d06092a864886f70d01010b0500",
  };
}

function ecdsa(namedCurve: string, digest: string, algorithm: string): KeyType {
  return { generate: () => generate("ec", { namedCurve }), digest, algorithm };
}

function hex(text: string): Buffer {
  return Buffer.from(text, "hex");
}
