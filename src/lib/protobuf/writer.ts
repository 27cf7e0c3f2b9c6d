/** Writes the protobuf wire format (protobuf.dev, "Encoding"). It knows no message types. */
import { wireTypes } from "./reader.ts";

const { varint, fixed64, delimited } = wireTypes;
const maxVarintBytes = 10;
/** The largest buffer that a writer keeps for its next message. */
const maxRetainedBytes = 64 << 10;

/** Writes every field that it is given, even a zero value, as proto2 and repeated fields require. */
export class WireWriter {
  #buffer: Buffer;
  #length = 0;

  constructor(capacityBytes = 64) {
    this.#buffer = Buffer.allocUnsafe(capacityBytes);
  }

  get length(): number {
    return this.#length;
  }

  /** Writes an integer, enum or boolean. A negative value takes ten bytes, in 64-bit two's complement. */
  integer(field: number, value: number | bigint): this {
    if (typeof value === "bigint" || value < 0 || value > Number.MAX_SAFE_INTEGER)
      return this.bigInteger(field, BigInt(value));
    this.#tag(field, varint);
    this.#varint(value);
    return this;
  }

  bigInteger(field: number, value: bigint): this {
    this.#tag(field, varint);
    let rest = BigInt.asUintN(64, value);
    for (; rest >= 0x80n; rest >>= 7n) this.#buffer[this.#length++] = Number(rest & 0x7fn) | 0x80;
    this.#buffer[this.#length++] = Number(rest);
    return this;
  }

  double(field: number, value: number): this {
    this.#tag(field, fixed64);
    this.#length = this.#buffer.writeDoubleLE(value, this.#length);
    return this;
  }

  string(field: number, value: string, encoding: "utf8" | "latin1" = "utf8"): this {
    const sizeBytes = encoding === "latin1" ? value.length : Buffer.byteLength(value);
    this.fieldHeader(field, sizeBytes).#reserve(sizeBytes);
    this.#length += this.#buffer.write(value, this.#length, encoding);
    return this;
  }

  bytes(field: number, value: Uint8Array): this {
    return this.fieldHeader(field, value.length).raw(value);
  }

  /** Writes only the tag and length of a field. The caller supplies the content. */
  fieldHeader(field: number, sizeBytes: number): this {
    this.#tag(field, delimited);
    this.#varint(sizeBytes);
    return this;
  }

  /** Appends bytes that are already encoded. */
  raw(encoded: Uint8Array): this {
    this.#reserve(encoded.length);
    this.#buffer.set(encoded, this.#length);
    this.#length += encoded.length;
    return this;
  }

  /** Writes a nested message in place. */
  message(field: number, write: (out: this) => void): this {
    this.#tag(field, delimited);
    // Most messages are short, so one byte is reserved for the length. Longer messages are moved.
    const start = ++this.#length;
    write(this);
    const sizeBytes = this.#length - start;
    if (sizeBytes >= 0x80) {
      const extraBytes = Math.floor((31 - Math.clz32(sizeBytes)) / 7);
      this.#reserve(extraBytes);
      this.#buffer.copyWithin(start + extraBytes, start, this.#length);
    }
    this.#length = writeVarint(this.#buffer, start - 1, sizeBytes) + sizeBytes;
    return this;
  }

  /** Returns a copy of the message and resets the writer. The caller must fill the first `prefixBytes`. */
  finish(prefixBytes = 0): Buffer {
    const message = Buffer.allocUnsafe(prefixBytes + this.#length);
    this.#buffer.copy(message, prefixBytes, 0, this.#length);
    this.#length = 0;
    if (this.#buffer.length > maxRetainedBytes) this.#buffer = Buffer.allocUnsafe(maxRetainedBytes);
    return message;
  }

  /** Returns the message without copying. It is valid until the next write. */
  view(): Buffer {
    return this.#buffer.subarray(0, this.#length);
  }

  #reserve(sizeBytes: number): void {
    const needed = this.#length + sizeBytes;
    if (needed <= this.#buffer.length) return;
    // The spare eighth keeps the small fields after a large value from doubling the buffer.
    const larger = Buffer.allocUnsafe(Math.max(needed + (needed >> 3), 2 * this.#buffer.length));
    this.#buffer.copy(larger, 0, 0, this.#length);
    this.#buffer = larger;
  }

  /** Also reserves space for the number that follows the tag. */
  #tag(field: number, wireType: number): void {
    this.#reserve(2 * maxVarintBytes);
    this.#varint(field * 8 + wireType);
  }

  #varint(value: number): void {
    this.#length = writeVarint(this.#buffer, this.#length, value);
  }
}

/** Adds the singular fields of proto3, which are omitted when they have their zero value. */
export class Proto3Writer extends WireWriter {
  number(field: number, value: number): this {
    return value === 0 ? this : this.integer(field, value);
  }

  flag(field: number, value: boolean): this {
    return value ? this.integer(field, 1) : this;
  }

  /** Writes an int64 or uint64 exactly. */
  decimal(field: number, value: string): this {
    const number = Number(value);
    return Number.isSafeInteger(number) ? this.number(field, number) : this.bigInteger(field, BigInt(value));
  }

  data(field: number, value: Uint8Array): this {
    return value.length === 0 ? this : this.bytes(field, value);
  }

  /** Writes one byte per character. */
  key(field: number, value: string): this {
    return value === "" ? this : this.string(field, value, "latin1");
  }

  text(field: number, value: string): this {
    return value === "" ? this : this.string(field, value);
  }
}

/** Writes a non-negative safe integer, which takes up to 8 bytes. Returns the offset after it. */
export function writeVarint(buffer: Uint8Array, offset: number, value: number): number {
  let at = offset;
  let rest = value;
  for (; rest >= 0x80; rest = Math.floor(rest / 0x80)) buffer[at++] = (rest % 0x80) | 0x80;
  buffer[at] = rest;
  return at + 1;
}
