/**
 * Runs controllers for one term as leader, over a view that belongs to their add-on. It suits an add-on that keeps a
 * cache on every control-plane node anyway. The leader's own view then stays small, and a disabled add-on loads nothing.
 */
import type { Controller } from "#control-plane/controllers/controller.ts";
import type { EventRecorder } from "#kube/client/event-recorder.ts";
import { ControlLoop } from "./control-loop.ts";
import { discover } from "./discovery.ts";
import { Executor } from "./executor.ts";
import type { ExecutorOptions } from "./executor.ts";

export type AddonSessionOptions = Omit<ExecutorOptions, "discover">;

export class AddonSession {
  readonly #options: AddonSessionOptions;
  readonly #executor: Executor;
  readonly #loops: ControlLoop[];

  /** The controllers start immediately, even if the view has not synced. */
  constructor(options: AddonSessionOptions, controllers: readonly Controller[]) {
    this.#options = options;
    this.#executor = new Executor({ ...options, discover: () => discover(options.client) });
    this.#loops = controllers.map((controller) => this.#loopOf(controller));
    for (const loop of this.#loops) loop.start();
  }

  /** Returns the recorder that the controllers with this `eventSource` use. */
  recorder(eventSource: string): EventRecorder {
    return this.#executor.recorder(eventSource);
  }

  /** Resolves when no write is in progress. The view keeps running. */
  async close(): Promise<void> {
    await Promise.all(this.#loops.map((loop) => loop.close()));
  }

  /** Plans each of the controller's `initialKeys` once, for example to clean up after `close`. Rejects if a plan fails. */
  async runOnce(controller: Controller): Promise<void> {
    const loop = this.#loopOf(controller);
    try {
      for (const key of controller.initialKeys ?? []) await loop.runOnce(key);
    } finally {
      loop.stop();
    }
  }

  #loopOf(controller: Controller): ControlLoop {
    return new ControlLoop({ ...this.#options, controller, executor: this.#executor });
  }
}
