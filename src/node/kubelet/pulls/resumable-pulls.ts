/**
 * Pulls an image for as long as data arrives. A stalled attempt is cancelled, and the next one continues its layers.
 *
 * Not all progress is visible: containerd writes a layer in blocks of 1 MiB, and skips what it has if the registry
 * ignores Range requests. Each stall therefore doubles the image's timeout.
 */
import { resolvesWithin, sleep } from "#lib/async/wait.ts";
import type { Clock, Logger } from "#lib/base/ports.ts";
import type { ImageAuth, SandboxConfig } from "../cri/messages.ts";
import { errorMessage } from "#lib/base/errors.ts";
import type { RuntimeClient } from "../cri/runtime-client.ts";
import { goDuration } from "../plan/backoff.ts";
import { PullLease } from "./pull-lease.ts";
import { PullWatchdog } from "./pull-watchdog.ts";
import { PullStalledError } from "./transfers.ts";
import type { ImageSource, PullControl } from "./transfers.ts";

const stallTimeout = { initialMs: 90_000, maxMs: 24 * 60_000 };
const sampleIntervalMs = 2_000;
/** A cancelled call returns immediately, while containerd still writes what it has received. */
const settleMs = 1_000;
const maxRememberedImages = 1000;

export class ResumablePulls implements ImageSource {
  readonly #runtime: RuntimeClient;
  readonly #clock: Clock;
  readonly #logger: Logger;
  /** The timeouts of the images whose last attempt stalled. */
  readonly #timeoutsMs = new Map<string, number>();

  constructor(runtime: RuntimeClient, clock: Clock, logger: Logger) {
    this.#runtime = runtime;
    this.#clock = clock;
    this.#logger = logger;
  }

  /** Rejects with PullStalledError if an attempt stalls without having received anything new. */
  async pullImage(
    image: string,
    auth: ImageAuth | undefined,
    sandbox: SandboxConfig | undefined,
    control: PullControl,
  ): Promise<string> {
    let resumedBytes: number | undefined;
    for (;;) {
      const timeoutMs = this.#timeoutsMs.get(image) ?? stallTimeout.initialMs;
      const stall = new AbortController();
      const signal = AbortSignal.any([control.signal, stall.signal]);
      using lease = new PullLease(this.#runtime.socketPath, image);
      await lease.create();
      const pull = this.#runtime.pullImage(image, auth, sandbox, { signal, lease: lease.id });
      if (await this.#stalls(pull, lease, timeoutMs, control)) stall.abort();
      try {
        const id = await this.#outcome(pull, lease, signal);
        this.#timeoutsMs.delete(image);
        await lease.release().catch(this.#warn("failed to release the lease of an image pull"));
        return id;
      } catch (cause) {
        const keptBytes = await lease
          .retain(signal.aborted)
          .catch(this.#warn("failed to keep the data of an interrupted image pull"));
        if (control.signal.aborted) this.#timeoutsMs.delete(image);
        if (control.signal.aborted || !stall.signal.aborted) throw cause;
        if (this.#timeoutsMs.size >= maxRememberedImages) this.#timeoutsMs.clear();
        this.#timeoutsMs.set(image, Math.min(2 * timeoutMs, stallTimeout.maxMs));
        const problem = `no progress for ${goDuration(timeoutMs)}`;
        // If the earlier attempt's lease was discarded in the meantime, the same data is kept again.
        if (keptBytes === undefined || keptBytes === resumedBytes)
          throw new PullStalledError(`the download made ${problem}`, { cause });
        resumedBytes = keptBytes;
        control.onProgress(`${problem}, resuming the download`);
      }
    }
  }

  /** Reports progress until the pull ends (false) or stalls (true). */
  async #stalls(
    pull: Promise<string>,
    lease: PullLease,
    timeoutMs: number,
    control: PullControl,
  ): Promise<boolean> {
    const ended = Promise.allSettled([pull]);
    const watchdog = new PullWatchdog(timeoutMs);
    const startMs = this.#clock.monotonicMs();
    while (!(await resolvesWithin(ended, sampleIntervalMs, this.#clock))) {
      const progress = await lease
        .progress()
        .catch(this.#warn("failed to read the progress of an image pull"));
      const { isStalled, report } = watchdog.observe(this.#clock.monotonicMs() - startMs, progress);
      if (isStalled) return true;
      if (report !== undefined) control.onProgress(report);
    }
    return false;
  }

  /** A pull that completes despite its cancellation is a success: an image without a pull record is open to all pods. */
  async #outcome(pull: Promise<string>, lease: PullLease, signal: AbortSignal): Promise<string> {
    try {
      return await pull;
    } catch (error) {
      if (!signal.aborted) throw error;
      await sleep(settleMs, { clock: this.#clock });
      const id = await lease.pulledImage();
      if (id === undefined) throw error;
      return id;
    }
  }

  #warn(message: string): (error: unknown) => undefined {
    return (error) => {
      this.#logger.warn(message, { error: errorMessage(error) });
    };
  }
}
