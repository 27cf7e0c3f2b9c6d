/**
 * Lists and deletes conntrack entries. The constants are from linux/netfilter/nfnetlink_conntrack.h.
 */
import { setImmediate } from "node:timers/promises";

import type { IpFamily } from "#kube/kinds/ip-families.ts";
import { hasCode } from "#lib/base/errors.ts";
import { addressText } from "./addresses.ts";
import { netlinkRequest, attribute, attributesOf, nested } from "./netlink.ts";
import type { Attributes } from "./netlink.ts";
import { KernelSocket } from "./socket.ts";

export interface Address {
  ip: string;
  port: number;
}

export interface Flow {
  /** The original destination. */
  destination: Address;
  /** The destination after DNAT. It equals `destination` if the flow is not translated. */
  target: Address;
  /** True if conntrack has seen a reply packet. */
  isAnswered: boolean;
}

/** Filters in the kernel, which skips most of a large table. Older kernels also return entries that do not match. */
export interface FlowFilter {
  family: IpFamily;
  protocol: keyof typeof protocols;
  onlyUnanswered: boolean;
}

const messages = { get: 0x101, delete: 0x102 };
const entryAttr = { original: 1, reply: 2, status: 3, id: 12, zone: 18, filter: 25, statusMask: 26 };
const tupleAttr = { ip: 1, protocol: 2 };
const protocolAttr = { number: 1 };
const filterAttr = { originalFlags: 1 };
const endpointAttr = { source: { IPv4: 1, IPv6: 3, port: 2 }, destination: { IPv4: 2, IPv6: 4, port: 3 } };
const filterByProtocol = 1 << 3;
const families = { IPv4: 2, IPv6: 10 };
const protocols = { tcp: 6, udp: 17, sctp: 132 };
/** IPS_SEEN_REPLY */
const seenReply = 1 << 1;
/** Yield regularly, because a busy host has hundreds of thousands of entries and this thread also serves the API. */
const entriesPerYield = 500;

export async function deleteFlows(filter: FlowFilter, isStale: (flow: Flow) => boolean): Promise<void> {
  using dumpSocket = new KernelSocket("netfilter");
  using deleteSocket = new KernelSocket("netfilter");
  let count = 0;
  const family = families[filter.family];
  const request = { type: messages.get, family, dump: true, attributes: encodeFilter(filter) };
  for (const { attributes: entry } of netlinkRequest(dumpSocket, request)) {
    const destination = addressOf(filter, entry.get(entryAttr.original)!, "destination");
    const target = addressOf(filter, entry.get(entryAttr.reply)!, "source");
    const isAnswered = (entry.get(entryAttr.status)!.readUInt32BE() & seenReply) !== 0;
    if (destination && target && isStale({ destination, target, isAnswered }))
      deleteEntry(deleteSocket, family, entry);
    if (++count % entriesPerYield === 0) await setImmediate();
  }
}

/** Returns the original addresses of the connections that have had a reply. */
export function listAnsweredFlows(
  family: IpFamily,
  protocol: FlowFilter["protocol"],
): { source: string; destination: string }[] {
  using socket = new KernelSocket("netfilter");
  const filter = { family, protocol, onlyUnanswered: false };
  const request = {
    type: messages.get,
    family: families[family],
    dump: true,
    attributes: encodeFilter(filter),
  };
  return [...netlinkRequest(socket, request)].flatMap(({ attributes: entry }) => {
    const source = addressOf(filter, entry.get(entryAttr.original)!, "source")?.ip;
    const destination = addressOf(filter, entry.get(entryAttr.original)!, "destination")?.ip;
    const isAnswered = (entry.get(entryAttr.status)!.readUInt32BE() & seenReply) !== 0;
    return source && destination && isAnswered ? { source, destination } : [];
  });
}

/** The kernel filters by protocol since Linux 5.8, and by status since 5.15. */
function encodeFilter(filter: FlowFilter): Buffer[] {
  const number = attribute(protocolAttr.number, Buffer.of(protocols[filter.protocol]));
  const protocol = attribute(nested | tupleAttr.protocol, number);
  const flags = attribute(filterAttr.originalFlags, Buffer.of(filterByProtocol, 0, 0, 0));
  const status = [
    attribute(entryAttr.status, Buffer.alloc(4)),
    attribute(entryAttr.statusMask, Buffer.of(0, 0, 0, seenReply)),
  ];
  return [
    attribute(nested | entryAttr.original, protocol),
    attribute(nested | entryAttr.filter, flags),
    ...(filter.onlyUnanswered ? status : []),
  ];
}

function addressOf(filter: FlowFilter, tuple: Buffer, side: keyof typeof endpointAttr): Address | undefined {
  const parts = attributesOf(tuple);
  const protocol = attributesOf(parts.get(tupleAttr.protocol)!);
  if (protocol.get(protocolAttr.number)![0] !== protocols[filter.protocol]) return undefined;
  return {
    ip: addressText(attributesOf(parts.get(tupleAttr.ip)!).get(endpointAttr[side][filter.family])!),
    port: protocol.get(endpointAttr[side].port)!.readUInt16BE(),
  };
}

function deleteEntry(socket: KernelSocket, family: number, entry: Attributes): void {
  const attributes = [attribute(nested | entryAttr.original, entry.get(entryAttr.original)!)];
  for (const type of [entryAttr.id, entryAttr.zone])
    if (entry.has(type)) attributes.push(attribute(type, entry.get(type)!));
  try {
    Array.from(netlinkRequest(socket, { type: messages.delete, family, attributes }));
  } catch (error) {
    // The entry expired after it was listed.
    if (!hasCode(error, "ENOENT")) throw error;
  }
}
