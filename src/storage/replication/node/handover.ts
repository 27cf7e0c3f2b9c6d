/**
 * Delays a host shutdown until the peers no longer need this node's copies. The protocol makes all changes, so a
 * timeout costs time and never data. Every wait is bounded, because the peers may be shutting down too.
 */
import { resolvesWithin, waitUntil } from "#lib/async/wait.ts";
import { errorMessage } from "#lib/base/errors.ts";
import type { Clock, Logger } from "#lib/base/ports.ts";
import { reportOf } from "#kube/kinds/storage/replicated-volume.ts";
import { mustKeepPrimary } from "../protocol/difference.ts";
import type { Exporter } from "../sharing/exporter.ts";
import type { Copy } from "./copy.ts";
import type { CopyReconciler } from "./reconciler.ts";

export interface HandoverOptions {
  nodeName: string;
  copies: ReadonlyMap<string, DepartingCopy>;
  reconciler: Pick<CopyReconciler, "enqueue" | "statusOf">;
  clock: Clock;
  logger: Logger;
}

type DepartingCopy = Pick<Copy, "isShuttingDown" | "isConnected"> & {
  exporter: Pick<Exporter, "hasClients" | "isMountedHere" | "retire">;
};

const timeoutsMs = {
  retirement: 5_000,
  /** Counted from the start of the shutdown. It covers the default grace period of the clients' pods. */
  clients: 45_000,
  server: 30_000,
  handover: 20_000,
};
const pollIntervalMs = 50;

export class VolumeHandover {
  readonly #options: HandoverOptions;
  readonly #startMs: number;

  constructor(options: HandoverOptions) {
    this.#options = options;
    this.#startMs = options.clock.monotonicMs();
  }

  /** Call before Raft leadership moves, because a primary holds its writes while it commits the retirement. */
  async retireSecondaries(): Promise<void> {
    const { copies, reconciler } = this.#options;
    const retiring = [...copies.keys()].filter((id) => this.#mustRetireSecondary(id));
    for (const [id, copy] of copies) {
      copy.isShuttingDown = true;
      reconciler.enqueue(id);
    }
    // The primary reports on the new epoch after it has resumed I/O.
    const hasResumed = (id: string): boolean => {
      const status = reconciler.statusOf(id);
      return (
        !this.#mustRetireSecondary(id) &&
        (status && reportOf(status, status.primary))?.epoch === status?.epoch
      );
    };
    await this.#waitUntil(() => retiring.every(hasResumed), timeoutsMs.retirement);
  }

  /** Call after the pods have stopped. Never rejects. */
  async finish(): Promise<void> {
    const { copies, logger } = this.#options;
    const handovers = [...copies].map(([id, copy]) =>
      this.#handOver(id, copy).catch((error: unknown) =>
        logger.warn("failed to hand over a replicated volume before shutdown", {
          id,
          error: errorMessage(error),
        }),
      ),
    );
    await Promise.all(handovers);
  }

  async #handOver(id: string, copy: DepartingCopy): Promise<void> {
    const { clock, reconciler } = this.#options;
    const { exporter } = copy;
    // Without a server, other nodes cannot unmount. A new server would wait for this node to reclaim its locks.
    await this.#waitUntil(
      () => !exporter.hasClients || (this.#hasSuccessor(id) && !exporter.isMountedHere),
      Math.max(this.#startMs + timeoutsMs.clients - clock.monotonicMs(), timeoutsMs.retirement),
    );
    if (!(await resolvesWithin(exporter.retire(), timeoutsMs.server, clock)))
      throw new Error("timed out stopping its NFS server");
    reconciler.enqueue(id);
    if (!(await this.#waitUntil(() => !this.#isNeeded(id, copy), timeoutsMs.handover)))
      throw new Error("timed out waiting for the other copy");
  }

  #isNeeded(id: string, { isConnected }: DepartingCopy): boolean {
    const { nodeName, reconciler } = this.#options;
    const status = reconciler.statusOf(id);
    if (status?.primary !== nodeName || mustKeepPrimary(status)) return this.#mustRetireSecondary(id);
    // The peer can take over once it has caught up, and this node has reported the unmount.
    return isConnected && (status.current.length === 1 || reportOf(status, nodeName)?.inUse === true);
  }

  /** Returns whether this node is a current secondary, or a primary whose current secondary must not take over. */
  #mustRetireSecondary(id: string): boolean {
    const { nodeName, reconciler } = this.#options;
    const status = reconciler.statusOf(id);
    if (status?.primary !== nodeName) return status?.current.includes(nodeName) === true;
    return status.current.length > 1 && mustKeepPrimary(status);
  }

  /** With a primary that is not ready, the leader sets this phase only if the secondary can take over. */
  #hasSuccessor(id: string): boolean {
    const status = this.#options.reconciler.statusOf(id);
    return status?.phase === "Degraded" && status.current.length > 1;
  }

  #waitUntil(check: () => boolean, timeoutMs: number): Promise<boolean | undefined> {
    return waitUntil(check, { clock: this.#options.clock, timeoutMs, intervalMs: pollIntervalMs });
  }
}
