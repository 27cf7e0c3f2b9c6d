/**
 * Ends shims that have no pod: containerd loses one when it, or its caller, is killed while a sandbox starts or ends.
 * containerd makes a sandbox's record before it starts the shim and removes it last. So a shim without a record is
 * nobody's, however young, and shims come to that only when a record is removed.
 */
import type { Clock, Logger, Timer } from "#base/ports.ts";
import { commandLineOf, sendSignal } from "#client/host-processes.ts";
import { deleteContainer, findShims } from "./containerd-processes.ts";
import { errorText } from "./cri/runtime-client.ts";
import type { RuntimeClient } from "./cri/runtime-client.ts";

export interface ShimSweeperOptions {
  socket: string;
  runtime: RuntimeClient;
  clock: Clock;
  logger: Logger;
}

/** A sweep reads all of /proc: one serves many removals. */
const gatherMs = 5_000;

export class ShimSweeper {
  readonly #options: ShimSweeperOptions;
  #timer: Timer | undefined;
  #closed = false;

  constructor(options: ShimSweeperOptions) {
    this.#options = options;
  }

  sweepSoon(): void {
    const { clock, logger } = this.#options;
    if (this.#closed) return;
    this.#timer ??= clock.setTimer(gatherMs, () => {
      this.#timer = undefined;
      this.#sweep().catch((error: unknown) => {
        logger.debug("shims could not be checked, will be tried again", { error: errorText(error) });
        this.sweepSoon();
      });
    });
  }

  close(): void {
    this.#closed = true;
    this.#timer?.cancel();
  }

  async #sweep(): Promise<void> {
    const { socket, runtime, logger } = this.#options;
    const listed = new Set((await runtime.listSandboxes()).map(({ id }) => id));
    for (const pid of findShims(socket)) {
      const id = sandboxOf(pid);
      if (id === undefined || listed.has(id) || (await runtime.hasRecord(id))) continue;
      await deleteContainer(id).catch((error: unknown) => {
        logger.warn("a sandbox without a pod could not be deleted", { id, error: errorText(error) });
      });
      // It may have ended by itself meanwhile, and its pid be another's.
      if (sandboxOf(pid) !== id) continue;
      sendSignal(pid, "SIGKILL");
      logger.info("a containerd shim without a pod was ended", { pid, id });
    }
  }
}

/** Undefined for a shim of another namespace than CRI's. */
function sandboxOf(pid: number): string | undefined {
  const words = commandLineOf(pid);
  const valueOf = (flag: string) => words.find((_, index) => words[index - 1] === flag);
  return valueOf("-namespace") === "k8s.io" ? valueOf("-id") : undefined;
}
