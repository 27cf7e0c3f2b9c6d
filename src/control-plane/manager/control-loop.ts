/**
 * Runs one controller. Its triggers add keys to a work queue, and workers execute the plan for each key. A failed plan
 * is retried with per-key backoff, unless it failed to create an object in a terminating namespace.
 *
 * Failing and hanging keys must not delay others. Each lane of the queue has its own workers, and a worker whose
 * request stalls is replaced. Workers of the retry lane are not replaced, which bounds the load of retries.
 */
import type { Sample } from "#lib/base/exposition.ts";
import { stopwatch } from "#lib/base/metrics.ts";
import type { Metrics } from "#lib/base/metrics.ts";
import { StatusError, toError } from "#lib/base/errors.ts";
import type { Clock, Logger } from "#lib/base/ports.ts";
import { lanes, WorkQueue } from "#lib/async/work-queue.ts";
import type { Lane } from "#lib/async/work-queue.ts";
import { keyOf } from "#control-plane/controllers/controller.ts";
import type { Action, Controller } from "#control-plane/controllers/controller.ts";
import { isNamespaceTerminating } from "#control-plane/controllers/workloads/pod-control.ts";
import type { KubeObject, Resource } from "#kube/kinds/object.ts";
import type { Executor } from "./executor.ts";
import { loopMeter } from "#lib/async/loop-meter.ts";
import type { LoopMeter } from "#lib/async/loop-meter.ts";
import type { ChangeHandler, SharedView } from "./shared-view.ts";

export interface ControlLoopOptions {
  controller: Controller;
  view: SharedView;
  executor: Executor;
  clock: Clock;
  logger: Logger;
  metrics?: Metrics | undefined;
}

/** One run of a plan. */
interface Attempt {
  key: string;
  lane: Lane;
  hasStalled: boolean;
  isWorkerReplaced: boolean;
  /** Tells how busy the API server is. One slow webhook does not affect it. */
  fastestWriteMs: number | undefined;
  listMs: number;
}

export const timeSliceMs = 5;
/** See `Controller.batchesUnderLoad`. */
const stretch = { factor: 20, afterWriteMaxMs: 1000, afterListMaxMs: 10_000 };
const stallAfterMs = 1000;
const maxReplacedWorkers = 64;

export class ControlLoop {
  readonly #options: ControlLoopOptions;
  readonly #queue: WorkQueue;
  readonly #meter: LoopMeter | undefined;
  readonly #subscriptions = new DisposableStack();
  readonly #workers = new Set<Promise<void>>();
  #replacedWorkers = 0;
  #isStopped = false;

  constructor(options: ControlLoopOptions) {
    this.#options = options;
    const { name, cooldownMs = 0, backoff } = options.controller;
    this.#meter = options.metrics && loopMeter(options.metrics, name);
    this.#queue = new WorkQueue({ clock: options.clock, cooldownMs, ...backoff, meter: this.#meter });
    const { controller, view } = options;
    for (const { resource } of controller.triggers) view.ensure(resource);
    for (const resource of controller.reads ?? []) view.ensure(resource);
    const unsubscribe = controller.subscribe?.((key, delayMs) => this.add(key, delayMs), view);
    if (unsubscribe) this.#subscriptions.defer(unsubscribe);
  }

  /** Treats all cached objects as added, and starts the workers. */
  start(): void {
    const { controller } = this.#options;
    this.#subscribe();
    for (const key of controller.initialKeys ?? []) this.add(key);
    const { concurrency = 1 } = controller;
    for (const lane of lanes) for (let worker = 0; worker < concurrency; worker++) this.#startWorker(lane);
  }

  get name(): string {
    return this.#options.controller.name;
  }

