/** Splits a gRPC stream into messages. Each message is prefixed with a compression flag and a 32-bit length. */
import { gunzipSync } from "node:zlib";
import { hasCode } from "#lib/base/errors.ts";
import { appendChunk } from "../chunks.ts";
import { CallError } from "./status.ts";

export const prefixBytes = 5;

export class MessageReader {
  readonly #maxBytes: number;
  readonly #encoding: string;
  #parts: Buffer[] = [];
  #sizeBytes = 0;

  /** `encoding` is the call's grpc-encoding header. */
  constructor(maxBytes: number, encoding = "identity") {
    this.#maxBytes = maxBytes;
    this.#encoding = encoding;
  }

  /** True if there are bytes that `next` has not returned. */
  get hasBufferedBytes(): boolean {
    return this.#sizeBytes > 0;
  }

  add(chunk: Buffer): void {
    this.#sizeBytes += chunk.length;
    appendChunk(this.#parts, chunk, this.#sizeBytes);
  }

  /**
   * Returns the next message and its size on the wire, or undefined if it is incomplete. The message shares memory with
   * the chunks. Throws CallError if the message is too large or its compression is not supported.
   */
  next(): { message: Buffer; sizeBytes: number } | undefined {
    if (this.#sizeBytes < prefixBytes) return undefined;
    if ((this.#parts[0] as Buffer).length < prefixBytes) this.#join();
    const first = this.#parts[0] as Buffer;
    const length = first.readUInt32BE(1);
    if (length > this.#maxBytes) throw tooLarge(length, this.#maxBytes);
    const sizeBytes = prefixBytes + length;
    if (this.#sizeBytes < sizeBytes) return undefined;
    if (first.length < sizeBytes) this.#join();
    const whole = this.#parts[0] as Buffer;
    const body = whole.subarray(prefixBytes, sizeBytes);
    if (whole.length === sizeBytes) this.#parts.shift();
    else this.#parts[0] = whole.subarray(sizeBytes);
    this.#sizeBytes -= sizeBytes;
    return { message: whole[0] === 0 ? body : this.#decompress(whole[0] as number, body), sizeBytes };
  }

  #join(): void {
    this.#parts = [Buffer.concat(this.#parts)];
  }

  #decompress(flag: number, body: Buffer): Buffer {
    if (flag !== 1) throw new CallError("internal", `grpc: received unexpected payload format ${flag}`);
    if (this.#encoding === "identity")
      throw new CallError("internal", "grpc: compressed flag set with identity or empty encoding");
    if (this.#encoding !== "gzip")
      throw new CallError("unimplemented", `grpc: Decompressor is not installed for "${this.#encoding}"`);
    try {
      return gunzipSync(body, { maxOutputLength: this.#maxBytes });
    } catch (error) {
      if (hasCode(error, "ERR_BUFFER_TOO_LARGE"))
        throw tooLarge(`more than ${this.#maxBytes}`, this.#maxBytes);
      throw new CallError("internal", "grpc: failed to decompress the received message");
    }
  }
}

/** A message with its gRPC prefix. */
export type FramedMessage = Buffer & { readonly [isFramed]: true };
declare const isFramed: unique symbol;

/** Writes the prefix into the first `prefixBytes` bytes, which the caller has reserved. */
export function frameInPlace(bytes: Buffer): FramedMessage {
  bytes[0] = 0;
  bytes.writeUInt32BE(bytes.length - prefixBytes, 1);
  return bytes as FramedMessage;
}

/** Returns the prefix of a message that is sent in parts. */
export function messagePrefix(sizeBytes: number): Buffer {
  const maxBytes = 2 ** 32 - 1;
  if (sizeBytes > maxBytes)
    throw new CallError(
      "resourceExhausted",
      `grpc: trying to send message larger than max (${sizeBytes} vs. ${maxBytes})`,
    );
  const prefix = Buffer.alloc(prefixBytes);
  prefix.writeUInt32BE(sizeBytes, 1);
  return prefix;
}

export function frameMessage(message: Uint8Array): FramedMessage {
  const bytes = Buffer.allocUnsafe(prefixBytes + message.length);
  bytes.set(message, prefixBytes);
  return frameInPlace(bytes);
}

function tooLarge(sizeBytes: number | string, maxBytes: number): CallError {
  return new CallError(
    "resourceExhausted",
    `grpc: received message larger than max (${sizeBytes} vs. ${maxBytes})`,
  );
}
