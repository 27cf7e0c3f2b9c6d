/**
 * Announces through an external etcd that this node can hold the API server's virtual IP. The announcement is a
 * metadata key with its own lease, which is shorter than the election lease.
 */
import { hasReason } from "#lib/base/errors.ts";
import type { ElectionStore } from "./client-election.ts";

export class VipCandidacy {
  readonly #store: ElectionStore;
  readonly #name: string;
  #lease: string | undefined;
  #inProgress = false;
  #pendingDurationMs: number | undefined;

  constructor(store: ElectionStore, name: string) {
    this.#store = store;
    this.#name = name;
  }

  /**
   * Announces the candidacy for `durationMs`, rounded up to whole seconds. 0 withdraws it. If several calls arrive
   * while one is in progress, only the last of them runs afterwards.
   */
  async announce(durationMs: number): Promise<void> {
    this.#pendingDurationMs = durationMs;
    if (this.#inProgress) return;
    this.#inProgress = true;
    try {
      for (let next; (next = this.#pendingDurationMs) !== undefined;) {
        this.#pendingDurationMs = undefined;
        await this.#announce(next);
      }
    } finally {
      this.#inProgress = false;
    }
  }

  async #announce(durationMs: number): Promise<void> {
    const { leases } = this.#store;
    if (this.#lease !== undefined) {
      try {
        if (durationMs > 0) {
          await leases.renew(this.#lease);
          return;
        }
        await leases.revoke(this.#lease);
      } catch (error) {
        if (!hasReason(error, "NotFound")) throw error;
      }
      this.#lease = undefined;
    }
    if (durationMs === 0) return;
    const { id } = await leases.grant("0", Math.ceil(durationMs / 1000));
    await this.#store.putMeta(this.#name, "", id);
    this.#lease = id;
  }
}
