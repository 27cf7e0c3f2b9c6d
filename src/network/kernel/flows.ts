/**
 * Deletes UDP entries of the kernel's connection tracking; which ones is the caller's decision. The numbers are those of
 * linux/netfilter/nfnetlink_conntrack.h.
 */
import { setImmediate } from "node:timers/promises";

import { ask, attribute, attributesOf, nested } from "./netlink.ts";
import type { Attributes } from "./netlink.ts";
import { KernelSocket } from "./socket.ts";

export interface Address {
  ip: string;
  port: number;
}

export interface Flow {
  /** Where the client sends. */
  destination: Address;
  /** Where that arrives: the same, unless it is rewritten. */
  target: Address;
}

const messages = { get: 0x101, delete: 0x102 };
const ofEntry = { original: 1, reply: 2, id: 12, zone: 18, filter: 25 };
const ofTuple = { ip: 1, protocol: 2 };
const ofProtocol = { number: 1 };
const ofFilter = { originalFlags: 1 };
const ends = { source: { ip: 1, port: 2 }, destination: { ip: 2, port: 3 } };
const filterByProtocol = 1 << 3;
const ipv4 = 2;
const udp = 17;
/** A busy host has some hundred thousand, and this thread serves the API too. */
const entriesPerTurn = 500;

export async function deleteUdpFlows(isStale: (flow: Flow) => boolean): Promise<void> {
  using listing = new KernelSocket("netfilter");
  using deleting = new KernelSocket("netfilter");
  let count = 0;
  const request = { type: messages.get, family: ipv4, dump: true, attributes: onlyUdp() };
  for (const { attributes: entry } of ask(listing, request)) {
    const destination = udpAddress(entry.get(ofEntry.original)!, "destination");
    const target = udpAddress(entry.get(ofEntry.reply)!, "source");
    if (destination && target && isStale({ destination, target })) deleteEntry(deleting, entry);
    if (++count % entriesPerTurn === 0) await setImmediate();
  }
}

/** Kernels before 5.8 overlook this and send all. */
function onlyUdp(): Buffer[] {
  const protocol = attribute(nested | ofTuple.protocol, attribute(ofProtocol.number, Buffer.of(udp)));
  const flags = attribute(ofFilter.originalFlags, Buffer.of(filterByProtocol, 0, 0, 0));
  return [attribute(nested | ofEntry.original, protocol), attribute(nested | ofEntry.filter, flags)];
}

function udpAddress(tuple: Buffer, end: keyof typeof ends): Address | undefined {
  const parts = attributesOf(tuple);
  const protocol = attributesOf(parts.get(ofTuple.protocol)!);
  if (protocol.get(ofProtocol.number)![0] !== udp) return undefined;
  return {
    ip: attributesOf(parts.get(ofTuple.ip)!).get(ends[end].ip)!.join("."),
    port: protocol.get(ends[end].port)!.readUInt16BE(),
  };
}

function deleteEntry(socket: KernelSocket, entry: Attributes): void {
  const attributes = [attribute(nested | ofEntry.original, entry.get(ofEntry.original)!)];
  for (const type of [ofEntry.id, ofEntry.zone])
    if (entry.has(type)) attributes.push(attribute(type, entry.get(type)!));
  try {
    Array.from(ask(socket, { type: messages.delete, family: ipv4, attributes }));
  } catch (error) {
    // It has timed out since it was listed.
    if ((error as NodeJS.ErrnoException).code !== "ENOENT") throw error;
  }
}
