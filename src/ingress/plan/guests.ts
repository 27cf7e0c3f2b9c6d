/**
 * A Gateway whose own address is inside the cluster would be of no use on the first day. So the nodes' addresses serve it too, for
 * those hostnames of its routes that no other Gateway's routes have there.
 */
import { portsMax } from "./draft.ts";
import type { Draft } from "./draft.ts";
import type { Gateway } from "./gateway-api.ts";
import { certificateFor } from "./listeners.ts";
import type { JudgedListener } from "./listeners.ts";
import { anyHostname, widenings } from "./patterns.ts";

export class Guests {
  readonly #draft: Draft;
  /** By port and hostname. */
  readonly #hosts = new Map<string, Gateway>();

  constructor(draft: Draft) {
    this.#draft = draft;
  }

  /** For all that is served at the nodes' addresses by right, before any guest is admitted. */
  note(gateway: Gateway, port: number, hostnames: readonly string[]): void {
    for (const hostname of hostnames)
      if (hostname !== anyHostname) this.#hosts.getOrInsert(`${port} ${hostname}`, gateway);
  }

  /** Returns those of the hostnames that are to be served, and has opened their port. */
  admit(gateway: Gateway, { spec, certificates }: JudgedListener, hostnames: readonly string[]): string[] {
    const { port, protocol } = spec;
    const { ports } = this.#draft;
    const isTls = protocol !== "HTTP";
    if (ports.has(port) ? ports.get(port)?.isTls !== isTls : ports.size >= portsMax) return [];
    const isFree = (hostname: string): boolean =>
      widenings(hostname).every((each) => (this.#hosts.get(`${port} ${each}`) ?? gateway) === gateway);
    const admitted = hostnames.filter((each) => each !== anyHostname && isFree(each));
    this.note(gateway, port, admitted);
    for (const hostname of admitted) {
      this.#draft.open(port, isTls);
      if (protocol !== "HTTPS" || !this.#draft.mayDecide(gateway, hostname)) continue;
      const { secretKey, pair } = certificateFor(certificates, hostname);
      this.#draft.addServerName(port, hostname, { certificate: secretKey }, pair);
    }
    return admitted;
  }
}
