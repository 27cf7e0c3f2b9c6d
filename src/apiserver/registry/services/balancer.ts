/**
 * Chooses the endpoint for the API server's own calls to a Service. These calls bypass the service proxy, so the
 * balancer itself avoids unreachable nodes, long before EndpointSlices are updated. If every endpoint seems
 * unreachable, all of them are still used.
 */
import { assert } from "#lib/base/assert.ts";
import { joinHostPort } from "#lib/base/host-port.ts";
import type { AvoidedAddresses } from "#lib/base/ports.ts";
import type { Endpoint } from "./endpoints.ts";

/** A request or a connection. */
interface Destroyable {
  destroy(error: Error): unknown;
  once(event: "close", listener: () => void): unknown;
}

/**
 * Makes one call to an endpoint. A request or connection that is passed to `guard` is destroyed if its node becomes
 * unreachable while another endpoint is available, even after the response has started.
 */
type Attempt<T> = (endpoint: Endpoint, guard: (connection: Destroyable) => void) => Promise<T>;

export class Balancer {
  readonly #avoided: AvoidedAddresses | undefined;
  readonly #checkHost: ((host: string) => void) | undefined;
  /** Round-robin ensures that an endpoint that has failed undetected does not get every call. */
  #nextIndex = 0;

  constructor(avoided?: AvoidedAddresses, checkHost?: (host: string) => void) {
    this.#checkHost = checkHost;
    this.#avoided = avoided;
  }

  /** Retries a repeatable call on another endpoint if its node becomes unreachable before the response arrives. */
  async call<T>(
    endpoints: readonly Endpoint[],
    options: { repeatable: boolean },
    attempt: Attempt<T>,
  ): Promise<T> {
    const reachable = endpoints.filter((each) => this.#isReachable(each));
    const candidates = reachable.length > 0 ? reachable : endpoints;
    const chosen = candidates[this.#nextIndex++ % candidates.length];
    assert(chosen !== undefined, "a call needs at least one endpoint");
    this.#checkHost?.(chosen.host);
    let isLost = false;
    const guard = (connection: Destroyable): void => {
      const stop = this.#avoided?.onAvoidance(() => {
        if (this.#isReachable(chosen) || !endpoints.some((each) => this.#isReachable(each))) return;
        isLost = true;
        connection.destroy(
          new Error(`read tcp ${joinHostPort(chosen.host, chosen.port)}: read: no route to host`),
        );
      });
      if (stop) connection.once("close", stop);
    };
    try {
      return await attempt(chosen, guard);
    } catch (error) {
      if (!isLost || !options.repeatable) throw error;
      return this.call(
        endpoints.filter((each) => each !== chosen),
        options,
        attempt,
      );
    }
  }

  #isReachable({ host }: Endpoint): boolean {
    return this.#avoided?.avoidance.covers(host) !== true;
  }
}
