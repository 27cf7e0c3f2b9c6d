/**
 * Encodes and decodes the messages of a .proto file. Field names are in camel case. A decoded message has 64-bit
 * integers as decimal strings, known enum values as names, null for an absent message, and defaults for other absent
 * fields. An absent optional field stays absent, and a oneof's name maps to the name of its field.
 */
import { parseProto } from "./proto-parser.ts";
import type { Definitions, Field } from "./proto-parser.ts";
import { WireReader } from "./reader.ts";
import { WireWriter } from "./writer.ts";

export interface Codec<T> {
  /** Writes every field that is not null or undefined. The caller must fill the first `prefixBytes` of the result. */
  encode(message: T, prefixBytes?: number): Buffer;
  /** Throws ProtobufError. Bytes share memory with the input. */
  decode(bytes: Buffer): T;
}

export interface ProtoMethod {
  /** The path of its HTTP/2 requests. */
  path: string;
  hasRequestStream: boolean;
  request: Codec<object>;
  response: Codec<object>;
}

type Message = Record<string, unknown>;

interface Type {
  zero: unknown;
  /** A repeated field of such a type may be packed. */
  isVarint?: true;
  read: (reader: WireReader) => unknown;
  write(writer: WireWriter, field: number, value: never): unknown;
}

const int32 = numeric((value) => value | 0, Math.trunc);
const int64: Type = {
  zero: "0",
  isVarint: true,
  read: (reader) => reader.decimal(),
  write(writer, field, value: string | number) {
    if (typeof value === "string") return writer.bigInteger(field, BigInt(value));
    return value < 2 ** 63
      ? writer.integer(field, Math.trunc(value))
      : writer.bigInteger(field, 2n ** 63n - 1n);
  },
};
const scalars = new Map<string, Type>(
  Object.entries<Type>({
    int32,
    uint32: numeric(
      (value) => value >>> 0,
      (value: number) => value >>> 0,
    ),
    int64,
    uint64: { ...int64, read: (reader) => reader.unsignedDecimal() },
    bool: numeric(Boolean, Number),
    string: {
      zero: "",
      read: (reader) => reader.bytes().toString(),
      write: (writer, field, value: string) => writer.string(field, value),
    },
    bytes: {
      zero: Buffer.alloc(0),
      read: (reader) => reader.bytes(),
      write: (writer, field, value: Uint8Array) => writer.bytes(field, value),
    },
  }),
);

/** Names are fully qualified, such as "csi.v1.Node". */
export class ProtoFile {
  readonly #definitions: Definitions;
  readonly #keepsCase: boolean;
  readonly #types = new Map<string, Map<number, TypedField>>();

  constructor(path: string, { keepCase = false } = {}) {
    this.#definitions = parseProto(path);
    this.#keepsCase = keepCase;
  }

  message<T extends object>(name: string): Codec<T> {
    const fields = this.#fieldsOf(name);
    return {
      encode: (message, prefixBytes) =>
        writeMessage(new WireWriter(), fields, message as Message).finish(prefixBytes),
      decode: (bytes) => readMessage(new WireReader(bytes), fields) as T,
    };
  }

