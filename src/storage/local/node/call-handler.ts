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
import { accessModesSchema, isVolumeId } from "../plan/calls.ts";
import type { CallResponse, NewVolume, Placement } from "../plan/calls.ts";
import { parsePlacement } from "../plan/placement.ts";
import type { VolumeStore } from "./store.ts";
import type { NodeHooks } from "../replication-hooks.ts";

/** How long a call waits before it responds with "working". This is well within the caller's deadline. */
const responseTimeoutMs = 4000;
/** How long a failure is kept for the caller's next attempt. */
const failureTtlMs = 60_000;
const maxJobs = 64;

interface Job {
  response: Promise<CallResponse<unknown> | StatusError>;
  expiresMs: number;
}

export class StorageCallHandler {
  readonly #store: VolumeStore;
  readonly #clock: Clock;
  readonly #replication: NodeHooks | undefined;
  /** Running operations, and failures that have been neither reported nor expired. */
  readonly #jobs = new Map<string, Job>();

  constructor(store: VolumeStore, clock: Clock, replication?: NodeHooks) {
    this.#replication = replication;
    this.#store = store;
    this.#clock = clock;
  }

  /** Throws BadRequest for an invalid request, and ServiceUnavailable for a failure that may have left data behind. */
  async handle(call: string, request: unknown): Promise<CallResponse<unknown>> {
    if (!isObject(request)) throw new StatusError("BadRequest", "the body is not a JSON object");
    const key = JSON.stringify([call, request]);
    for (const [each, { expiresMs }] of this.#jobs)
      if (expiresMs <= this.#clock.monotonicMs()) this.#jobs.delete(each);
    if (!this.#jobs.has(key) && this.#jobs.size >= maxJobs) return { state: "working" };
    const job = this.#jobs.getOrInsertComputed(key, () => this.#startJob(call, request));
    const timeout = Promise.withResolvers<undefined>();
    const timer = this.#clock.setTimer(responseTimeoutMs, () => timeout.resolve(undefined));
    const response = await Promise.race([job.response, timeout.promise]);
    timer.cancel();
    if (response !== undefined) job.expiresMs = 0;
    if (response instanceof StatusError) throw response;
    return response ?? { state: "working" };
  }

  #startJob(call: string, request: JsonObject): Job {
    const dispatch = (): Promise<unknown> => this.#dispatch(call, request);
    const response = (this.#replication?.handleCall(call, request, dispatch) ?? dispatch()).then(
      (result = null): CallResponse<unknown> => {
        // Do not cache a success: the volume may be removed before the next call.
        job.expiresMs = 0;
        return { state: "done", result };
      },
      (error: unknown): CallResponse<unknown> | StatusError => {
        job.expiresMs = this.#clock.monotonicMs() + failureTtlMs;
        if (error instanceof StatusError) return error;
        return { state: "failed", message: errorMessage(error) };
      },
    );
    const job = { response, expiresMs: Infinity };
    return job;
  }

  #dispatch(call: string, request: JsonObject): Promise<unknown> {
    const store = this.#store;
    switch (call) {
      case "room":
        return store.capacity(parseRequestPlacement(request));
      case "open":
        return store.open(parseId(request), false, []);
      case "close":
        return store.close(parseId(request));
      case "inspect":
        return store.inspect(parseId(request));
      case "inventory":
        return store.inventory();
      case "remove":
        return store.remove(parseId(request), parseKeepFor(request));
      case "untrash":
        return store.untrash(parseId(request));
      case "purge":
        return store.trash.purge(parseId(request));
      case "grow":
        return store.grow(parseId(request), parseSize(request));
      case "snapshot":
        return store.snapshot({
          id: parseId(request),
          owner: parseOwner(request),
          source: parseId(request, "source"),
        });
      case "create":
        return store.create(parseNewVolume(request));
      default:
        throw new StatusError("NotFound", `unknown storage call "${call}"`);
    }
  }
}

export function parseNewVolume(request: JsonObject): NewVolume {
  return {
    id: parseId(request),
    owner: parseOwner(request),
    accessModes: parseAccessModes(request),
    placement: parseRequestPlacement(request),
    sizeBytes: parseSize(request),
    isBlock: request["isBlock"] === true,
    ...("source" in request && { source: parseId(request, "source") }),
  };
}

function parseOwner({ owner }: JsonObject): string {
  return typeof owner === "string" ? owner : "";
}

export function parseId(request: JsonObject, field = "id"): string {
  const id = request[field];
  if (isVolumeId(id)) return id;
  throw new StatusError("BadRequest", `"${field}" is not a valid volume id`);
}

function parseSize({ sizeBytes }: JsonObject): number {
  if (typeof sizeBytes === "number" && sizeBytes > 0) return sizeBytes;
  throw new StatusError("BadRequest", '"sizeBytes" must be a positive number');
}

function parseAccessModes({ accessModes }: JsonObject): string[] | undefined {
  if (v.is(accessModesSchema, accessModes)) return accessModes;
  throw new StatusError("BadRequest", '"accessModes" must be a list of strings');
}

export function parseKeepFor({ keepForMs = 0 }: JsonObject): number {
  if (typeof keepForMs === "number" && Number.isFinite(keepForMs) && keepForMs >= 0) return keepForMs;
  throw new StatusError("BadRequest", '"keepForMs" must be a non-negative number');
}

/** Validates the request's `placement`, which holds the parameters of a StorageClass. */
export function parseRequestPlacement({ placement }: JsonObject): Placement {
  const entries = Object.entries(isObject(placement) ? placement : {}).filter(([, value]) => value !== 1);
  const parsed = parsePlacement(Object.fromEntries(entries.map(([key, value]) => [key, String(value)])));
  if (typeof parsed === "string") throw new StatusError("BadRequest", parsed);
  return parsed;
}
