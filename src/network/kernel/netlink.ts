/** Requests to netfilter and their answers, as netlink(7) frames them. Knows neither nftables nor conntrack. */
import { readSync, writeSync } from "node:fs";

import { systemError } from "./socket.ts";
import type { KernelSocket } from "./socket.ts";

export interface Request {
  /** The subsystem in the high byte, its message in the low one. */
  type: number;
  /** NFPROTO_*; absent for all. */
  family?: number;
  /** Asks for all objects, not for one. */
  dump?: boolean;
  attributes?: Buffer[];
}

export interface Answer {
  family: number;
  attributes: Attributes;
}

export type Attributes = ReadonlyMap<number, Buffer>;

/** Set in the type of an attribute that holds attributes. */
export const nested = 0x8000;

const flags = { request: 0x1, acknowledge: 0x4, dump: 0x300 };
const lastMessages = { error: 2, done: 3 };
/** struct nlmsghdr, and behind it struct nfgenmsg. */
const netlinkHeaderBytes = 16;
const headerBytes = netlinkHeaderBytes + 4;
/** The kernel makes no larger datagram. */
const received = Buffer.allocUnsafeSlow(32 * 1024);

/** Read all answers before the socket is asked again. Throws the kernel's refusal. */
export function* ask(socket: KernelSocket, request: Request): Generator<Answer> {
  writeSync(socket.descriptor, encode(request));
  for (;;) {
    let rest = Buffer.from(received.subarray(0, readSync(socket.descriptor, received)));
    while (rest.length > 0) {
      const length = rest.readUInt32LE(0);
      const type = rest.readUInt16LE(4);
      if (type === lastMessages.error || type === lastMessages.done) {
        const status = rest.readInt32LE(netlinkHeaderBytes);
        if (status < 0) throw systemError("netlink", -status);
        return;
      }
      yield {
        family: rest[netlinkHeaderBytes]!,
        attributes: attributesOf(rest.subarray(headerBytes, length)),
      };
      rest = rest.subarray(aligned(length));
    }
  }
}

export function attribute(type: number, value: Buffer): Buffer {
  const bytes = Buffer.alloc(aligned(4 + value.length));
  bytes.writeUInt16LE(4 + value.length, 0);
  bytes.writeUInt16LE(type, 2);
  value.copy(bytes, 4);
  return bytes;
}

export function attributesOf(bytes: Buffer): Attributes {
  const found = new Map<number, Buffer>();
  for (let at = 0; at < bytes.length;) {
    const length = bytes.readUInt16LE(at);
    found.set(bytes.readUInt16LE(at + 2) & 0x3fff, bytes.subarray(at + 4, at + length));
    at += aligned(length);
  }
  return found;
}

function encode({ type, family = 0, dump, attributes = [] }: Request): Buffer {
  const bytes = Buffer.concat([Buffer.alloc(headerBytes), ...attributes]);
  bytes.writeUInt32LE(bytes.length, 0);
  bytes.writeUInt16LE(type, 4);
  bytes.writeUInt16LE(flags.request | (dump ? flags.dump : flags.acknowledge), 6);
  bytes[netlinkHeaderBytes] = family;
  return bytes;
}

function aligned(length: number): number {
  return (length + 3) & ~3;
}
