/**
 * Envelope encryption that is compatible with upstream's KMS v2. The plugin encrypts a seed, and each value's key is
 * derived from that seed. Writes never wait for the plugin. A read waits only the first time that it encounters a seed.
 */
import { createHmac, hash, randomBytes } from "node:crypto";
import type { Clock, Logger, Timer } from "#lib/base/ports.ts";
import { errorMessage } from "#lib/base/errors.ts";
import { decryptGcm, encryptGcm } from "#lib/crypto/aes-gcm.ts";
import type { Provider } from "../provider.ts";
import type { EncryptedObject, WrappedKey } from "./kms-plugin.ts";
import { checkWrappedKey, encryptedObject, KmsPlugin } from "./kms-plugin.ts";

export interface KmsSettings {
  name: string;
  endpoint: string;
  timeoutMs: number;
}

/** The plugin's result for a wrapped key. Every probe repeats the call until the result has decrypted a value. */
interface Unwrapped {
  wrapped: WrappedKey;
  secret: Buffer | Error | Promise<void>;
  isVerified: boolean;
}

const sourceTypes = { key: 0, seed: 1 };
const seedBytes = 32;
/**
 * Upstream's values: the probe intervals for a healthy and an unhealthy plugin, and how long writes continue after the
 * last successful probe.
 */
const healthyProbeIntervalMs = 60_000;
const unhealthyProbeIntervalMs = 10_000;
const writeSeedTtlMs = 180_000;

export class KmsProvider implements Provider {
  readonly prefix: Buffer;
  /** The error from the last probe, if it failed. */
  problem: Error | undefined;
  readonly #name: string;
  readonly #plugin: KmsPlugin;
  readonly #clock: Clock;
  readonly #logger: Logger | undefined;
  readonly #unwrapped = new Map<string, Unwrapped>();
  #writeSeed: { seed: Buffer; wrapped: WrappedKey; expiresMs: number } | undefined;
  #timer: Timer | undefined;
  #probedMs = -Infinity;
  #probe: Promise<void> | undefined;
  #isClosed = false;

  constructor({ name, endpoint, timeoutMs }: KmsSettings, clock: Clock, logger?: Logger) {
    this.prefix = Buffer.from(`k8s:enc:kms:v2:${name}:`);
    this.#name = name;
    this.#plugin = new KmsPlugin(endpoint, timeoutMs);
    this.#clock = clock;
    this.#logger = logger;
  }

