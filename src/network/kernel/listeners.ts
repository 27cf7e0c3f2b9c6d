/**
 * Finds the ports on which host processes listen at the node's addresses, so that Services do not take them over. Reads
 * the socket tables in /proc/net.
 */
import { existsSync } from "node:fs";
import { readFile } from "node:fs/promises";

import { canonicalAddress } from "#kube/kinds/canonical-address.ts";
import { portName } from "#kube/contracts/load-balancing.ts";
import { addressText } from "./addresses.ts";

/** TCP_LISTEN for TCP, and TCP_CLOSE, which is the state of an unconnected UDP socket. */
const listeningStates = { TCP: "0A", UDP: "07" };

/** A closed port stays reserved this long, for a process that is restarting or that starts after Trivet at boot. */
const reservedMs = 20_000;

export class HostListeners {
  /** When each port was first found closed, or Infinity while it is in use. */
  readonly #closedAtMs: Map<string, number>;

  /** `previousPorts` are the ports that the previous Trivet process last found in use. */
  constructor(previousPorts: readonly string[]) {
    this.#closedAtMs = new Map(previousPorts.map((port) => [port, Infinity]));
  }

  /** Returns those of `ports` that are in use or still reserved. Ports are written as "22/TCP". */
  async filterBusy(ports: readonly string[], addresses: readonly string[], nowMs: number): Promise<string[]> {
    const listening = new Set(ports.length === 0 ? [] : await readListeners(addresses));
    return ports.filter((port) => {
      if (listening.has(port)) this.#closedAtMs.set(port, Infinity);
      else if (this.#closedAtMs.get(port) === Infinity) this.#closedAtMs.set(port, nowMs);
      return nowMs - (this.#closedAtMs.get(port) ?? -Infinity) < reservedMs;
    });
  }
}

async function readListeners(addresses: readonly string[]): Promise<string[]> {
  const found: string[][] = [];
  for (const protocol of ["TCP", "UDP"] as const)
    for (const path of ["", "6"].map((suffix) => `/proc/net/${protocol.toLowerCase()}${suffix}`))
      if (existsSync(path)) found.push(parseListeners(await readFile(path, "utf8"), protocol, addresses));
  return found.flat();
}

export function parseListeners(
  table: string,
  protocol: "TCP" | "UDP",
  addresses: readonly string[],
): string[] {
  const listeningSocket = new RegExp(`^ *\\d+: (\\w+):(\\w{4}) \\S+ ${listeningStates[protocol]} `, "gm");
  return [...table.matchAll(listeningSocket)].flatMap(([, hexAddress, port]) => {
    // Some runtimes, such as Java, listen on IPv4-mapped addresses like ::ffff:192.0.2.7.
    const address = canonicalAddress(addressText(Buffer.from(hexAddress!, "hex").swap32()));
    const coversNodeAddress = ["0.0.0.0", "::", ...addresses].includes(address);
    return coversNodeAddress ? portName({ port: Number.parseInt(port!, 16), protocol }) : [];
  });
}
