/**
 * Chooses the provider for each value, and encrypts and decrypts it. An EncryptionConfiguration takes precedence for
 * the resources that it names; otherwise Secrets use the cluster-managed key. Does not access the datastore or files.
 */
import type { MetricFamily } from "#lib/base/exposition.ts";
import type { Provider } from "./provider.ts";
import { bodyFor, gcmProvider, identity, isEncrypted, usesClusterKey, providerNameIn } from "./provider.ts";

/** The cluster-managed data keys in base64, by ID. */
export type DataKeys = Readonly<Record<string, string>>;

/** Returns the configured providers for a datastore key. The first provider is used for writes. */
export type ProviderRules = (key: string) => readonly Provider[] | undefined;

export const objectsPrefix = "/registry/";
const secretsPrefix = "/registry/secrets/";

export class MissingKeyError extends Error {
  override name = "MissingKeyError";
}

export class Transformer {
  rules: ProviderRules | undefined;
  readonly #clusterProviders = new Map<string, Provider>();
  #current = identity;
  readonly #counts = new Map<string, number>();

  constructor(keys: DataKeys = {}, rules?: ProviderRules) {
    this.useKeys(keys, undefined);
    this.rules = rules;
  }

  /** Adds keys and keeps the earlier ones. If `current` is undefined, Secrets are written in plaintext. */
  useKeys(keys: DataKeys, current: string | undefined): void {
    for (const [id, secret] of Object.entries(keys))
      this.#clusterProviders.set(
        `trivet:${id}`,
        gcmProvider(`k8s:enc:trivet:v1:${id}:`, Buffer.from(secret, "base64")),
      );
    this.#current = current === undefined ? identity : this.#clusterProviders.get(`trivet:${current}`)!;
  }

  /** Whether values of this key are encrypted, or would be if encryption were on. */
  covers(key: string): boolean {
    return key.startsWith(secretsPrefix) || this.rules?.(key) !== undefined;
  }

  /** Returns false if the stored value can be served unchanged. Called for every value. */
  mustDecrypt(key: string, value: Uint8Array): boolean {
    if (isEncrypted(value)) return key.startsWith(objectsPrefix);
    return this.rules?.(key)?.includes(identity) === false && value.length > 0;
  }

  encrypt(key: string, plain: Uint8Array): Uint8Array {
    const provider = this.writerOf(key);
    if (provider === identity) return plain;
    try {
      const stored = Buffer.concat([provider.prefix, provider.encrypt(plain, key)]);
      this.#count("to_storage", "OK");
      return stored;
    } catch (error) {
      this.#count("to_storage", "unknown-non-grpc");
      throw error;
    }
  }

  /**
   * Has the contract of `Provider.decrypt`. Throws MissingKeyError if this node does not have the value's
   * cluster-managed key.
   */
  decrypt(key: string, stored: Uint8Array): Uint8Array | Promise<Uint8Array> {
    if (!this.mustDecrypt(key, stored)) return stored;
    const succeed = (plain: Uint8Array): Uint8Array => (this.#count("from_storage", "OK"), plain);
    const fail = (error: unknown): never => {
      this.#count("from_storage", "unknown-non-grpc");
      throw error;
    };
    try {
      const plain = this.#decrypt(key, stored);
      return plain instanceof Promise ? plain.then(succeed, fail) : succeed(plain);
    } catch (error) {
      return fail(error);
    }
  }

  writerOf(key: string): Provider {
    return this.rules?.(key)?.[0] ?? (key.startsWith(secretsPrefix) ? this.#current : identity);
  }

  /** Returns true if the value is not stored with the current provider and key. */
  isOutdated(key: string, stored: Uint8Array): boolean {
    const provider = this.writerOf(key);
    const body = bodyFor(provider, stored);
    return body === undefined || provider.isOutdated?.(body) === true;
  }

  family(): MetricFamily {
    return {
      name: "apiserver_storage_transformation_operations_total",
      help: "Number of values encrypted or decrypted, by status.",
      type: "counter",
      samples: Array.from(this.#counts, ([labels, value]) => {
        const [type = "", status = ""] = labels.split(" ");
        return { labels: { status, transformation_type: type }, value };
      }),
    };
  }

  #decrypt(key: string, stored: Uint8Array): Uint8Array | Promise<Uint8Array> {
    const name = providerNameIn(stored);
    const clusterProvider = this.#clusterProviders.get(name);
    let failure: unknown;
    // Try every matching provider, because two keys can have the same name.
    for (const provider of clusterProvider === undefined ? (this.rules?.(key) ?? []) : [clusterProvider]) {
      const body = bodyFor(provider, stored);
      try {
        if (body !== undefined) return provider.decrypt(body, key);
      } catch (error) {
        failure ??= error;
      }
    }
    if (failure !== undefined) throw failure;
    if (usesClusterKey(stored)) throw new MissingKeyError(`this node does not have the key ${name}`);
    throw new Error(
      `no matching prefix found: this node's encryption-provider-config has no ${name} for this resource`,
    );
  }

  #count(type: "to_storage" | "from_storage", status: string): void {
    const labels = `${type} ${status}`;
    this.#counts.set(labels, (this.#counts.get(labels) ?? 0) + 1);
  }
}
