/** The entry point for graceful node shutdown. The rest is loaded when a shutdown starts or an inhibitor is needed. */
import { shutdownPeriods, totalSeconds } from "#node/config/shutdown-periods.ts";
import { logindDropInPath } from "#lib/host/paths.ts";
import { startOnDemand } from "#lib/async/on-demand.ts";
import type { AgentContext } from "../context.ts";
import type { PodWorkers } from "../pod/workers.ts";
import type { Node } from "../types.ts";

export interface ShutdownOptions {
  /** Runs before any pod is terminated. It must finish in bounded time and must not reject. */
  prepare?: (() => Promise<void>) | undefined;
  /** Like `prepare`, but runs after the pods have terminated. */
  finish?: (() => Promise<void>) | undefined;
  /** Set if systemd runs the node. `restart` restarts the node after a cancelled shutdown. */
  systemd?: { unit: string; restart(): void } | undefined;
}

interface KubeletShutdownOptions extends ShutdownOptions {
  workers: PodWorkers;
  node: () => Node | undefined;
  announce(): void;
}

/** Extra time to hand over leadership and volumes, and to kill pods that exceed their grace period. */
const slackSeconds = 30;

export class Shutdown {
  readonly #context: AgentContext;
  readonly #options: KubeletShutdownOptions;
  readonly #inhibitor: ReturnType<typeof startOnDemand> | undefined;
  #run: Promise<void> | undefined;

  constructor(context: AgentContext, options: KubeletShutdownOptions) {
    this.#context = context;
    this.#options = options;
    const { systemd } = options;
    const periods = () => shutdownPeriods(context.settings.current);
    this.#inhibitor =
      systemd &&
      startOnDemand({
        name: "delaying the host's shutdown",
        clock: context.clock,
        logger: context.logger,
        isNeeded: () => periods().length > 0,
        start: async () =>
          new (await import("./inhibitor.ts")).Inhibitor({
            ...context,
            dropInPath: logindDropInPath(systemd.unit),
            shutDown: () => this.run(),
            onCancel: () => systemd.restart(),
          }),
        refresh: (started) => started.hold(periods().length > 0 ? totalSeconds(periods()) + slackSeconds : 0),
      });
  }

  get hasBegun(): boolean {
    return this.#run !== undefined;
  }

  /** Acquires or releases the inhibitor lock according to the current settings. */
  syncInhibitor(): void {
    this.#inhibitor?.trigger();
  }

  /** Runs the shutdown once. Later calls return the same promise. */
  run(): Promise<void> {
    return (this.#run ??= this.#shutDown().catch((error: unknown) =>
      this.#context.logger.error("failed to terminate pods gracefully", { error: String(error) }),
    ));
  }

  async close(): Promise<void> {
    await this.#inhibitor?.close();
  }

  async #shutDown(): Promise<void> {
    const [{ shutDownPods }] = await Promise.all([import("./pods.ts"), this.#options.prepare?.()]);
    this.#options.announce();
    await shutDownPods(this.#context, this.#options.workers, this.#options.node);
    await this.#options.finish?.();
  }
}
