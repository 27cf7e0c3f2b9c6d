/**
 * Tells whether devices, addresses, routes or routing rules have changed, from the kernel's rtnetlink notifications.
 * While nothing changes, a query is one system call. A pod that starts or stops is not a change of the routing.
 */
import { hasCode } from "#lib/base/errors.ts";
import { attribute, attributesOf, netlinkRequest } from "./netlink.ts";
import type { Attributes } from "./netlink.ts";
import { KernelSocket } from "./socket.ts";

/** The RTNLGRP_* numbers of links, neighbours, and each family's addresses, routes and rules. */
const groups = [1, 3, 5, 7, 8, 9, 11, 19];
/** SOL_NETLINK, NETLINK_ADD_MEMBERSHIP and NETLINK_NO_ENOBUFS */
const netlinkOptions = { level: 270, addMembership: 1, hideOverflow: 5 };
/** SOL_SOCKET, SO_MEMINFO, and the offset of SK_MEMINFO_DROPS in its result */
const memoryInfo = { level: 1, option: 55, dropsAt: 32 };
/** Each kind has four consecutive message types. These are RTM_NEWLINK, RTM_NEWADDR, RTM_NEWROUTE and RTM_NEWNEIGH. */
const kinds = { link: 16, address: 20, route: 24, neighbour: 28 };
/** AF_INET6, RT_SCOPE_LINK, the size of struct rtmsg, and RTA_DST */
const ipv6 = { family: 10, linkScope: 253, routeHeaderBytes: 12, destination: 1 };
/** IFLA_EVENT and IFLA_EVENT_FEATURES. A bridge sends this event whenever it gains or loses a port. */
const featureEvent = { attribute: 44, value: 2 };
/** The bridge plugin gives a pod's device such a name. */
const podDeviceName = /^veth[\da-f]{8}\0/;
/** RTM_GETLINK, the size of its header, and IFLA_IFNAME */
const getLink = { type: 18, headerBytes: 16, name: 3 };

export class RoutingWatch implements Disposable {
  readonly #socket = new KernelSocket("route");
  /** Only the start of a notification is read. */
  readonly #message = Buffer.from(new ArrayBuffer(512));
  readonly #sender = Buffer.from(new ArrayBuffer(12));
  readonly #device: string;
  #deviceIndex: number | undefined;
  #version = 0;
  #podDeviceVersion = 0;
  #drops = 0;
  #takenVersion = -1;
  #isClosed = false;

  /** Neighbour and FDB entries count only on `device`, because those of a LAN change all the time. */
  constructor(device: string) {
    this.#device = device;
    // The request also binds the socket. An unbound socket receives no notifications.
    this.#deviceIndex = indexOf(device, this.#socket);
    const { level, addMembership, hideOverflow } = netlinkOptions;
    this.#socket.setOption(hideOverflow, Buffer.of(1, 0, 0, 0), level);
    for (const group of groups) this.#socket.setOption(addMembership, Buffer.of(group, 0, 0, 0), level);
  }

  /** Returns a number that increases with changes. */
  version(): number {
    let [hasChanged, hasReceived] = [false, false];
    while (this.#socket.tryReceive(this.#message, this.#sender)) {
      hasReceived = true;
      if (isAboutPodDevice(this.#message)) this.#podDeviceVersion++;
      else hasChanged ||= affectsRouting(this.#message, this.#deviceIndex);
    }
    if (hasReceived && this.#takeOverflow()) hasChanged = true;
    if (hasChanged) {
      this.#version++;
      using socket = new KernelSocket("route");
      this.#deviceIndex = indexOf(this.#device, socket);
    }
    return this.#version;
  }

  /** Like `version`, but also increases when a pod's device changes. */
  deviceVersion(): number {
    return this.version() + this.#podDeviceVersion;
  }

  /** Returns true at the first call, and if something has changed since the previous one. */
  takeChange(): boolean {
    const previous = this.#takenVersion;
    this.#takenVersion = this.version();
    return this.#takenVersion !== previous;
  }

  [Symbol.dispose](): void {
    if (!this.#isClosed) this.#socket[Symbol.dispose]();
    this.#isClosed = true;
  }

  /** Returns true if the kernel has dropped notifications since the previous call. */
  #takeOverflow(): boolean {
    const info = Buffer.from(new ArrayBuffer(memoryInfo.dropsAt + 4));
    this.#socket.readOption(memoryInfo.level, memoryInfo.option, info);
    const previous = this.#drops;
    this.#drops = info.readUInt32LE(memoryInfo.dropsAt);
    return this.#drops !== previous;
  }
}

function isAboutPodDevice(message: Buffer): boolean {
  if (kindOf(message) !== kinds.link) return false;
  const attributes = attributesIn(message, getLink.headerBytes);
  return (
    podDeviceName.test(attributes.get(getLink.name)?.toString("latin1") ?? "") ||
    attributes.get(featureEvent.attribute)?.equals(Buffer.of(featureEvent.value, 0, 0, 0)) === true
  );
}

/** The kernel gives each new device a link-local address, and routes for link-local and multicast addresses. */
function affectsRouting(message: Buffer, deviceIndex: number | undefined): boolean {
  const [kind, header] = [kindOf(message), message.subarray(16)];
  if (kind === kinds.neighbour) return header.readUInt32LE(4) === deviceIndex;
  if (header[0] !== ipv6.family) return true;
  if (kind === kinds.address) return header[3] !== ipv6.linkScope;
  if (kind !== kinds.route) return true;
  const destination = attributesIn(message, ipv6.routeHeaderBytes).get(ipv6.destination);
  return !/^(fe80|ff00)/.test(destination?.toString("hex") ?? "");
}

/** Omits the attributes that did not fit into the buffer. `headerBytes` is the size of the header after netlink's own. */
function attributesIn(message: Buffer, headerBytes: number): Attributes {
  return attributesOf(message.subarray(16 + headerBytes, message.readUInt32LE(0)));
}

function kindOf(message: Buffer): number {
  return message.readUInt16LE(4) & ~3;
}

function indexOf(device: string, socket: KernelSocket): number | undefined {
  const attributes = [attribute(getLink.name, Buffer.from(`${device}\0`))];
  const request = { type: getLink.type, header: Buffer.alloc(getLink.headerBytes), attributes };
  try {
    return netlinkRequest(socket, request).toArray()[0]?.header.readUInt32LE(4);
  } catch (error) {
    if (hasCode(error, "ENODEV")) return undefined;
    throw error;
  }
}
