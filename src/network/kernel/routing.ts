/**
 * Reads the host's devices, addresses, routes, routing rules and neighbours through rtnetlink(7), without starting a
 * process. The constants are from linux/rtnetlink.h, if_link.h, if_addr.h, fib_rules.h and neighbour.h.
 */
import { hasCode } from "#lib/base/errors.ts";
import { addressText } from "./addresses.ts";
import { attributesOf, netlinkRequest } from "./netlink.ts";
import type { Attributes, NetlinkMessage } from "./netlink.ts";
import { KernelSocket } from "./socket.ts";

export interface Routing {
  devices: Device[];
  addresses: Address[];
  routes: Route[];
  /** In the order in which the kernel tries them. */
  rules: Rule[];
  neighbours: Neighbour[];
}

export interface Device {
  name: string;
  index: number;
  mtu: number;
  mac: string | undefined;
  isUp: boolean;
  /** The index of the bridge or bond to which the device belongs. */
  master: number | undefined;
}

export interface Address {
  device: string;
  address: string;
  /** The subnet, with host bits. On a point-to-point link, it is that of the other end. */
  subnet: string;
  metric: number;
}

export interface Route {
  destination: string;
  table: number;
  /** `reject` stands for blackhole, unreachable and prohibit. */
  type: "unicast" | "local" | "reject" | "throw";
  metric: number;
  nextHops: { device: string; gateway: string | undefined }[];
}

export interface Rule {
  priority: number;
  /** CIDRs. Both have the length 0 if the rule does not select by address. */
  source: string;
  destination: string;
  /** True if the rule also needs a mark, device, user, protocol or port that an ordinary packet of the host lacks. */
  isSelective: boolean;
  isInverted: boolean;
  action: "lookup" | "goto" | "nop" | "reject";
  /** The table of a lookup, or the priority of a goto. */
  target: number;
  /** A lookup ignores a result whose prefix is no longer than this. It is -1 if unset. */
  suppressedLength: number;
}

/** An ARP or NDP entry, or an FDB entry, whose address is the tunnel endpoint. */
export interface Neighbour {
  device: string;
  address: string;
  mac: string;
  isPermanent: boolean;
}

export const routingTables = { main: 254, local: 255 };

/** The RTM_GET* message types, and the sizes of their headers. */
const dumps = {
  links: { type: 18, headerBytes: 16 },
  addresses: { type: 22, headerBytes: 8 },
  routes: { type: 26, headerBytes: 12 },
  neighbours: { type: 30, headerBytes: 12 },
  rules: { type: 34, headerBytes: 12 },
};
const families = { all: 0, ipv4: 2, bridge: 7, ipv6: 10 };
const linkAttributes = { mac: 1, name: 3, mtu: 4, master: 10 };
const addressAttributes = { peer: 1, local: 2, metric: 9 };
const routeAttributes = { destination: 1, device: 4, gateway: 5, metric: 6, multipath: 9, table: 15 };
const ruleAttributes = {
  destination: 1,
  source: 2,
  input: 3,
  goto: 4,
  priority: 6,
  mark: 10,
  suppressedLength: 14,
  table: 15,
  users: 20,
};
/** The tunnel ID, output device, VRF, protocol, ports, DSCP and flow label. */
const otherSelectors = [12, 17, 19, 22, 23, 24, 25, 26];
const neighbourAttributes = { address: 1, mac: 2 };
const flags = { deviceUp: 0x1, invertedRule: 0x2, cachedRoute: 0x200, permanentNeighbour: 0x80 };
const routeTypes: Record<number, Route["type"]> = {
  1: "unicast",
  2: "local",
  6: "reject",
  7: "reject",
  8: "reject",
  9: "throw",
};
const ruleActions: Record<number, Rule["action"]> = { 1: "lookup", 2: "goto", 3: "nop" };

type DeviceNamer = (index: number | undefined) => string;

/** Unlike `readRouting`, this takes no longer in a larger cluster. */
export function readDevices(): Device[] {
  using socket = new KernelSocket("route");
  const request = { type: dumps.links.type, header: Buffer.alloc(dumps.links.headerBytes), dump: true };
  return netlinkRequest(socket, request).flatMap(parseDevice).toArray();
}

export function readRouting(): Routing {
  using socket = new KernelSocket("route");
  function dump<T>(
    { type, headerBytes }: typeof dumps.links,
    parse: (message: NetlinkMessage) => T[],
    family = families.all,
  ): T[] {
    const header = Buffer.alloc(headerBytes).fill(family, 0, 1);
    return netlinkRequest(socket, { type, header, dump: true }).flatMap(parse).toArray();
  }
  function dumpRules(): Rule[] {
    try {
      return dump(dumps.rules, (each) => (isIp(each) ? parseRule(each) : []));
    } catch (error) {
      // The kernel was built without policy routing.
      if (hasCode(error, "ENOTSUP")) return [];
      throw error;
    }
  }
  const devices = readDevices();
  const names = new Map<number | undefined, string>(devices.map(({ index, name }) => [index, name]));
  const nameOf: DeviceNamer = (index) => names.get(index) ?? "";
  return {
    devices,
    addresses: dump(dumps.addresses, (each) => (isIp(each) ? parseAddress(each, nameOf) : [])),
    routes: dump(dumps.routes, (each) => (isIp(each) ? parseRoute(each, nameOf) : [])),
    rules: dumpRules(),
    neighbours: [families.all, families.bridge].flatMap((family) =>
      dump(dumps.neighbours, (each) => parseNeighbour(each, nameOf), family),
    ),
  };
}

