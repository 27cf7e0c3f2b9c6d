/** Stops the containers of one pod within a grace period, which can be shortened while they are stopping. */
import type { Int64 } from "#lib/base/exact-json.ts";
import type { AgentContext } from "../context.ts";
import { isRunning } from "../plan/runtime-view.ts";
import { gracePeriodSeconds } from "../plan/termination.ts";
import type { PodReporter } from "./reporter.ts";
import { stopPod } from "./stopper.ts";

/** A runtime that only restarts is back within this time, and then stops the pod gracefully. */
const runtimeRestartSeconds = 10;

export class PodTerminator {
  readonly #context: AgentContext;
  readonly #reporter: PodReporter;
  /** The grace period in effect. Undefined until termination begins. */
  #activeGraceSeconds: number | undefined;
  #maxGraceSeconds = Infinity;
  #firstAttemptMs: number | undefined;
  /** Ends the preStop hooks once a shortened grace period has stopped their containers. */
  #hooks: AbortController | undefined;

  constructor(context: AgentContext, reporter: PodReporter) {
    this.#context = context;
    this.#reporter = reporter;
  }

  /** Caps the grace period. */
  capGracePeriod(seconds: number): void {
    this.#maxGraceSeconds = Math.min(this.#maxGraceSeconds, seconds);
  }

  /**
   * Resolves when the whole pod has stopped. `overrideSeconds` is called just before stopping, and can replace the
   * grace period.
   */
  async terminate(overrideSeconds: () => Int64 | undefined): Promise<void> {
    const { cgroups, clock } = this.#context;
    const startMs = (this.#firstAttemptMs ??= clock.monotonicMs());
    try {
      const view = await this.#refresh();
      this.#reporter.report();
      this.#activeGraceSeconds = this.#graceSeconds(overrideSeconds());
      this.#hooks = new AbortController();
      await stopPod(this.#context, this.#reporter.pod, view, this.#activeGraceSeconds, this.#hooks.signal);
      await this.#refresh();
    } catch (error) {
      // The runtime starts a process for each signal, which it cannot if this pod holds the last PIDs.
      const waitSeconds = Math.max(this.#graceSeconds(overrideSeconds()), runtimeRestartSeconds);
      if (clock.monotonicMs() - startMs >= waitSeconds * 1000) cgroups.kill(this.#reporter.pod.metadata.uid);
      throw error;
    }
  }

  /** Stops the pod without reporting a terminal phase, so that it can run again. */
  async halt(): Promise<void> {
    const view = await this.#refresh();
    if (view.containers.some(isRunning) || view.sandboxes.some(({ ready }) => ready)) {
      await stopPod(this.#context, this.#reporter.pod, view, this.#graceSeconds());
      await this.#refresh();
    }
    this.#reporter.report();
  }

  /** Applies a grace period that was shortened after termination began. */
  async applyShorterGracePeriod(): Promise<void> {
    const seconds = this.#graceSeconds();
    if (seconds >= (this.#activeGraceSeconds ?? 0)) return;
    this.#activeGraceSeconds = seconds;
    const live = this.#reporter.view.containers.filter(isRunning);
    await Promise.allSettled(live.map((each) => this.#context.runtime.stopContainer(each.id, seconds)));
    this.#hooks?.abort();
  }

  #graceSeconds(overrideSeconds?: Int64): number {
    return Math.min(
      gracePeriodSeconds(this.#reporter.pod, overrideSeconds),
      Math.max(this.#maxGraceSeconds, 1),
    );
  }

  #refresh() {
    return this.#context.cache.refresh(this.#reporter.pod.metadata.uid);
  }
}
