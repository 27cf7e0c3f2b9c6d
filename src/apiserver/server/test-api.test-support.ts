/** The real API server on a memory backend, for tests of its clients. Tests can store any object and inject faults. */
import assert from "node:assert/strict";
import { systemClock } from "#lib/async/system-clock.ts";
import { MemoryBackend } from "#lib/backend/memory-backend.ts";
import type { StatusError } from "#lib/base/errors.ts";
import type { HttpHandler, HttpRequest } from "#lib/base/http.ts";
import type { Clock } from "#lib/base/ports.ts";
import { createClient } from "#kube/client/client.ts";
import type { ApiClient } from "#kube/client/types.ts";
import { allKinds } from "#kube/kinds/all.ts";
import type { KubeObject } from "#kube/kinds/object.ts";
import type { StoredResource } from "#apiserver/registry/registry.ts";
import { testServer } from "./server.test-support.ts";
import type { ApiServer } from "./server.ts";

const administrator = { name: "admin", groups: ["system:masters"] };

/** Its timers do not keep the process alive, so a test need not close the server. */
export const backgroundClock: Clock = {
  ...systemClock,
  setTimer(delayMs, callback) {
    const timer = systemClock.setTimer(delayMs, callback);
    timer.unref?.();
    return timer;
  },
};

/**
 * Starts with only the system namespaces. A resource is named by its plural, and an object by "NAME" or "NAMESPACE/NAME".
 */
export class TestApi {
  readonly backend = new MemoryBackend();
  /** The requests so far, as "METHOD path?query". */
  readonly requests: string[] = [];
  /** Called for each request. If it returns an error, the request fails with that error. */
  fault: ((request: HttpRequest) => StatusError | undefined) | undefined;
  /** Acts as an administrator. */
  readonly client: ApiClient = createClient({ transport: (each) => this.handler(each), userAgent: "test" });
  readonly #server: ApiServer;
  readonly #namespaces = new Set<string>();
  readonly #watches = new Set<AbortController>();

  constructor(clock = backgroundClock) {
    this.#server = testServer({ backend: this.backend, clock, bootstrap: false });
    for (const name of ["default", "kube-system", "kube-node-lease"]) this.#ensureNamespace(name);
    void this.#server.ready();
  }

  readonly handler: HttpHandler = async (request) => {
    const { method, path, query, user = administrator } = request;
    this.requests.push(`${method} ${path}${query === "" ? "" : `?${query}`}`);
    const fault = this.fault?.(request);
    if (fault)
      return { status: fault.code, headers: {}, body: Buffer.from(JSON.stringify(fault.toStatus())) };
    if (!new URLSearchParams(query).has("watch")) return this.#server.handler({ ...request, user });
    const watch = new AbortController();
    const signal = AbortSignal.any([request.signal, watch.signal]);
    const response = await this.#server.handler({ ...request, user, signal });
    if (response.status === 200 && !signal.aborted) this.#watches.add(watch);
    signal.addEventListener("abort", () => this.#watches.delete(watch));
    return response;
  };

  /** The number of watches that the client has not closed. */
  get watchCount(): number {
    return this.#watches.size;
  }

  /**
   * Writes an object and its namespace to the backend, without defaults, validation or admission. The object may
   * therefore be incomplete and have a status. Its UID defaults to its name.
   */
  put<T extends KubeObject>(plural: string, object: T): T {
    const { name = "", namespace, uid = name } = object.metadata;
    if (plural === "namespaces") this.#namespaces.add(name);
    if (namespace !== undefined) this.#ensureNamespace(namespace);
    const { keyPrefix, codec } = this.#stored(plural);
    const key = keyPrefix + (namespace === undefined ? name : `${namespace}/${name}`);
    const stored = { ...object, metadata: { ...object.metadata, uid } };
    const success = [{ type: "put", key, value: codec.encode(stored) } as const];
    void this.backend.transact({ compare: [], success, failure: [] });
    return stored;
  }

  /** Deletes an object from the backend, regardless of its finalizers and grace period. */
  remove(plural: string, name: string): void {
    const key = this.#stored(plural).keyPrefix + name;
    void this.backend.transact({ compare: [], success: [{ type: "delete", key }], failure: [] });
  }

  /** Reads the server's watch cache. */
  get(plural: string, name: string): KubeObject | undefined {
    const { keyPrefix, cache } = this.#stored(plural);
    return cache.find(keyPrefix + name)?.resident?.decode();
  }

  /** Ends all watches, as if the server had stopped. */
  breakWatches(): void {
    for (const watch of this.#watches) watch.abort();
  }

  #ensureNamespace(name: string): void {
    if (!this.#namespaces.has(name))
      this.put("namespaces", { metadata: { name }, spec: {}, status: { phase: "Active" } });
  }

  #stored(plural: string): StoredResource {
    const kind = allKinds.find((each) => each.plural === plural);
    const stored = kind && this.#server.registry.find(kind.group, kind.version, plural)?.stored;
    assert.ok(stored, `${plural} is not a stored resource`);
    return stored;
  }
}
