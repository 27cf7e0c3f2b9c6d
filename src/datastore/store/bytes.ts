/**
 * Primitives for the datastore's compact binary records: varints, byte strings, optional values and lists. Log entries,
 * peer frames and the messages between threads are built from them.
 */
import { writeVarint } from "#lib/protobuf/writer.ts";

/** Thrown for data that is not a valid encoding. */
export class MalformedError extends Error {
  override name = "MalformedError";
}

/** The maximum capacity that a writer keeps across `restart`. */
const maxRetainedBytes = 256 << 10;

export class ByteWriter {
  #buffer: Buffer;
  #length = 0;

  constructor(capacityBytes = 256) {
    this.#buffer = Buffer.allocUnsafeSlow(capacityBytes);
  }

  get length(): number {
    return this.#length;
  }

  byte(value: number): this {
    this.#reserve(1);
    this.#buffer[this.#length++] = value;
    return this;
  }

  boolean(value: boolean): this {
    return this.byte(value ? 1 : 0);
  }

  /** Writes a non-negative safe integer as a little-endian base-128 varint. */
  integer(value: number): this {
    if (!Number.isSafeInteger(value) || value < 0)
      throw new MalformedError(`not a non-negative integer: ${value}`);
    this.#reserve(8);
    this.#length = writeVarint(this.#buffer, this.#length, value);
    return this;
  }

  /** Writes a sign byte, followed by the absolute value. */
  signed(value: number): this {
    return this.boolean(value < 0).integer(Math.abs(value));
  }

  /** Writes a byte string, with one byte per character. */
  key(value: string): this {
    this.integer(value.length);
    this.#reserve(value.length);
    this.#length += this.#buffer.write(value, this.#length, "latin1");
    return this;
  }

  /** Writes a string as UTF-8. */
  text(value: string): this {
    return this.bytes(Buffer.from(value, "utf8"));
  }

  bytes(value: Uint8Array): this {
    this.integer(value.length);
    this.#reserve(value.length);
    this.#buffer.set(value, this.#length);
    this.#length += value.length;
    return this;
  }

  optional<T>(value: T | undefined, write: (value: T) => void): this {
    this.boolean(value !== undefined);
    if (value !== undefined) write(value);
    return this;
  }

  list<T>(values: readonly T[], write: (value: T) => void): this {
    this.integer(values.length);
    for (const value of values) write(value);
    return this;
  }

  /** Empties the writer and reuses its memory. This invalidates earlier results of `view`. */
  restart(): this {
    if (this.#buffer.length > maxRetainedBytes) this.#buffer = Buffer.allocUnsafeSlow(maxRetainedBytes);
    this.#length = 0;
    return this;
  }

  /** Returns the written bytes without copying. They are valid until the next write. */
  view(): Uint8Array {
    return this.#buffer.subarray(0, this.#length);
  }

  /** Returns an exact-size copy of the written bytes. */
  copy(): Uint8Array<ArrayBuffer> {
    return new Uint8Array(this.#buffer.buffer as ArrayBuffer, this.#buffer.byteOffset, this.#length).slice();
  }

  /** Returns the written bytes without copying. The writer must not be used afterwards. */
  finish(): Uint8Array<ArrayBuffer> {
    return new Uint8Array(this.#buffer.buffer as ArrayBuffer, this.#buffer.byteOffset, this.#length);
  }

  #reserve(count: number): void {
    const needed = this.#length + count;
    if (needed <= this.#buffer.length) return;
    // The spare eighth keeps the small fields after a large value from doubling the buffer.
    const larger = Buffer.allocUnsafeSlow(Math.max(needed + (needed >> 3), this.#buffer.length * 2));
    larger.set(this.#buffer.subarray(0, this.#length));
    this.#buffer = larger;
  }
}

export class ByteReader {
  readonly #buffer: Buffer;
  #offset = 0;

  constructor(bytes: Uint8Array) {
    this.#buffer = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength);
  }

  get done(): boolean {
    return this.#offset === this.#buffer.length;
  }

  byte(): number {
    const value = this.#buffer[this.#offset++];
    if (value === undefined) throw new MalformedError("unexpected end of record");
    return value;
  }

  boolean(): boolean {
    return this.byte() !== 0;
  }

  integer(): number {
    let value = 0;
    let scale = 1;
    for (;;) {
      const byte = this.byte();
      value += (byte & 0x7f) * scale;
      if (byte < 0x80) break;
      scale *= 0x80;
    }
    if (!Number.isSafeInteger(value)) throw new MalformedError("integer out of range");
    return value;
  }

  signed(): number {
    const negative = this.boolean();
    const value = this.integer();
    return negative ? -value : value;
  }

  key(): string {
    const start = this.#take();
    return this.#buffer.toString("latin1", start, this.#offset);
  }

  text(): string {
    const start = this.#take();
    return this.#buffer.toString("utf8", start, this.#offset);
  }

  /** Returns a view of the input without copying. */
  bytes(): Uint8Array {
    const start = this.#take();
    return new Uint8Array(this.#buffer.buffer, this.#buffer.byteOffset + start, this.#offset - start);
  }

  optional<T>(read: () => T): T | undefined {
    return this.boolean() ? read() : undefined;
  }

  list<T>(read: () => T): T[] {
    const count = this.integer();
    if (count > this.#buffer.length - this.#offset) throw new MalformedError("list longer than its record");
    const values: T[] = [];
    for (let at = 0; at < count; at++) values.push(read());
    return values;
  }

  #take(): number {
    const length = this.integer();
    const start = this.#offset;
    if (start + length > this.#buffer.length) throw new MalformedError("unexpected end of record");
    this.#offset = start + length;
    return start;
  }
}