  get depth(): Sample {
    return { labels: { name: this.#options.controller.name }, value: this.#queue.size };
  }

  add(key: string, delayMs = 0): void {
    this.#queue.addAfter(key, delayMs, "changed");
  }

  /** Runs the key's plan once, without the queue. Rejects if the plan fails. */
  runOnce(key: string): Promise<void> {
    return this.#run(newAttempt(key, "retry"));
  }

  /** Running plans are abandoned after their current action, because the view is no longer valid. */
  stop(): void {
    this.#isStopped = true;
    this.#subscriptions.dispose();
    this.#queue.close();
  }

  /** Like `stop`, but resolves when the current actions have ended. */
  async close(): Promise<void> {
    this.stop();
    await Promise.all(this.#workers);
  }

  #subscribe(): void {
    const { controller, view } = this.#options;
    for (const trigger of controller.triggers) {
      const enqueue = (object: KubeObject | undefined): void => {
        if (object === undefined) return;
        for (const key of trigger.keys(object, view)) this.add(key, trigger.delayMs);
      };
      const onChange = this.#guarded((_resource, object, old) => {
        if (trigger.when?.(object, old) === false) return;
        enqueue(object);
        enqueue(old);
      });
      this.#subscriptions.defer(view.onChange(trigger.resource, onChange));
      this.#replay(trigger.resource, onChange);
    }
    const { allResources } = controller;
    if (allResources === undefined) return;
    const onChange = this.#guarded((resource, object, old) => {
      for (const key of allResources.keys(resource, object, old, view)) this.#queue.add(key);
    });
    this.#subscriptions.defer(view.onAnyChange(onChange));
    for (const resource of view.resources()) this.#replay(resource, onChange);
  }

  /** An object on which a trigger fails must not keep other objects or controllers from being handled. */
  #guarded(onChange: ChangeHandler): ChangeHandler {
    return (resource, object, old) => {
      try {
        onChange(resource, object, old);
      } catch (error) {
        this.#log(keyOf((object ?? old)!), toError(error));
      }
    };
  }

  #replay(resource: Resource, onChange: ChangeHandler): void {
    for (const object of this.#options.view.list(resource)) onChange(resource, object, undefined);
  }

  #startWorker(lane: Lane): void {
    const worker = this.#runWorker(lane).finally(() => this.#workers.delete(worker));
    this.#workers.add(worker);
  }

  async #runWorker(lane: Lane): Promise<void> {
    for (;;) {
      const key = await this.#queue.take(lane);
      if (key === undefined) return;
      const attempt = newAttempt(key, lane);
      const seconds = stopwatch(this.#options.clock);
      try {
        await this.#run(attempt);
        this.#queue.forget(key);
      } catch (error) {
        if (isNamespaceTerminating(error)) {
          this.#queue.forget(key);
        } else {
          this.#log(key, toError(error));
          this.#queue.addRateLimited(key, attempt.hasStalled ? "retry" : undefined);
          this.#meter?.retried();
        }
      } finally {
        this.#queue.done(key, this.#cooldownMs(attempt));
        this.#meter?.worked(seconds());
      }
      if (attempt.isWorkerReplaced) {
        this.#replacedWorkers--;
        return;
      }
      // In-process requests complete without yielding to the event loop, so yield explicitly.
      await yieldToEventLoop();
    }
  }

  #cooldownMs({ fastestWriteMs = 0, listMs }: Attempt): number {
    const { cooldownMs = 0, batchesUnderLoad } = this.#options.controller;
    if (!batchesUnderLoad) return cooldownMs;
    return Math.max(
      cooldownMs,
      Math.min(fastestWriteMs * stretch.factor, stretch.afterWriteMaxMs),
      Math.min(listMs * stretch.factor, stretch.afterListMaxMs),
    );
  }

  async #run(attempt: Attempt): Promise<void> {
    if (this.#isStopped) return;
    const { controller, view, clock } = this.#options;
    const plan = controller.plan(view, attempt.key, clock.nowMs(), clock.monotonicMs());
    let sliceStartMs = clock.monotonicMs();
    let step = plan.next();
    while (step.done !== true) {
      // A plan with hundreds of in-process actions would otherwise block the event loop.
      if (clock.monotonicMs() - sliceStartMs > timeSliceMs) {
        await yieldToEventLoop();
        if (this.#isStopped) return;
        sliceStartMs = clock.monotonicMs();
      }
      let result: unknown;
      try {
        result = await this.#execute(step.value, attempt);
      } catch (error) {
        if (this.#isStopped) return;
        step = plan.throw(error);
        continue;
      }
      if (this.#isStopped) return;
      step = plan.next(result);
    }
  }

  async #execute(action: Action, attempt: Attempt): Promise<unknown> {
    const { controller, executor, clock } = this.#options;
    const timer = clock.setTimer(stallAfterMs, () => this.#onStall(attempt));
    const startMs = clock.monotonicMs();
    try {
      return await executor.execute(action, controller, (delayMs, isRetry) =>
        this.#queue.addAfter(attempt.key, delayMs, isRetry || attempt.hasStalled ? "retry" : "timed"),
      );
    } finally {
      timer.cancel();
      const elapsedMs = clock.monotonicMs() - startMs;
      if (action.type === "list") attempt.listMs += elapsedMs;
      if (action.type === "create" || action.type === "update")
        attempt.fastestWriteMs = Math.min(attempt.fastestWriteMs ?? Infinity, elapsedMs);
    }
  }

  #onStall(attempt: Attempt): void {
    attempt.hasStalled = true;
    if (attempt.lane === "retry") return;
    if (attempt.isWorkerReplaced || this.#replacedWorkers >= maxReplacedWorkers) return;
    attempt.isWorkerReplaced = true;
    this.#replacedWorkers++;
    this.#startWorker(attempt.lane);
  }

  #log(key: string, error: Error): void {
    const { controller, logger } = this.#options;
    const fields = {
      controller: controller.name,
      key,
      failures: this.#queue.failures(key) + 1,
      error: error.message,
    };
    if (!(error instanceof StatusError)) {
      logger.error("failed to reconcile: internal error", { ...fields, stack: error.stack });
    } else if (error.code === 409 || fields.failures < 4) {
      logger.debug("failed to reconcile; retrying", fields);
    } else {
      logger.warn("failed to reconcile after several attempts; retrying", fields);
    }
  }
}

function newAttempt(key: string, lane: Lane): Attempt {
  return { key, lane, hasStalled: false, isWorkerReplaced: false, fastestWriteMs: undefined, listMs: 0 };
}

/** Yields to the event loop. Long-running work must call this, because in-process requests do not yield. */
export function yieldToEventLoop(): Promise<void> {
  return new Promise((resolve) => {
    setImmediate(resolve);
  });
}
