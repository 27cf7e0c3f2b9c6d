/**
 * Opens the mDNS socket of one interface and IP family. It is bound to the multicast group instead of the wildcard
 * address. It therefore receives nothing that a router forwards, and takes no unicast packet away from Avahi or
 * systemd-resolved, which share the port.
 */
import { createSocket } from "node:dgram";
import type { RemoteInfo } from "node:dgram";
import type { Packet } from "dns-packet";
import multicastDns from "multicast-dns";
import type { Clock } from "#lib/base/ports.ts";
import { familyOf } from "#kube/kinds/ip-families.ts";
import { mdnsGroups, mdnsPort } from "#network/firewall/allow-rules.ts";
import { addressBytes } from "#network/kernel/addresses.ts";
import { KernelSocket } from "#network/kernel/socket.ts";
import type { Endpoint } from "./responder.ts";

export interface MdnsSocket {
  /** Without `to`, the packet goes to the multicast group. Resolves with the error, if any. */
  send(packet: Packet, to?: Endpoint): Promise<Error | null>;
  /** Waits for the packets that are being sent. */
  close(): Promise<void>;
}

/** The limit of RFC 6762, section 17. */
const packetBytesMax = 9000;
/** This limits the CPU time that a flood takes from the node. */
const costPerSecondMax = 2000;
const socketOptions = { reuseAddress: 2, bindToDevice: 25 };

/** `address` is one of the device's own addresses, and selects the family. */
export function openMdnsSocket(
  { device, address, clock }: { device: string; address: string; clock: Clock },
  onPacket: (packet: Packet, from: Endpoint) => void,
): MdnsSocket {
  const isIPv4 = familyOf(address) === "IPv4";
  const [type, ip] = [isIPv4 ? "udp4" : "udp6", mdnsGroups[familyOf(address)]] as const;
  const fd = bindToGroup(device, ip);
  const socket = createSocket(type);
  const mdns = multicastDns({ socket, type, ip, bind: false, interface: isIPv4 ? address : `::%${device}` });
  // The library reports both a failure to join the group and a malformed packet as a warning.
  let joinError: Error | undefined;
  mdns.once("warning", (error) => (joinError = error));
  socket.bind({ fd });
  if (joinError !== undefined) {
    mdns.destroy();
    throw joinError;
  }
  socket.setTTL(255);
  mdns.on("packet", onPacket);
  // A failed read counts as packet loss.
  mdns.on("error", () => {});
  const [decode] = socket.listeners("message") as ((bytes: Buffer, from: RemoteInfo) => void)[];
  const admit = decodingBudget(clock);
  socket.removeAllListeners("message").on("message", (bytes, from) => {
    if (admit(bytes.length)) decode!(bytes, from);
  });

  let lastSend: Promise<Error | null> = Promise.resolve(null);
  return {
    send: (packet, to = { address: ip, port: mdnsPort }) =>
      (lastSend = new Promise((resolve) => {
        if (packet.type === "query")
          mdns.query({ ...packet, questions: packet.questions ?? [] }, to, resolve);
        else mdns.respond({ ...packet, answers: packet.answers ?? [] }, to, resolve);
      })),
    async close() {
      mdns.off("packet", onPacket);
      await lastSend;
      await new Promise<void>((resolve) => mdns.destroy(resolve));
    },
  };
}

/** Node cannot bind a socket to a device. Without that, it would also receive the group's packets from pods. */
function bindToGroup(device: string, group: string): number {
  using onFailure = new DisposableStack();
  const bytes = addressBytes(group);
  const isIPv4 = bytes.length === 4;
  const socket = onFailure.use(new KernelSocket(isIPv4 ? "udp" : "udp6"));
  socket.setOption(socketOptions.reuseAddress, Buffer.of(1, 0, 0, 0));
  socket.setOption(socketOptions.bindToDevice, Buffer.from(device));
  // This is struct sockaddr_in or sockaddr_in6.
  const address = Buffer.alloc(28);
  address.writeUInt16LE(isIPv4 ? 2 : 10);
  address.writeUInt16BE(mdnsPort, 2);
  bytes.copy(address, isIPv4 ? 4 : 8);
  socket.bind(address);
  onFailure.move();
  return socket.descriptor;
}

/** A packet of up to 1,000 bytes costs 1. Chains of compressed names make the worst case quadratic. */
function decodingBudget(clock: Clock): (bytes: number) => boolean {
  let [second, used] = [0, 0];
  return (bytes) => {
    const now = Math.floor(clock.monotonicMs() / 1000);
    if (now !== second) [second, used] = [now, 0];
    return bytes <= packetBytesMax && (used += Math.max(1, (bytes / 1000) ** 2)) <= costPerSecondMax;
  };
}
