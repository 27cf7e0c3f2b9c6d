/** Connects a responder to the sockets of one network interface. */
import type { Packet } from "dns-packet";
import { systemRandom } from "#lib/async/system-clock.ts";
import { errorMessage } from "#lib/base/errors.ts";
import type { Clock } from "#lib/base/ports.ts";
import { familyOf } from "#kube/kinds/ip-families.ts";
import type { IpFamily } from "#kube/kinds/ip-families.ts";
import { Responder } from "./responder.ts";
import type { Endpoint } from "./responder.ts";
import { openMdnsSocket } from "./socket.ts";
import type { MdnsSocket } from "./socket.ts";

export interface InterfaceConfig {
  cluster: string;
  device: string;
  index: number;
  subnets: string[];
  /** One of the host's addresses for each IP family in which to answer. */
  addresses: string[];
}

export class MdnsInterface {
  readonly responder: Responder;
  readonly device: string;
  readonly #onChange: () => void;
  readonly #sockets = new Map<IpFamily, MdnsSocket>();
  readonly #sendErrors = new Map<IpFamily, string>();

  /** `onChange` is called when the conflicts or the errors change. Throws if a socket cannot be opened. */
  constructor({ cluster, device, subnets, addresses }: InterfaceConfig, clock: Clock, onChange: () => void) {
    this.device = device;
    this.#onChange = onChange;
    this.responder = new Responder({
      cluster,
      subnets,
      clock,
      random: systemRandom,
      send: (packet, to) => this.#send(packet, to),
      onConflictsChange: onChange,
    });
    try {
      for (const address of addresses)
        this.#sockets.set(
          familyOf(address),
          openMdnsSocket({ device, address, clock }, (packet, from) => this.responder.receive(packet, from)),
        );
    } catch (cause) {
      void this.close();
      throw new Error(`failed to listen on ${device}: ${errorMessage(cause)}`, { cause });
    }
  }

  get errors(): string[] {
    return [...this.#sendErrors.values()].map((each) => `failed to send on ${this.device}: ${each}`);
  }

  async close(): Promise<void> {
    this.responder.close();
    await Promise.all(this.#sockets.values().map((socket) => socket.close()));
  }

  #send(packet: Packet, to: Endpoint | undefined): void {
    // A unicast response that cannot be sent counts as packet loss.
    if (to !== undefined) return void this.#sockets.get(familyOf(to.address))?.send(packet, to);
    for (const [family, socket] of this.#sockets)
      void socket.send(packet).then((error) => {
        const before = this.#sendErrors.get(family);
        if (error) this.#sendErrors.set(family, error.message);
        else this.#sendErrors.delete(family);
        // Silence after a probe that was never sent does not show that the name is free.
        if (error && packet.type === "query") this.responder.probeAgain();
        if (before !== error?.message) this.#onChange();
      });
  }
}
