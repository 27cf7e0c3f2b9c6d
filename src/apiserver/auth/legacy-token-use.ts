/**
 * Implements upstream's tracking of long-lived, Secret-based tokens. A label on each Secret records the day on which
 * its token was last used, so that unused tokens can be found and marked invalid. The ConfigMap
 * kube-apiserver-legacy-service-account-token-tracking records when tracking began.
 */
import type { HttpHandler } from "#lib/base/http.ts";
import type { Clock, Logger } from "#lib/base/ports.ts";
import { objectKey } from "#apiserver/registry/registry.ts";
import type { ResourceRegistry } from "#apiserver/registry/registry.ts";
import { storedOf } from "#apiserver/registry/stored.ts";
import { loopback } from "./loopback.ts";

const lastUsedLabel = "kubernetes.io/legacy-token-last-used";
const invalidSinceLabel = "kubernetes.io/legacy-token-invalid-since";

export class LegacyTokenTracker {
  readonly #options: { registry: ResourceRegistry; handler: HttpHandler; clock: Clock; logger: Logger };
  /** Secrets whose label is being written. */
  readonly #pending = new Set<string>();

  constructor(options: { registry: ResourceRegistry; handler: HttpHandler; clock: Clock; logger: Logger }) {
    this.#options = options;
  }

  /** Returns whether this Secret's token may be used, and if so records today as its last use. */
  use(namespace: string, name: string): boolean {
    const { registry, clock, logger } = this.#options;
    const stored = storedOf(registry.builtIn("", "secrets"));
    const key = objectKey(stored, namespace, name);
    const secret = stored.cache.find(key);
    if (secret?.field("type") !== "kubernetes.io/service-account-token") return true;
    const labels = secret.labels ?? {};
    if ((labels[invalidSinceLabel] ?? "") !== "") return false;
    const today = dayOf(clock.nowMs());
    if (labels[lastUsedLabel] !== today && !this.#pending.has(key)) {
      this.#pending.add(key);
      this.#write(`/api/v1/namespaces/${namespace}/secrets/${name}`, today)
        .catch((error: unknown) =>
          logger.warn("failed to record legacy token use", { namespace, name, error: String(error) }),
        )
        .finally(() => this.#pending.delete(key));
    }
    return true;
  }

  async #write(path: string, today: string): Promise<void> {
    const patch = { metadata: { labels: { [lastUsedLabel]: today } } };
    const { status } = await loopback(this.#options.handler, "PATCH", path, patch);
    // A 404 means that the Secret was deleted in the meantime.
    if (status >= 300 && status !== 404) throw new Error(`${path}: ${status}`);
  }
}

/** Formats the UTC date, for example "2026-12-18". */
export function dayOf(nowMs: number): string {
  return new Date(nowMs).toISOString().slice(0, 10);
}
