/**
 * Instruments a `Backend` (Trivet's key-value storage interface) with request metrics, and logs slow requests with a
 * breakdown of their time. Time that this node cannot account for is attributed to the other members (the network and
 * their disks).
 */

import type { Backend, Operation, RangeRequest, Transaction } from "#lib/backend/backend.ts";
import type { Clock, Logger } from "#lib/base/ports.ts";
import type { ReplicaMeter } from "./meter.ts";

export interface SlowRequestOptions {
  /** A request is slow if it takes at least this long. */
  slowMs: number;
  /** Whether this is the only member. If so, unaccounted time is attributed to queueing. Defaults to false. */
  isAlone?: () => boolean;
}

export const defaultSlowRequests: SlowRequestOptions = { slowMs: 100 };

const describers = {
  range: (request: RangeRequest) => `range ${rangeText(request)}`,
  transact: transactionText,
  readRevision: () => "read index",
  compact: (revision: number) => `compact to ${revision}`,
};

type Measured = keyof typeof describers;

const writes: Measured[] = ["transact", "compact"];

/** Wraps the backend. Methods that are not measured are passed through. */
export function measuredBackend<B extends Backend>(
  backend: B,
  meter: ReplicaMeter,
  clock: Clock,
  logger: Logger,
  options: SlowRequestOptions = defaultSlowRequests,
): B {
  const slow = new SlowRequestLog(meter, clock, logger, options);
  const measured = new Map<string | symbol, unknown>();
  for (const method of Object.keys(describers) as Measured[]) {
    const call = backend[method].bind(backend) as (argument: never) => Promise<unknown>;
    const describe = describers[method] as (argument: never) => string;
    measured.set(method, (argument: never) =>
      slow.time(
        method,
        () => call(argument),
        () => describe(argument),
      ),
    );
  }
  return new Proxy(backend, {
    get(target, name) {
      const found = measured.get(name) ?? (Reflect.get(target, name, target) as unknown);
      return typeof found === "function" && !measured.has(name) ? (found.bind(target) as unknown) : found;
    },
  });
}

class SlowRequestLog {
  readonly #meter: ReplicaMeter;
  readonly #clock: Clock;
  readonly #logger: Logger;
  readonly #options: SlowRequestOptions;

  constructor(meter: ReplicaMeter, clock: Clock, logger: Logger, options: SlowRequestOptions) {
    this.#meter = meter;
    this.#clock = clock;
    this.#logger = logger;
    this.#options = options;
  }

  async time(method: Measured, call: () => Promise<unknown>, describe: () => string): Promise<unknown> {
    const startedMs = this.#clock.monotonicMs();
    const request = this.#meter.request(method);
    const isWrite = writes.includes(method);
    if (isWrite) this.#meter.pendingProposals++;
    try {
      return await call();
    } catch (error) {
      request.failed++;
      if (isWrite) this.#meter.failedProposals++;
      throw error;
    } finally {
      if (isWrite) this.#meter.pendingProposals--;
      const nowMs = this.#clock.monotonicMs();
      request.seconds.observe((nowMs - startedMs) / 1000);
      if (nowMs - startedMs >= this.#options.slowMs) {
        request.slow++;
        this.#log(method, describe(), startedMs, nowMs);
      }
    }
  }

  #log(method: Measured, text: string, startedMs: number, nowMs: number): void {
    const { parts, cause } = this.#explain(method, startedMs, nowMs);
    this.#logger.warn("slow request", {
      request: text,
      tookMs: Math.round(nowMs - startedMs),
      expectedMs: this.#options.slowMs,
      cause,
      ...parts,
    });
  }

  /**
   * Splits a request's duration among causes. Causes can overlap, so they count in order, starting with "no leader".
   */
  #explain(
    method: Measured,
    startedMs: number,
    nowMs: number,
  ): { parts: Record<string, number>; cause: string } {
    const { spans } = this.#meter;
    const isWrite = writes.includes(method);
    const localCauses: [string, string, number][] = [
      ["noLeaderMs", "no leader was known", spans.within("no leader", startedMs, nowMs)],
      ["threadMs", "the replica thread was blocked", spans.within("thread", startedMs, nowMs)],
      ["flushMs", "this node's disk", isWrite ? spans.within("flush", startedMs, nowMs) : 0],
      ["applyMs", "applying entries", spans.within("apply", startedMs, nowMs)],
    ];
    let remainingMs = nowMs - startedMs;
    const parts: Record<string, number> = {};
    const causes: [string, number][] = [];
    for (const [name, reason, ms] of localCauses) {
      const counted = Math.min(ms, remainingMs);
      remainingMs -= counted;
      parts[name] = Math.round(counted);
      causes.push([reason, counted]);
    }
    const isAlone = this.#options.isAlone?.() === true;
    parts[isAlone ? "queueMs" : "othersMs"] = Math.round(remainingMs);
    causes.push([
      isAlone
        ? "queued behind other requests"
        : `the other members (${isWrite ? "replication" : "read index"})`,
      remainingMs,
    ]);
    const [cause] = causes.toSorted((a, b) => b[1] - a[1])[0]!;
    return { parts, cause };
  }
}

const maxKeyLength = 200;

function transactionText({ compare, success, failure }: Transaction): string {
  const bytes = [...success, ...failure].reduce((sum, operation) => sum + sizeOf(operation), 0);
  const first = success[0] ?? failure[0];
  const summary = first === undefined ? "" : ` ${first.type} ${keyOf(first)}`;
  return `txn of ${compare.length} compares, ${success.length} + ${failure.length} operations, ${bytes} bytes:${summary}`;
}

function keyOf(operation: Operation): string {
  if (operation.type === "range") return rangeText(operation.request);
  return operation.type === "txn" ? "(nested)" : quote(operation.key);
}

function sizeOf(operation: Operation): number {
  return operation.type === "put" ? operation.value.length : 0;
}

function rangeText({ key, end, limit, revision, serializable }: RangeRequest): string {
  const parts = [quote(key)];
  if (end !== undefined) parts.push(`to ${quote(end)}`);
  if (limit !== undefined && limit > 0) parts.push(`limit ${limit}`);
  if (revision !== undefined && revision > 0) parts.push(`at ${revision}`);
  if (serializable === true) parts.push("serializable");
  return parts.join(" ");
}

function quote(key: string): string {
  return JSON.stringify(key.length > maxKeyLength ? `${key.slice(0, maxKeyLength)}...` : key);
}
