/**
 * Issued certificates that are not yet stored in their Secrets. Ordering one again would count against the ACME server's rate
 * limits. They are held in memory, and copied to a Secret in kube-system for the next leader or the next start.
 */
import { hash } from "node:crypto";
import { builtIn, fieldManager } from "../control/resources.ts";
import type { IngressDeps, ObjectCache } from "../control/object-cache.ts";
import { ingressMetadata } from "../names.ts";
import type { IssuedCertificate } from "./order.ts";

const metadata = { namespace: ingressMetadata.namespace, name: `${ingressMetadata.name}-acme-pending` };

export class PendingCertificates {
  readonly #deps: IngressDeps;
  readonly #cache: ObjectCache;
  /** Maps a data key of the Secret to the PEM chain followed by the private key. */
  readonly #inMemory = new Map<string, string>();

  constructor(deps: IngressDeps, cache: ObjectCache) {
    this.#deps = deps;
    this.#cache = cache;
  }

  get(id: string): IssuedCertificate | undefined {
    const pem = this.#inMemory.get(fieldOf(id)) ?? this.#stored()?.[fieldOf(id)] ?? "";
    const keyOffset = pem.lastIndexOf("-----BEGIN ");
    return keyOffset > 0 ? { chain: pem.slice(0, keyOffset), key: pem.slice(keyOffset) } : undefined;
  }

  async save(id: string, { chain, key }: IssuedCertificate): Promise<void> {
    const [field, pem] = [fieldOf(id), chain + key];
    this.#inMemory.set(field, pem);
    if (this.#stored()?.[field] !== pem) await this.#write({ [field]: btoa(pem) });
  }

  async retainOnly(ids: string[]): Promise<void> {
    const retained = new Set(ids.map(fieldOf));
    for (const field of this.#inMemory.keys()) if (!retained.has(field)) this.#inMemory.delete(field);
    const stale = Object.keys(this.#stored() ?? {}).filter((field) => !retained.has(field));
    if (stale.length > 0) await this.#write(Object.fromEntries(stale.map((field) => [field, null])));
  }

  #stored(): Record<string, string> | undefined {
    return this.#cache.get("Secret", `${metadata.namespace}/${metadata.name}`)?.data;
  }

  /**
   * Unlike other writes, this one is accepted after the leadership term has ended, so that a deposed leader can hand
   * its certificate over. The next call retries a failure.
   */
  async #write(data: Record<string, string | null>): Promise<void> {
    const { client, logger } = this.#deps;
    try {
      const stored = await (this.#stored() === undefined
        ? client.create(builtIn.Secret, { metadata, data }, { fieldManager })
        : client.patch(
            builtIn.Secret,
            metadata.namespace,
            metadata.name,
            "merge",
            { data },
            { fieldManager },
          ));
      this.#cache.view.apply(builtIn.Secret, stored);
    } catch (error) {
      logger.warn("failed to update the Secret of pending ACME certificates", { error: String(error) });
    }
  }
}

function fieldOf(id: string): string {
  return `acme-${hash("sha256", id)}`;
}
