/** Asks a link who has an address, and tells it that this machine has one. Questions of others are the kernel's to answer. */
import type { Clock } from "#base/ports.ts";
import { addressBytes } from "#network/kernel/addresses.ts";
import { KernelSocket } from "#network/kernel/socket.ts";
import { linkOf } from "./devices.ts";
import type { Link } from "./devices.ts";
import * as packets from "./packets.ts";
import type { Owner } from "./packets.ts";

/** RFC 5227 takes seconds; whoever is awake on a link answers within milliseconds. */
const probing = { rounds: 3, waitMs: 100, addressesAtOnce: 128 };
const answersPerTake = 4096;
/** IPV6_MULTICAST_HOPS of IPPROTO_IPV6: neighbours believe only what no router can have passed on. */
const hopLimit = { level: 41, option: 18, value: Buffer.from(Int32Array.of(255).buffer) };

export class Neighbours implements Disposable {
  readonly #clock: Clock;
  /** Opened on first use: a machine may lack IPv6. */
  readonly #sockets = new Map<"arp" | "icmp6", KernelSocket>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  announce(link: Link, address: string): void {
    const owner = { mac: link.mac, address };
    if (address.includes(":"))
      this.#multicast(link, packets.neighbourAdvertisement(owner), addressBytes("ff02::1"));
    else for (const packet of packets.arpAnnouncements(owner)) this.#broadcast(link, packet);
  }

  /** All who answer. Addresses that are on none of the links are not asked for. One question at a time. */
  async ask(links: readonly Link[], addresses: readonly string[]): Promise<Owner[]> {
    const owners = new Map<string, Owner>();
    const asked = addresses.filter((address) => linkOf(links, address) !== undefined);
    for (let at = 0; at < asked.length; at += probing.addressesAtOnce) {
      const some = asked.slice(at, at + probing.addressesAtOnce);
      // What lies in the sockets is older than the question.
      this.#takeAnswers();
      for (let round = 0; round < probing.rounds; round++) {
        for (const address of some) this.#probe(linkOf(links, address)!, address);
        await new Promise<void>((resolve) => this.#clock.setTimer(probing.waitMs, resolve));
        for (const owner of this.#takeAnswers())
          if (some.includes(owner.address)) owners.set(`${owner.address} ${owner.mac}`, owner);
      }
    }
    return [...owners.values()];
  }

  [Symbol.dispose](): void {
    for (const socket of this.#sockets.values()) socket[Symbol.dispose]();
    this.#sockets.clear();
  }

  #probe(link: Link, address: string): void {
    if (!address.includes(":")) return this.#broadcast(link, packets.arpProbe(link.mac, address));
    this.#multicast(link, packets.neighbourSolicitation(link.mac, address), packets.solicitedGroup(address));
  }

  #takeAnswers(): Owner[] {
    const owners: (Owner | undefined)[] = [];
    const [packet, sender] = [Buffer.from(new ArrayBuffer(32)), Buffer.from(new ArrayBuffer(28))];
    for (const [kind, socket] of this.#sockets)
      for (let taken = 0; taken < answersPerTake && socket.take(packet.fill(0), sender); taken++)
        owners.push(kind === "arp" ? packets.arpSender(packet) : packets.advertisedOwner(packet));
    return owners.filter((owner) => owner !== undefined);
  }

  #broadcast({ index }: Link, packet: Buffer): void {
    // struct sockaddr_ll
    const to = Buffer.alloc(20).fill(0xff, 12, 18);
    to.set([17, 0, 0x08, 0x06]);
    to.writeUInt32LE(index, 4);
    to[11] = 6;
    this.#socket("arp").offer(packet, to);
  }

  #multicast({ index }: Link, packet: Buffer, group: Buffer): void {
    // struct sockaddr_in6
    const to = Buffer.alloc(28);
    to.writeUInt16LE(10);
    to.set(group, 8);
    to.writeUInt32LE(index, 24);
    this.#socket("icmp6").offer(packet, to);
  }

  #socket(kind: "arp" | "icmp6"): KernelSocket {
    let socket = this.#sockets.get(kind);
    if (socket === undefined) {
      this.#sockets.set(kind, (socket = new KernelSocket(kind)));
      if (kind === "icmp6") socket.setOption(hopLimit.option, hopLimit.value, hopLimit.level);
    }
    return socket;
  }
}
