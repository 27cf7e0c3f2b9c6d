/** Requests to the kernel and their answers, as netlink(7) frames them. Knows neither nftables nor conntrack. */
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
  /** Makes the object, or replaces it. */
  replace?: boolean;
  /** What stands before the attributes, in answers too. Default: netfilter's, with `family`. */
  header?: Buffer;
  attributes?: Buffer[];
}

export interface Answer {
  family: number;
  header: Buffer;
  attributes: Attributes;
}

export type Attributes = ReadonlyMap<number, Buffer>;

/** Set in the type of an attribute that holds attributes. */
export const nested = 0x8000;

const flags = { request: 0x1, acknowledge: 0x4, dump: 0x300, replace: 0x500 };
const lastMessages = { error: 2, done: 3 };
/** struct nlmsghdr */
const netlinkHeaderBytes = 16;
/** The kernel makes no larger datagram. */
const received = Buffer.allocUnsafeSlow(32 * 1024);

/** Read all answers before the socket is asked again. Throws the kernel's refusal. */
export function* ask(socket: KernelSocket, request: Request): Generator<Answer> {
  const header = request.header ?? Buffer.of(request.family ?? 0, 0, 0, 0);
  const headerBytes = netlinkHeaderBytes + header.length;
  writeSync(socket.descriptor, encode(request, header));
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
        header: rest.subarray(netlinkHeaderBytes, headerBytes),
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

function encode({ type, dump, replace, attributes = [] }: Request, header: Buffer): Buffer {
  const bytes = Buffer.concat([Buffer.alloc(netlinkHeaderBytes), header, ...attributes]);
  bytes.writeUInt32LE(bytes.length, 0);
  bytes.writeUInt16LE(type, 4);
  bytes.writeUInt16LE(
    flags.request | (dump ? flags.dump : flags.acknowledge) | (replace ? flags.replace : 0),
    6,
  );
  return bytes;
}

function aligned(length: number): number {
  return (length + 3) & ~3;
}
