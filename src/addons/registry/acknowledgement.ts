/**
 * Decides when the image registry's primary may acknowledge a push: after the standby has copied it, or after the
 * placement has recorded that the standby lacks it. Only a current standby takes over without `--force`.
 */
import { waitUntil } from "#lib/async/wait.ts";
import { hasCurrentCopy, isReplicating, withCurrentCopy, withStaleCopy } from "./placement.ts";
import type { Placement } from "./placement.ts";
import type { RegistryRecords } from "./records.ts";
import { idleTimeoutMs } from "./registry-client.ts";
import type { ImageStore } from "./store.ts";

/** The client's connection must not time out first. */
const copyTimeoutMs = idleTimeoutMs - 60_000;

/** The numbers count the store's changes. */
export class Acknowledgements {
  readonly #records: RegistryRecords;
  readonly #store: ImageStore;
  readonly #requirePrimary: () => void;
  #copy = { standby: "", changes: -1 };
  /** A standby with fewer changes is not current. This rises before a write of the placement, and `#safe` after it. */
  #required = 0;
  /** Starts below 0, because the store may have a push that was interrupted by a restart. */
  #safe = -1;

  constructor(records: RegistryRecords, store: ImageStore, requirePrimary: () => void) {
    this.#records = records;
    this.#store = store;
    this.#requirePrimary = requirePrimary;
  }

  /** Records that `standby` has copied this version of the store. */
  async recordCopy(standby: string, version: string): Promise<void> {
    const changes = this.#store.changesIn(version);
    if (changes === undefined || standby !== this.#records.placement().standby) return;
    this.#copy = { standby, changes };
    await this.#records.updatePlacement((current) => {
      this.#requirePrimary();
      return current.standby === standby && changes >= this.#required ? withCurrentCopy(current) : current;
    });
  }

  /** Resolves when the store's changes so far may be acknowledged. Rejects if another node has become the primary. */
  async waitUntilSafe(): Promise<void> {
    const records = this.#records;
    const { changes, version } = this.#store;
    if (changes <= this.#safe) return;
    const isCopied = (placement: Placement): boolean =>
      hasCurrentCopy(placement) && this.#copy.standby === placement.standby && this.#copy.changes >= changes;
    await waitUntil(
      () => isCopied(records.placement()) || !isReplicating(records.placement(), records.nodes()),
      {
        timeoutMs: copyTimeoutMs,
      },
    );
    this.#required = Math.max(this.#required, changes);
    // The write conflicts with a promotion that this node has not seen yet.
    if (!isCopied(records.placement()))
      await records.updatePlacement((current) => {
        this.#requirePrimary();
        return withStaleCopy(current, version);
      });
    this.#safe = Math.max(this.#safe, changes);
  }
}
