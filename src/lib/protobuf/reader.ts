/** Reads the protobuf wire format (protobuf.dev, "Encoding"). It knows no message types. */

export const wireTypes = { varint: 0, fixed64: 1, delimited: 2, fixed32: 5 } as const;
/** V8 folds local constants, but not exported ones. */
const { varint, fixed64, delimited, fixed32 } = wireTypes;
const two32 = 2 ** 32;
const noBytes = Buffer.alloc(0);

export class ProtobufError extends Error {
  override name = "ProtobufError";
}

type Defect = "tag" | "unknownType" | "wrongType" | "overflow" | "truncated";

/** The bytes are not valid protobuf. The message is that of Kubernetes' generated decoders. */
export class WireFormatError extends ProtobufError {
  readonly defect: Defect;
  readonly field: number;
  readonly wireType: number;

  constructor(defect: Defect, field: number, wireType: number) {
    const messages = {
      tag: `proto: illegal tag ${field} (wire type ${wireType})`,
      unknownType: `proto: illegal wireType ${wireType}`,
      wrongType: `proto: wrong wireType = ${wireType} for field ${field}`,
      overflow: "proto: integer overflow",
      truncated: "unexpected EOF",
    };
    super(messages[defect]);
    this.defect = defect;
    this.field = field;
    this.wireType = wireType;
  }
}

export interface WireField {
  number: number;
  wireType: number;
  /** The content of a length-delimited field; otherwise empty. */
  bytes: Buffer;
  /** The unsigned value of a varint or fixed-size field; otherwise 0. */
  value: bigint;
}

/** Iterates over the fields of a message, for callers that look up their types at run time. */
export function* readFields(message: Uint8Array): Generator<WireField> {
  const reader = new WireReader(
    Buffer.isBuffer(message) ? message : Buffer.from(message.buffer, message.byteOffset, message.length),
  );
  while (reader.next()) yield reader.untyped();
}

/** A cursor over one message. Call `next`, then either the method for the type of `field`, or `skip`. */
export class WireReader {
  /** The number of the current field. */
  field = 0;
  readonly #buffer: Buffer;
  readonly #end: number;
  #offset: number;
  #wireType = 0;
  /** The two 32-bit halves of the last varint, which avoid allocating a BigInt. */
  #low = 0;
  #high = 0;

  constructor(buffer: Buffer, start = 0, end = buffer.length) {
    this.#buffer = buffer;
    this.#offset = start;
    this.#end = end;
  }

  /** Advances to the next field. Returns false at the end of the message. */
  next(): boolean {
    if (this.#offset === this.#end) return false;
    this.#varint();
    this.field = this.#low >>> 3;
    this.#wireType = this.#low & 7;
    if (this.field !== 0 && this.#high === 0) return true;
    const tag = this.#high * two32 + this.#low;
    throw new WireFormatError("tag", Math.floor(tag / 8), tag % 8);
  }

  /** Reads an int32, int64 or enum. Values beyond 2^53 are rounded. */
  number(): number {
    this.#expect(varint);
    this.#varint();
    return (this.#high | 0) * two32 + this.#low;
  }

  flag(): boolean {
    this.#expect(varint);
    this.#varint();
    return this.#low !== 0 || this.#high !== 0;
  }

  /** Reads an int64 exactly. */
  decimal(): string {
    const number = this.number();
    if (Number.isSafeInteger(number)) return String(number);
    return String(BigInt.asIntN(64, this.#uint64()));
  }

  /** Reads a uint64 exactly. */
  unsignedDecimal(): string {
    return BigInt.asUintN(64, BigInt(this.decimal())).toString();
  }

  /** The result shares memory with the message. */
  bytes(): Buffer {
    const start = this.#delimited();
    return this.#buffer.subarray(start, this.#offset);
  }

  /** Reads bytes as a string with one character per byte. */
  key(): string {
    const start = this.#delimited();
    return this.#buffer.toString("latin1", start, this.#offset);
  }

  message(): WireReader {
    const start = this.#delimited();
    return new WireReader(this.#buffer, start, this.#offset);
  }

  /** Appends the values of a repeated integer field, packed or not. `read` reads one of them. */
  numbers<T = number>(into: T[], read = (reader: WireReader) => reader.number() as T): void {
    if (this.#wireType === varint) return void into.push(read(this));
    const packed = this.message();
    packed.#wireType = varint;
    while (packed.#offset < packed.#end) into.push(read(packed));
  }

  /** Reads all remaining bytes as the content of a packed repeated field. */
  *packedVarints(): Iterable<bigint> {
    while (this.#offset < this.#end) {
      this.#varint();
      yield this.#uint64();
    }
  }

  /** Reads the current field, whatever its wire type. */
  untyped(): WireField {
    const wireType = this.#wireType;
    if (wireType === delimited) return { number: this.field, wireType, bytes: this.bytes(), value: 0n };
    const start = this.#offset;
    this.skip();
    if (wireType !== varint) {
      this.#low = this.#buffer.readUInt32LE(start);
      this.#high = wireType === fixed64 ? this.#buffer.readUInt32LE(start + 4) : 0;
    }
    return { number: this.field, wireType, bytes: noBytes, value: this.#uint64() };
  }

  skip(): void {
    if (this.#wireType === varint) this.#varint();
    else if (this.#wireType === delimited) this.#delimited();
    else if (this.#wireType === fixed64) this.#advance(8);
    else if (this.#wireType === fixed32) this.#advance(4);
    else throw this.#error("unknownType");
  }

  #expect(wireType: number): void {
    if (this.#wireType !== wireType) throw this.#error("wrongType");
  }

  #error(defect: Defect): WireFormatError {
    return new WireFormatError(defect, this.field, this.#wireType);
  }

  #uint64(): bigint {
    return (BigInt(this.#high) << 32n) | BigInt(this.#low);
  }

  /** Skips the content and returns its start offset. */
  #delimited(): number {
    this.#expect(delimited);
    this.#varint();
    const start = this.#offset;
    this.#advance(this.#high * two32 + this.#low);
    return start;
  }

  #advance(count: number): void {
    if (count > this.#end - this.#offset) throw this.#error("truncated");
    this.#offset += count;
  }

  #varint(): void {
    let low = 0;
    let high = 0;
    for (let shift = 0; shift < 70; shift += 7) {
      if (this.#offset === this.#end) throw this.#error("truncated");
      const byte = this.#buffer[this.#offset++] as number;
      const bits = byte & 0x7f;
      if (shift < 28) low |= bits << shift;
      else if (shift === 28) {
        low |= bits << 28;
        high = bits >>> 4;
      } else high |= bits << (shift - 32);
      if (byte < 0x80) {
        this.#low = low >>> 0;
        this.#high = high >>> 0;
        return;
      }
    }
    throw this.#error("overflow");
  }
}
