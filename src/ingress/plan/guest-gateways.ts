/**
 * Regular Gateways share the nodes' IP addresses. A Gateway that cannot, for example because of a listener conflict,
 * gets its own Service, which has only a cluster IP until a load balancer is set up. To keep such a Gateway reachable
 * from outside, this file also serves it on the node addresses, as a "guest". A guest gets only those route hostnames
 * that no older Gateway and no other guest already serves there.
 */
import type { Draft } from "./draft.ts";
import type { Gateway } from "./gateway-api.ts";
import { certificateFor } from "./listeners.ts";
import type { EvaluatedListener } from "./listeners.ts";
import { anyHostname, covers, coveringHostnames } from "./patterns.ts";
import { oldestFirst } from "./view.ts";

export class GuestGateways {
  readonly #draft: Draft;
  /** Both maps are keyed by "PORT HOSTNAME". They hold the oldest regular Gateway and the guest for that key. */
  readonly #regular = new Map<string, Gateway>();
  readonly #guests = new Map<string, Gateway>();

  constructor(draft: Draft) {
    this.#draft = draft;
  }

  /** Records the hostnames of a Gateway that shares the node addresses. Call this for all of them before `admit`. */
  recordRegular(gateway: Gateway, port: number, hostnames: readonly string[]): void {
    for (const hostname of hostnames) {
      const key = `${port} ${hostname}`;
      if (hostname !== anyHostname && !this.#hasOlderRegular(key, gateway)) this.#regular.set(key, gateway);
    }
  }

  /** Returns the hostnames that the guest may serve, and opens their port. */
  admit(
    gateway: Gateway,
    { spec, certificates, except }: EvaluatedListener,
    hostnames: readonly string[],
  ): string[] {
    const { port, protocol } = spec;
    const { ports, grantedPorts, owners } = this.#draft;
    const isTls = protocol !== "HTTP";
    if (ports.has(port) ? ports.get(port)?.isTls !== isTls : !grantedPorts.has(port)) return [];
    const isFree = (hostname: string): boolean =>
      coveringHostnames(hostname).every((each) => {
        const key = `${port} ${each}`;
        const competitors = [
          this.#hasOlderRegular(key, gateway) && this.#regular.get(key),
          this.#guests.get(key),
        ];
        // A competing Gateway may have been edited to add the hostname after this Gateway's namespace claimed it.
        return competitors.every(
          (competitor) =>
            !competitor ||
            competitor === gateway ||
            (each === hostname && owners.compare(each, gateway, competitor) < 0),
        );
      });
    const belongsToListener = (hostname: string): boolean => !except.some((other) => covers(other, hostname));
    const admitted = hostnames.filter(
      (each) => each !== anyHostname && belongsToListener(each) && isFree(each),
    );
    for (const hostname of admitted) {
      this.#guests.set(`${port} ${hostname}`, gateway);
      this.#draft.open(port, isTls);
      if (protocol !== "HTTPS" || !this.#draft.checkTlsOwnership(gateway, hostname)) continue;
      const { secretKey, pair } = certificateFor(certificates, hostname);
      this.#draft.addServerName(port, hostname, { certificate: secretKey }, pair);
    }
    return admitted;
  }

  #hasOlderRegular(key: string, gateway: Gateway): boolean {
    const regular = this.#regular.get(key);
    return regular !== undefined && oldestFirst(regular, gateway) < 0;
  }
}
