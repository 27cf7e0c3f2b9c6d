/** Pulls images from registries. Concurrent requests for the same image with the same credentials share one pull. */
import type { Clock } from "#lib/base/ports.ts";
import type { ImageAuth, SandboxConfig } from "../cri/messages.ts";
import { errorMessage } from "#lib/base/errors.ts";
import { registryOf } from "../plan/image-policy.ts";
import { unlessAborted } from "#lib/async/unless-aborted.ts";
import { nodeProof } from "./logins.ts";
import type { Login } from "./logins.ts";
import { PullLimits } from "./pull-limits.ts";
import type { PullSettings } from "./pull-limits.ts";
import type { PullRecords } from "./pull-records.ts";

export interface PullControl {
  signal: AbortSignal;
  /** Receives text for an event, such as "12.0 MiB of 80.0 MiB (15%)". */
  onProgress(text: string): void;
}

export interface ImageSource {
  /** Returns the ID of the pulled image. */
  pullImage(
    image: string,
    auth: ImageAuth | undefined,
    sandbox: SandboxConfig | undefined,
    control: PullControl,
  ): Promise<string>;
}

/** The registry stopped sending, or never responded. */
export class PullStalledError extends Error {
  override name = "PullStalledError";
}

export interface TransferOptions {
  runtime: ImageSource;
  clock: Pick<Clock, "monotonicMs">;
  settings(): PullSettings;
  records?: PullRecords | undefined;
}

export interface Transfer {
  image: string;
  /** The credentials, in the order in which they are tried. */
  logins: readonly Login[];
  sandbox: SandboxConfig | undefined;
}

interface SharedPull {
  durationMs: Promise<number>;
  waiters: Set<PullControl>;
  abort: AbortController;
}

export class Transfers {
  readonly #options: TransferOptions;
  readonly #limits: PullLimits;
  readonly #running = new Map<string, SharedPull>();

  constructor(options: TransferOptions) {
    this.#options = options;
    this.#limits = new PullLimits(() => options.settings(), options.clock);
  }

  /** Resolves to the pull's duration, excluding time in the queue. The pull is cancelled when all callers have aborted. */
  async pull(transfer: Transfer, waiter: PullControl): Promise<number> {
    const key = JSON.stringify([transfer.image, transfer.logins]);
    const { durationMs, waiters, abort } = this.#running.getOrInsertComputed(key, () =>
      this.#start(transfer),
    );
    waiters.add(waiter);
    try {
      return await unlessAborted(durationMs, waiter.signal);
    } finally {
      waiters.delete(waiter);
      if (waiters.size === 0) {
        this.#running.delete(key);
        abort.abort();
      }
    }
  }

  #start(transfer: Transfer): SharedPull {
    const waiters = new Set<PullControl>();
    const abort = new AbortController();
    const onProgress = (text: string) => waiters.forEach((each) => each.onProgress(text));
    const run = () => this.#run(transfer, { signal: abort.signal, onProgress });
    return { durationMs: this.#limits.use(registryOf(transfer.image), run), waiters, abort };
  }

  async #run(transfer: Transfer, control: PullControl): Promise<number> {
    control.signal.throwIfAborted();
    const { clock, records } = this.#options;
    const startMs = clock.monotonicMs();
    const pull = () => this.#tryAll(transfer, control);
    await (records ? records.recordPull(transfer.image, pull) : pull());
    return clock.monotonicMs() - startMs;
  }

  async #tryAll(
    { image, logins, sandbox }: Transfer,
    control: PullControl,
  ): Promise<{ id: string; proofs: readonly string[] }> {
    const failures = new Set<string>();
    for (const { auth, proofs } of logins.length > 0 ? logins : [{ auth: undefined, proofs: [nodeProof] }]) {
      try {
        return { id: await this.#options.runtime.pullImage(image, auth, sandbox, control), proofs };
      } catch (error) {
        failures.add(errorMessage(error));
        if (control.signal.aborted || error instanceof PullStalledError) break;
      }
    }
    const all = [...failures].join(", ");
    throw new Error(failures.size > 1 ? `[${all}]` : all);
  }
}