function parseDevice({ header, attributes }: NetlinkMessage): Device[] {
  return [
    {
      name: attributes.get(linkAttributes.name)!.toString().slice(0, -1),
      index: header.readUInt32LE(4),
      mtu: numberOf(attributes, linkAttributes.mtu) ?? 0,
      mac: attributes.get(linkAttributes.mac)?.toString("hex"),
      isUp: (header.readUInt32LE(8) & flags.deviceUp) !== 0,
      master: numberOf(attributes, linkAttributes.master),
    },
  ];
}

function parseAddress({ header, attributes }: NetlinkMessage, nameOf: DeviceNamer): Address[] {
  const local = attributes.get(addressAttributes.local) ?? attributes.get(addressAttributes.peer);
  if (local === undefined) return [];
  return [
    {
      device: nameOf(header.readUInt32LE(4)),
      address: addressText(local),
      subnet: `${addressText(attributes.get(addressAttributes.peer) ?? local)}/${header[1]}`,
      metric: numberOf(attributes, addressAttributes.metric) ?? 0,
    },
  ];
}

function parseRoute(message: NetlinkMessage, nameOf: DeviceNamer): Route[] {
  const { header, attributes } = message;
  const type = routeTypes[header[7]!];
  if (type === undefined || (header.readUInt32LE(8) & flags.cachedRoute) !== 0) return [];
  const nextHop = (index: number | undefined, own: Attributes): Route["nextHops"][0] => {
    const gateway = own.get(routeAttributes.gateway);
    return { device: nameOf(index), gateway: gateway && addressText(gateway) };
  };
  const nextHops: Route["nextHops"] = [];
  // Each entry is a struct rtnexthop, followed by its attributes.
  for (let rest = attributes.get(routeAttributes.multipath); rest?.length;) {
    const length = rest.readUInt16LE(0);
    nextHops.push(nextHop(rest.readUInt32LE(4), attributesOf(rest.subarray(8, length))));
    rest = rest.subarray(length);
  }
  if (nextHops.length === 0) nextHops.push(nextHop(numberOf(attributes, routeAttributes.device), attributes));
  return [
    {
      destination: cidrOf(message, routeAttributes.destination, header[1]!),
      table: numberOf(attributes, routeAttributes.table) ?? header[4]!,
      type,
      metric: numberOf(attributes, routeAttributes.metric) ?? 0,
      nextHops,
    },
  ];
}

function parseRule(message: NetlinkMessage): Rule[] {
  const { header, attributes } = message;
  const action = ruleActions[header[7]!] ?? "reject";
  const typeOfService = header[3];
  return [
    {
      priority: numberOf(attributes, ruleAttributes.priority) ?? 0,
      source: cidrOf(message, ruleAttributes.source, header[2]!),
      destination: cidrOf(message, ruleAttributes.destination, header[1]!),
      isSelective:
        typeOfService !== 0 ||
        otherSelectors.some((each) => attributes.has(each)) ||
        [ruleAttributes.mark, ruleAttributes.users].some((each) => (numberOf(attributes, each) ?? 0) !== 0) ||
        (attributes.get(ruleAttributes.input)?.toString() ?? "lo\0") !== "lo\0",
      isInverted: (header.readUInt32LE(8) & flags.invertedRule) !== 0,
      action,
      target: numberOf(attributes, action === "goto" ? ruleAttributes.goto : ruleAttributes.table) ?? 0,
      suppressedLength: attributes.get(ruleAttributes.suppressedLength)?.readInt32LE() ?? -1,
    },
  ];
}

function parseNeighbour({ header, attributes }: NetlinkMessage, nameOf: DeviceNamer): Neighbour[] {
  const address = attributes.get(neighbourAttributes.address);
  const mac = attributes.get(neighbourAttributes.mac);
  if (address === undefined || mac === undefined) return [];
  return [
    {
      device: nameOf(header.readUInt32LE(4)),
      address: addressText(address),
      mac: mac.toString("hex"),
      isPermanent: (header.readUInt16LE(8) & flags.permanentNeighbour) !== 0,
    },
  ];
}

function isIp({ family }: NetlinkMessage): boolean {
  return family === families.ipv4 || family === families.ipv6;
}

function cidrOf({ family, attributes }: NetlinkMessage, type: number, length: number): string {
  return `${addressText(attributes.get(type) ?? Buffer.alloc(family === families.ipv4 ? 4 : 16))}/${length}`;
}

function numberOf(attributes: Attributes, type: number): number | undefined {
  return attributes.get(type)?.readUInt32LE();
}
