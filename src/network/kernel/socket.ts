/**
 * Opens netlink, packet and raw sockets through libc, because Node has no API for them. With these, the host needs
 * neither `conntrack` nor `ethtool`, and polling the firewall starts no process. This is the module's only file with
 * FFI calls. Constants and layouts are those of Linux, and are the same on x64 and arm64.
 */
import { dlopen, getInt32 } from "node:ffi";
import { closeSync } from "node:fs";
import { getSystemErrorName } from "node:util";

const { functions: libc } = dlopen(null, {
  socket: { arguments: ["int32", "int32", "int32"], return: "int32" },
  bind: { arguments: ["int32", "buffer", "uint32"], return: "int32" },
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
  /** AF_PACKET, SOCK_DGRAM, ETH_P_ARP in network byte order */
  arp: [17, 2, 0x0608],
  /** AF_INET, SOCK_RAW, IPPROTO_RAW: receives nothing. */
  ip: [2, 3, 255],
  /** AF_INET, SOCK_RAW, IPPROTO_ICMP */
  icmp: [2, 3, 1],
  /** The AF_INET6 equivalents of `ip` and `icmp`. */
  ip6: [10, 3, 255],
  icmp6: [10, 3, 58],
  /** AF_INET or AF_INET6, SOCK_DGRAM */
  udp: [2, 2, 0],
  udp6: [10, 2, 0],
} as const;
/** SOCK_CLOEXEC and SOCK_NONBLOCK. No call may block the thread. */
const socketFlags = 0x80000 | 0x800;

export class KernelSocket implements Disposable {
  readonly descriptor: number;

  constructor(kind: keyof typeof kinds) {
    const [domain, type, protocol] = kinds[kind];
    this.descriptor = checked("socket", libc.socket(domain, type | socketFlags, protocol));
  }

  bind(address: Buffer): void {
    checked("bind", libc.bind(this.descriptor, address, address.length));
  }

  ioctl(request: bigint, argument: Buffer): void {
    checked("ioctl", libc.ioctl(this.descriptor, request, argument));
  }

  /** Calls getsockopt(2). `value` holds the input and is overwritten with the result. */
  readOption(level: number, option: number, value: Buffer): void {
    const length = Buffer.alloc(4);
    length.writeUInt32LE(value.length);
    checked("getsockopt", libc.getsockopt(this.descriptor, level, option, value, length));
  }

  /** Calls setsockopt(2). The default level is SOL_SOCKET. */
  setOption(option: number, value: Buffer, level = 1): void {
    checked("setsockopt", libc.setsockopt(this.descriptor, level, option, value, value.length));
  }

  /** Sends a datagram. An error, such as a missing route or a firewall's rejection, is treated as packet loss. */
  trySend(datagram: Buffer, address: Buffer): void {
    libc.sendto(this.descriptor, datagram, BigInt(datagram.length), 0, address, address.length);
  }

  /**
   * Reads a datagram and its sender. Returns false if none is queued, where `readSync` would throw a costly exception.
   */
  tryReceive(into: Buffer, sender: Buffer): boolean {
    addressLength.writeUInt32LE(sender.length);
    return libc.recvfrom(this.descriptor, into, BigInt(into.length), 0, sender, addressLength) > 0n;
  }

  [Symbol.dispose](): void {
    closeSync(this.descriptor);
  }
}

/** Returns an error with a `code` such as ENOENT, like Node's own system errors. */
export function systemError(call: string, errno: number): NodeJS.ErrnoException {
  const code = getSystemErrorName(-errno);
  return Object.assign(new Error(`${call}: ${code}`), { code });
}

function checked(call: string, result: number): number {
  if (result < 0) throw systemError(call, getInt32(errnoAddress));
  return result;
}