  method(service: string, name: string): ProtoMethod {
    const rpc = this.#definitions.methods.get(`${service}.${name}`);
    if (rpc === undefined) throw new RangeError(`${service} has no method ${name}`);
    return {
      path: `/${service}/${name}`,
      hasRequestStream: rpc.hasRequestStream,
      request: this.message(this.#qualify(service, rpc.request)),
      response: this.message(this.#qualify(service, rpc.response)),
    };
  }

  #fieldsOf(message: string): Map<number, TypedField> {
    const known = this.#types.get(message);
    if (known) return known;
    // A message may contain itself, so its fields are registered before they are resolved.
    const fields = new Map<number, TypedField>();
    this.#types.set(message, fields);
    for (const field of this.#definitions.messages.get(message)!)
      fields.set(field.number, {
        ...field,
        name: this.#rename(field.name),
        oneof: field.oneof && this.#rename(field.oneof),
        type: scalars.get(field.type) ?? this.#typeOf(this.#qualify(message, field.type)),
      });
    return fields;
  }

  #typeOf(name: string): Type {
    const numbers = this.#definitions.enums.get(name);
    if (numbers) {
      const names = new Map(numbers.entries().map(([text, number]) => [number, text]));
      return numeric(
        (value) => names.get(value) ?? value,
        (value: string | number) => (typeof value === "string" ? (numbers.get(value) ?? 0) : value),
      );
    }
    const fields = this.#fieldsOf(name);
    return {
      zero: null,
      read: (reader) => readMessage(reader.message(), fields),
      write: (writer, field, value: Message) =>
        writer.message(field, () => writeMessage(writer, fields, value)),
    };
  }

  /** Searches from the innermost scope outwards. */
  #qualify(scope: string, name: string): string {
    if (name.startsWith(".")) return name.slice(1);
    const { messages, enums } = this.#definitions;
    const candidate = scope === "" ? name : `${scope}.${name}`;
    if (messages.has(candidate) || enums.has(candidate)) return candidate;
    if (scope === "") throw new RangeError(`the type ${name} is not defined`);
    return this.#qualify(scope.replace(/\.?[^.]+$/, ""), name);
  }

  #rename(name: string): string {
    return this.#keepsCase ? name : name.replaceAll(/_([a-z])/g, (_, letter: string) => letter.toUpperCase());
  }
}

interface TypedField extends Pick<Field, "name" | "number" | "label"> {
  oneof: string | undefined;
  type: Type;
}

function numeric(fromNumber: (value: number) => unknown, toNumber: (value: never) => number): Type {
  return {
    zero: fromNumber(0),
    isVarint: true,
    read: (reader) => fromNumber(reader.number()),
    write: (writer, field, value) => writer.integer(field, toNumber(value)),
  };
}

function writeMessage(writer: WireWriter, fields: Map<number, TypedField>, message: Message): WireWriter {
  for (const { name, number, label, type } of fields.values()) {
    const value = message[name];
    if (value === undefined || value === null) continue;
    if (label === "repeated") for (const each of value as never[]) type.write(writer, number, each);
    else if (label === "map")
      for (const [key, each] of Object.entries(value))
        writer.message(number, () => type.write(writer.string(1, key), 2, (each ?? type.zero) as never));
    else type.write(writer, number, value as never);
  }
  return writer;
}

function readMessage(reader: WireReader, fields: Map<number, TypedField>): Message {
  const message: Message = {};
  for (const { name, label, type } of fields.values())
    if (label !== "optional") message[name] = label === "singular" ? type.zero : label === "map" ? {} : [];
  while (reader.next()) {
    const field = fields.get(reader.field);
    if (field === undefined) reader.skip();
    else if (field.label === "repeated") readItems(reader, field.type, message[field.name] as unknown[]);
    else if (field.label === "map") readEntry(reader.message(), field.type, message[field.name] as Message);
    else {
      message[field.name] = field.type.read(reader);
      if (field.oneof !== undefined) message[field.oneof] = field.name;
    }
  }
  return message;
}

function readItems(reader: WireReader, type: Type, items: unknown[]): void {
  if (type.isVarint) reader.numbers(items, type.read);
  else items.push(type.read(reader));
}

function readEntry(reader: WireReader, type: Type, map: Message): void {
  let key = "";
  let value = type.zero;
  while (reader.next()) {
    if (reader.field === 1) key = reader.bytes().toString();
    else if (reader.field === 2) value = type.read(reader);
    else reader.skip();
  }
  // An assignment would treat the key "__proto__" as a setter.
  Object.defineProperty(map, key, { value, enumerable: true, writable: true, configurable: true });
}
