/**
 * Tells whether devices, addresses, routes or routing rules have changed, from the kernel's rtnetlink notifications.
 * While nothing changes, a query is one system call.
 */
import { hasCode } from "#lib/base/errors.ts";
import { attribute, netlinkRequest } from "./netlink.ts";
import { KernelSocket } from "./socket.ts";

/** The RTNLGRP_* numbers of links, neighbours, and each family's addresses, routes and rules. */
const groups = [1, 3, 5, 7, 8, 9, 11, 19];
/** SOL_NETLINK and NETLINK_ADD_MEMBERSHIP */
const addMembership = { level: 270, option: 1 };
/** RTM_NEWNEIGH, RTM_DELNEIGH and RTM_GETNEIGH */
const neighbourMessages = [28, 29, 30];
/** RTM_GETLINK, the size of its header, and IFLA_IFNAME */
const getLink = { type: 18, headerBytes: 16, name: 3 };
/** With this many notifications in the queue, the kernel may have dropped others. */
const backlogMax = 32;

export class RoutingWatch implements Disposable {
  readonly #socket = new KernelSocket("route");
  /** Only the headers of a notification are read. */
  readonly #message = Buffer.from(new ArrayBuffer(24));
  readonly #sender = Buffer.from(new ArrayBuffer(12));
  readonly #device: string;
  #deviceIndex: number | undefined;
  #version = 0;
  #takenVersion = -1;
  #isClosed = false;

  /** Neighbour and FDB entries count only on `device`, because those of a LAN change all the time. */
  constructor(device: string) {
    this.#device = device;
    // The request also binds the socket. An unbound socket receives no notifications.
    this.#deviceIndex = indexOf(device, this.#socket);
    for (const group of groups)
      this.#socket.setOption(addMembership.option, Buffer.of(group, 0, 0, 0), addMembership.level);
  }

  /** Returns a number that increases with changes. */
  version(): number {
    let hasChanged = false;
    for (let count = 1; this.#socket.tryReceive(this.#message, this.#sender); count++)
      hasChanged ||=
        count >= backlogMax ||
        !neighbourMessages.includes(this.#message.readUInt16LE(4)) ||
        this.#message.readUInt32LE(20) === this.#deviceIndex;
    if (hasChanged) {
      this.#version++;
      using socket = new KernelSocket("route");
      this.#deviceIndex = indexOf(this.#device, socket);
    }
    return this.#version;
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
