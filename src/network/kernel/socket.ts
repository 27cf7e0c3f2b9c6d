/**
 * Sockets by which the kernel itself is asked, which Node has no API for: opened through the C library. They spare
 * the host the tools `conntrack` and `ethtool`, and the node a process for each look at the firewall. The only place
 * of this room with foreign calls; numbers and layouts are those of Linux on x64 and arm64, which agree.
 */
import { dlopen, getInt32 } from "node:ffi";
import { closeSync } from "node:fs";
import { getSystemErrorName } from "node:util";

const { functions: libc } = dlopen(null, {
  socket: { arguments: ["int32", "int32", "int32"], return: "int32" },
  ioctl: { arguments: ["int32", "uint64", "buffer"], return: "int32" },
  getsockopt: { arguments: ["int32", "int32", "int32", "buffer", "buffer"], return: "int32" },
  setsockopt: { arguments: ["int32", "int32", "int32", "buffer", "uint32"], return: "int32" },
  sendto: { arguments: ["int32", "buffer", "uint64", "int32", "buffer", "uint32"], return: "int64" },
  recvfrom: { arguments: ["int32", "buffer", "uint64", "int32", "buffer", "buffer"], return: "int64" },
  __errno_location: { arguments: [], return: "pointer" },
});
const addressLength = Buffer.from(new ArrayBuffer(4));
const errnoAddress = libc.__errno_location();

const kinds = {
  /** AF_NETLINK, SOCK_RAW, NETLINK_NETFILTER */
  netfilter: [16, 3, 12],
  /** AF_NETLINK, SOCK_RAW, NETLINK_ROUTE */
  route: [16, 3, 0],
  /** AF_PACKET, SOCK_DGRAM, ETH_P_ARP in the network's byte order */
  arp: [17, 2, 0x0608],
  /** AF_INET, SOCK_RAW, IPPROTO_RAW: receives nothing. */
  ip: [2, 3, 255],
  /** AF_INET, SOCK_RAW, IPPROTO_ICMP */
  icmp: [2, 3, 1],
  /** The same two with AF_INET6. */
  ip6: [10, 3, 255],
  icmp6: [10, 3, 58],
} as const;
/** SOCK_CLOEXEC and SOCK_NONBLOCK: no call may hold up the thread. */
const socketFlags = 0x80000 | 0x800;

export class KernelSocket implements Disposable {
  readonly descriptor: number;

  constructor(kind: keyof typeof kinds) {
    const [domain, type, protocol] = kinds[kind];
    this.descriptor = checked("socket", libc.socket(domain, type | socketFlags, protocol));
  }

  control(request: bigint, argument: Buffer): void {
    checked("ioctl", libc.ioctl(this.descriptor, request, argument));
  }

  /** `value` holds the question, and afterwards the answer. */
  readOption(level: number, option: number, value: Buffer): void {
    const length = Buffer.alloc(4);
    length.writeUInt32LE(value.length);
    checked("getsockopt", libc.getsockopt(this.descriptor, level, option, value, length));
  }

  /** An option of the level SOL_SOCKET, unless another is named. */
  setOption(option: number, value: Buffer, level = 1): void {
    checked("setsockopt", libc.setsockopt(this.descriptor, level, option, value, value.length));
  }

  /** Sends a datagram. One that the kernel refuses, for want of a route or by a firewall's rule, is lost like any other. */
  offer(datagram: Buffer, address: Buffer): void {
    libc.sendto(this.descriptor, datagram, BigInt(datagram.length), 0, address, address.length);
  }

  /** Reads a datagram and its sender; false if none is there, which `readSync` would tell by a costly exception. */
  take(into: Buffer, sender: Buffer): boolean {
    addressLength.writeUInt32LE(sender.length);
    return libc.recvfrom(this.descriptor, into, BigInt(into.length), 0, sender, addressLength) > 0n;
  }

  [Symbol.dispose](): void {
    closeSync(this.descriptor);
  }
}

/** With a `code` such as ENOENT, as Node's own errors have. */
export function systemError(call: string, errno: number): NodeJS.ErrnoException {
  const code = getSystemErrorName(-errno);
  return Object.assign(new Error(`${call}: ${code}`), { code });
}

function checked(call: string, result: number): number {
  if (result < 0) throw systemError(call, getInt32(errnoAddress));
  return result;
}