  /** Probes the plugin now and periodically afterwards. Never rejects; a failure is stored in `problem`. */
  probe(): Promise<void> {
    return (this.#probe ??= this.#runProbe().finally(() => (this.#probe = undefined)));
  }

  encrypt(plain: Uint8Array, key: string): Uint8Array {
    const writeSeed = this.#writeSeed;
    const suffix = this.problem === undefined ? "" : `: ${this.problem.message}`;
    if (writeSeed === undefined) throw new Error(`got unexpected nil transformer${suffix}`);
    if (this.#clock.monotonicMs() > writeSeed.expiresMs) {
      const id = `sha256:${hash("sha256", writeSeed.wrapped.keyId)}`;
      throw new Error(`encryptedDEKSource with keyID hash "${id}" expired${suffix}`);
    }
    const info = randomBytes(seedBytes);
    const data = Buffer.concat([info, encryptGcm(expand(writeSeed.seed, info), plain, key)]);
    return encryptedObject.encode({ ...writeSeed.wrapped, data, sourceType: sourceTypes.seed });
  }

  decrypt(body: Buffer, key: string): Uint8Array | Promise<Uint8Array> {
    const object = decodeObject(body);
    const unwrapped = this.#unwrapped.get(idOf(object)) ?? this.#unwrap(object);
    const { secret } = unwrapped;
    if (secret instanceof Promise) return secret.then(() => this.decrypt(body, key));
    if (secret instanceof Error) throw secret;
    const { data, sourceType } = object;
    const plain =
      sourceType === sourceTypes.seed
        ? decryptGcm(expand(secret, data.subarray(0, seedBytes)), data.subarray(seedBytes), key)
        : decryptGcm(secret, data, key);
    unwrapped.isVerified = true;
    return plain;
  }

  isOutdated(body: Buffer): boolean {
    const { keyId, sourceType } = decodeObject(body);
    return keyId !== this.#writeSeed?.wrapped.keyId || sourceType !== sourceTypes.seed;
  }

  close(): void {
    this.#isClosed = true;
    this.#timer?.cancel();
    this.#plugin.close();
  }

  async #runProbe(): Promise<void> {
    this.#probedMs = this.#clock.monotonicMs();
    try {
      const keyId = await this.#plugin.keyId();
      const writeSeed =
        keyId === this.#writeSeed?.wrapped.keyId ? this.#writeSeed : await this.#newSeed(keyId);
      this.#writeSeed = { ...writeSeed, expiresMs: this.#clock.monotonicMs() + writeSeedTtlMs };
      this.problem = undefined;
    } catch (cause) {
      const message = `kmsv2 Provider ${this.#name} is not healthy, error: ${errorMessage(cause)}`;
      if (message !== this.problem?.message && !this.#isClosed) this.#logger?.error(message);
      this.problem = new Error(message, { cause });
    }
    await Promise.all(this.#unverified().map((each) => this.#fetch(each)));
    this.#scheduleProbe();
  }

  #scheduleProbe(): void {
    this.#timer?.cancel();
    if (this.#isClosed) return;
    this.#timer = this.#clock.setTimer(unhealthyProbeIntervalMs, () => {
      const isHealthy = this.problem === undefined && this.#unverified().length === 0;
      if (isHealthy && this.#clock.monotonicMs() - this.#probedMs < healthyProbeIntervalMs)
        this.#scheduleProbe();
      else void this.probe();
    });
  }

  /** Creates a seed and checks that the plugin can decrypt it. Otherwise data written with it could never be read. */
  async #newSeed(keyId: string): Promise<{ seed: Buffer; wrapped: WrappedKey }> {
    const seed = randomBytes(seedBytes);
    const wrapped = await this.#plugin.encrypt(seed).catch((cause: Error) => {
      throw new Error(`failed to encrypt DEK, error: ${cause.message}`, { cause });
    });
    if (wrapped.keyId !== keyId)
      throw new Error("the plugin encrypted with a different key than its status reports");
    if (!seed.equals(await this.#plugin.decrypt(wrapped)))
      throw new Error("the plugin did not correctly decrypt its own ciphertext");
    this.#unwrapped.set(idOf(wrapped), { wrapped, secret: seed, isVerified: true });
    return { seed, wrapped };
  }

  #unverified(): Unwrapped[] {
    return [...this.#unwrapped.values()].filter(({ isVerified }) => !isVerified);
  }

  #unwrap({ ciphertext, keyId, annotations }: WrappedKey): Unwrapped {
    const wrapped = { ciphertext: Buffer.from(ciphertext), keyId, annotations };
    const unwrapped: Unwrapped = { wrapped, secret: Promise.resolve(), isVerified: false };
    unwrapped.secret = this.#fetch(unwrapped);
    this.#unwrapped.set(idOf(wrapped), unwrapped);
    return unwrapped;
  }

  async #fetch(unwrapped: Unwrapped): Promise<void> {
    const secret = await this.#plugin
      .decrypt(unwrapped.wrapped)
      .catch((cause: Error) => new Error(`failed to decrypt DEK, error: ${cause.message}`, { cause }));
    if (!unwrapped.isVerified) unwrapped.secret = secret;
  }
}

function decodeObject(body: Buffer): EncryptedObject {
  const object = encryptedObject.decode(body);
  if (!Object.values(sourceTypes).includes(object.sourceType))
    throw new Error(`unknown encryptedDEKSourceType: ${object.sourceType}`);
  return checkWrappedKey(object);
}

function idOf({ ciphertext, keyId, annotations }: WrappedKey): string {
  const encodedAnnotations = Object.entries(annotations).map(
    ([name, value]) => `${name}=${value.toString("base64")}`,
  );
  return JSON.stringify([ciphertext.toString("base64"), keyId, encodedAnnotations.sort()]);
}

/** HKDF-Expand for one block (RFC 5869, 2.3). Node.js offers it only together with the extract step. */
function expand(seed: Buffer, info: Buffer): Buffer {
  return createHmac("sha256", seed).update(info).update(Buffer.of(1)).digest();
}
