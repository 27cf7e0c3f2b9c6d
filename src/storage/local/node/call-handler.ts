/**
 * Handles the RPCs that the local storage controllers send to this node's kubelet, such as "create", "grow" and "room"
 * (get the free capacity). A slow operation continues after its call has returned, and a repeated call picks up the
 * result.
 */
import * as v from "valibot";
import { errorMessage, StatusError } from "#lib/base/errors.ts";
import { isObject } from "#lib/base/json.ts";
import type { JsonObject } from "#lib/base/json.ts";
import type { Clock } from "#lib/base/ports.ts";
import { storageCalls } from "../plan/calls.ts";
import type { CallName, CallResponse, Placement } from "../plan/calls.ts";
import { parsePlacement } from "../plan/placement.ts";
import type { VolumeStore } from "./store.ts";
import type { CallHandlers, LocalCallHandlers, NodeHooks } from "../replication-hooks.ts";

/** How long a call waits before it responds with "working". This is well within the caller's deadline. */
const responseTimeoutMs = 4000;
/** How long a failure is kept for the caller's next attempt. */
const failureTtlMs = 60_000;
/**
 * A copy freezes its source, and each "working" resets the caller's backoff. A failed copy is therefore repeated only
 * after a multiple of the time that it took.
 */
const copyBackoff = { factor: 9, maxMs: 3_600_000 };
const maxJobs = 64;

interface Job {
  response: Promise<CallResponse<unknown> | StatusError>;
  expiresMs: number;
  /** Until then, the job is kept even after its failure was reported. */
  retryAtMs: number;
}

export class StorageCallHandler {
  readonly #handlers: Partial<CallHandlers>;
  readonly #clock: Clock;
  /** Running operations, and failures that have not expired. */
  readonly #jobs = new Map<string, Job>();

  constructor(store: VolumeStore, clock: Clock, replication?: NodeHooks) {
    const local = localHandlers(store);
    this.#handlers = replication?.extendCalls(local) ?? local;
    this.#clock = clock;
  }

  /** Throws BadRequest for an invalid request, and ServiceUnavailable for a failure that may have left data behind. */
  async handle(call: string, request: unknown): Promise<CallResponse<unknown>> {
    if (!isObject(request)) throw new StatusError("BadRequest", "the body is not a JSON object");
    const key = JSON.stringify([call, request]);
    for (const [each, { expiresMs }] of this.#jobs)
      if (expiresMs <= this.#clock.monotonicMs()) this.#jobs.delete(each);
    const running = [...this.#jobs.values()].filter(({ expiresMs }) => expiresMs === Infinity);
    if (!this.#jobs.has(key) && running.length >= maxJobs) return { state: "working" };
    const job = this.#jobs.getOrInsertComputed(key, () => this.#startJob(call, request));
    const timeout = Promise.withResolvers<undefined>();
    const timer = this.#clock.setTimer(responseTimeoutMs, () => timeout.resolve(undefined));
    const response = await Promise.race([job.response, timeout.promise]);
    timer.cancel();
    if (response !== undefined) job.expiresMs = job.retryAtMs;
    if (response instanceof StatusError) throw response;
    return response ?? { state: "working" };
  }

  #startJob(call: string, request: JsonObject): Job {
    const startMs = this.#clock.monotonicMs();
    const response = this.#dispatch(call, request).then(
      (result = null): CallResponse<unknown> => {
        // Do not cache a success: the volume may be removed before the next call.
        job.expiresMs = 0;
        return { state: "done", result };
      },
      (error: unknown): CallResponse<unknown> | StatusError => {
        const nowMs = this.#clock.monotonicMs();
        if ("source" in request && nowMs - startMs >= responseTimeoutMs)
          job.retryAtMs = nowMs + Math.min((nowMs - startMs) * copyBackoff.factor, copyBackoff.maxMs);
        job.expiresMs = Math.max(nowMs + failureTtlMs, job.retryAtMs);
        if (error instanceof StatusError) return error;
        return { state: "failed", message: errorMessage(error) };
      },
    );
    const job = { response, expiresMs: Infinity, retryAtMs: 0 };
    return job;
  }

  #dispatch(call: string, body: JsonObject): Promise<unknown> {
    if (!Object.hasOwn(this.#handlers, call))
      throw new StatusError("NotFound", `unknown storage call "${call}"`);
    const { success, output, issues } = v.safeParse(storageCalls[call as CallName].request, body);
    if (!success) throw new StatusError("BadRequest", `${v.getDotPath(issues[0])}: ${issues[0].message}`);
    const placed = "placement" in body && { placement: parseRequestPlacement(body) };
    return this.#handlers[call as CallName]!({ ...output, ...placed } as never);
  }
}

function localHandlers(store: VolumeStore): LocalCallHandlers {
  return {
    room: ({ placement }) => store.capacity(placement),
    create: (request) => store.create(request),
    snapshot: (request) => store.snapshot(request),
    grow: ({ id, sizeBytes }) => store.grow(id, sizeBytes),
    open: ({ id }) => store.open(id, false, []),
    close: ({ id }) => store.close(id),
    inspect: ({ id }) => store.inspect(id),
    remove: ({ id, keepForMs }) => store.remove(id, keepForMs),
    untrash: ({ id }) => store.untrash(id),
    purge: ({ id }) => store.trash.purge(id),
    inventory: () => store.inventory(),
  };
}

/** Validates the request's `placement`, which holds the parameters of a StorageClass. */
function parseRequestPlacement({ placement }: JsonObject): Placement {
  const entries = Object.entries(isObject(placement) ? placement : {}).filter(([, value]) => value !== 1);
  const parsed = parsePlacement(Object.fromEntries(entries.map(([key, value]) => [key, String(value)])));
  if (typeof parsed === "string") throw new StatusError("BadRequest", parsed);
  return parsed;
}
