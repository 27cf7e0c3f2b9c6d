/** A client for a KMS v2 plugin on a Unix socket. Every call has a deadline, and responses are validated before use. */
import { randomUUID } from "node:crypto";
import { unixChannel } from "#lib/grpc/channel.ts";
import type { GrpcChannel } from "#lib/grpc/channel.ts";
import { GrpcError } from "#lib/grpc/errors.ts";
import { ProtoFile } from "#lib/protobuf/proto-file.ts";
import { dnsSubdomainErrors } from "#kube/kinds/names.ts";

/** A data key that the plugin has encrypted. */
export interface WrappedKey {
  ciphertext: Buffer;
  keyId: string;
  annotations: Record<string, Buffer>;
}

export interface EncryptedObject extends WrappedKey {
  data: Buffer;
  sourceType: number;
}

const definitions = new ProtoFile(`${import.meta.dirname}/kms.proto`);
export const encryptedObject = definitions.message<EncryptedObject>("v2.EncryptedObject");

const maxFieldBytes = 1024;
const maxAnnotationsBytes = 32 * 1024;

export class KmsPlugin {
  readonly #channel: GrpcChannel;
  readonly #timeoutMs: number;

  /** `endpoint`: unix:///PATH, or unix:///@NAME for an abstract socket. */
  constructor(endpoint: string, timeoutMs: number) {
    const path = decodeURIComponent(new URL(endpoint).pathname);
    this.#channel = unixChannel(path.startsWith("/@") ? `\0${path.slice(2)}` : path);
    this.#timeoutMs = timeoutMs;
  }

  /** Returns the ID of the plugin's current key. Rejects if the plugin is unhealthy. */
  async keyId(): Promise<string> {
    const { version, healthz, keyId } = await this.#call<Record<"version" | "healthz" | "keyId", string>>(
      "Status",
      {},
    );
    if (healthz !== "ok") throw new Error(`got unexpected healthz status: ${healthz.slice(0, 200)}`);
    if (version !== "v2" && version !== "v2beta1")
      throw new Error(`expected KMSv2 API version v2, got ${version.slice(0, 200)}`);
    checkSize("keyID", Buffer.byteLength(keyId));
    return keyId;
  }

  async encrypt(plaintext: Buffer): Promise<WrappedKey> {
    const { ciphertext, keyId, annotations } = await this.#call<WrappedKey>("Encrypt", {
      plaintext,
      uid: randomUUID(),
    });
    return checkWrappedKey({ ciphertext, keyId, annotations });
  }

  async decrypt({ ciphertext, keyId, annotations }: WrappedKey): Promise<Buffer> {
    const request = { ciphertext, keyId, annotations, uid: randomUUID() };
    return Buffer.from((await this.#call<{ plaintext: Buffer }>("Decrypt", request)).plaintext);
  }

  close(): void {
    this.#channel.close();
  }

  async #call<Result>(name: string, request: object): Promise<Result> {
    const method = definitions.method("v2.KeyManagementService", name);
    try {
      return await this.#channel.call(method, request, { timeoutMs: this.#timeoutMs, waitForReady: true });
    } catch (error) {
      throw error instanceof GrpcError ? new GrpcError(error.code, error.details.slice(0, 500)) : error;
    }
  }
}

/** Throws if upstream would reject the wrapped key on a write or a read. */
export function checkWrappedKey<Key extends WrappedKey>(key: Key): Key {
  checkSize("encrypted DEK source", key.ciphertext.length);
  checkSize("keyID", Buffer.byteLength(key.keyId));
  const annotations = Object.entries(key.annotations);
  const bad = annotations.find(
    ([name]) => !name.includes(".") || dnsSubdomainErrors(name.replace(/\.$/, "")).length > 0,
  );
  if (bad !== undefined)
    throw new Error(`the annotation "${bad[0].slice(0, 200)}" is not a fully qualified domain name`);
  const sizeBytes = annotations.reduce((sum, [name, value]) => sum + name.length + value.length, 0);
  if (sizeBytes > maxAnnotationsBytes)
    throw new Error(
      `total size of annotations is ${sizeBytes}, which exceeds the max size of ${maxAnnotationsBytes}`,
    );
  return key;
}

function checkSize(field: string, sizeBytes: number): void {
  if (sizeBytes === 0) throw new Error(`${field} is empty`);
  if (sizeBytes > maxFieldBytes)
    throw new Error(`${field} is ${sizeBytes} bytes, which exceeds the max size of ${maxFieldBytes}`);
}
