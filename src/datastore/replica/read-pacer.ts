/**
 * Spreads large reads over several turns of the event loop. One read-index round can release thousands of reads, whose
 * results would otherwise all be in memory before the first is sent.
 */

import { sleep } from "#lib/async/wait.ts";
import type { RangeResult } from "#lib/backend/backend.ts";
import { sizeOfRange } from "#lib/backend/pages.ts";
import type { Clock } from "#lib/base/ports.ts";

const turnBytes = 4 << 20;

export class ReadPacer {
  readonly #clock: Clock;
  #bytes = 0;
  /** While this is set, a read must wait for it. */
  pause: Promise<void> | undefined;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  record(result: RangeResult): void {
    this.#bytes += sizeOfRange(result);
    if (this.#bytes < turnBytes) return;
    this.#bytes = 0;
    this.pause = sleep(0, { clock: this.#clock }).then(() => void (this.pause = undefined));
  }
}
