/**
 * Encodes objects of built-in kinds as protobuf, which upstream's components and typed Go clients request. The JSON
 * value is written using the field numbers of its message. Fields that the JSON omits are omitted too, and clients read
 * them as zero values.
 */
import { tryGoDurationNs } from "#lib/base/duration.ts";
import type { Int64 } from "#lib/base/exact-json.ts";
import { rawJson } from "#kube/kinds/go/raw-json.ts";
import { messageFields, schemaNameOfKind } from "#kube/kinds/protobuf.ts";
import type { MessageField } from "#kube/kinds/protobuf.ts";
import { jsonSchemaProps } from "#kube/kinds/special-definitions.ts";
import { parseTimeMs } from "#kube/kinds/time.ts";
import { WireWriter } from "#lib/protobuf/writer.ts";

type Json = Record<string, unknown>;

const magic = Buffer.from([0x6b, 0x38, 0x73, 0x00]);
const initialBytes = 512;
const metaPackage = "io.k8s.apimachinery.pkg.apis.meta.v1.";

/** Whether objects of this kind, and lists of them, have a protobuf form. */
export function hasProtobufForm(apiVersion: string, kind: string): boolean {
  const name = schemaNameOfKind(apiVersion, kind);
  return name !== undefined && messageFields(name) !== undefined;
}

/** Encodes an object in upstream's envelope. The object must have an apiVersion and a kind that supports protobuf. */
export function encodeProtobuf(object: Json): Uint8Array {
  return writeEnvelope(new WireWriter(initialBytes), object).view();
}

/** Encodes a list item by item, in the same envelope. `head` is the list without its items. */
export function protobufList(head: Json): {
  /** Writes one object as an element of the list's `items`. */
  item(writer: WireWriter, object: Json): void;
  /** Returns the bytes before and after the items, given the items' total size. */
  around(itemsBytes: number): { before: Uint8Array; after: Uint8Array };
} {
  const { apiVersion, kind, ...content } = head as { apiVersion: string; kind: string };
  const name = messageNameOf(apiVersion, kind);
  return {
    item: (writer, object) => void writeFields(writer, name, { items: [object] }),
    around(itemsBytes) {
      const start = encodeMessage(name, content);
      const opening = new WireWriter()
        .bytes(1, typeOf(apiVersion, kind))
        .fieldHeader(2, start.length + itemsBytes)
        .finish();
      const after = new WireWriter().string(3, "").string(4, "").finish();
      return { before: Buffer.concat([magic, opening, start]), after };
    },
  };
}

/** Encodes a watch event as a length-prefixed frame. */
export function encodeProtobufEvent(type: string, object: Json): Buffer {
  const frame = new WireWriter(initialBytes)
    .string(1, type)
    .message(2, (extension) => extension.message(1, (raw) => writeEnvelope(raw, object)))
    .finish(4);
  frame.writeUInt32BE(frame.length - 4);
  return frame;
}

function writeEnvelope(writer: WireWriter, object: Json): WireWriter {
  const { apiVersion, kind, ...content } = object as { apiVersion: string; kind: string };
  // An empty encoding and media type are written too, as upstream does.
  return writer
    .raw(magic)
    .bytes(1, typeOf(apiVersion, kind))
    .message(2, () => writeFields(writer, messageNameOf(apiVersion, kind), content))
    .string(3, "")
    .string(4, "");
}

function typeOf(apiVersion: string, kind: string): Uint8Array {
  return new WireWriter().string(1, apiVersion).string(2, kind).finish();
}

function messageNameOf(apiVersion: string, kind: string): string {
  if (kind === "Status" || apiVersion.startsWith("meta.k8s.io/")) return metaPackage + kind;
  const name = schemaNameOfKind(apiVersion, kind);
  if (name === undefined) throw new Error(`${apiVersion} ${kind} has no protobuf form`);
  return name;
}

function encodeMessage(name: string, object: Json): Uint8Array {
  return writeFields(new WireWriter(), name, object).view();
}

/** Nested messages are written in place. Otherwise each level would allocate its own copies of a large value. */
function writeFields(writer: WireWriter, name: string, object: Json): WireWriter {
  const fields = messageFields(name);
  if (fields === undefined) throw new Error(`unknown protobuf message ${name}`);
  for (const [number, field] of fields) {
    if (field.form === "inline") {
      writer.message(number, () => writeFields(writer, field.type, object));
      continue;
    }
    const value = object[field.name];
    if (value !== undefined && value !== null) writeField(writer, number, field, value);
  }
  return writer;
}

function writeField(writer: WireWriter, number: number, field: MessageField, value: unknown): void {
  switch (field.form) {
    case "list":
      for (const each of value as unknown[]) writeValue(writer, number, field.type, each);
      return;
    case "map":
      for (const [key, each] of Object.entries(value as Json))
        writer.message(number, () => writeValue(writer.string(1, key), 2, field.type, each));
      return;
    default:
      writeValue(writer, number, field.type, value);
  }
}

function writeValue(writer: WireWriter, number: number, type: string, value: unknown): void {
  switch (type) {
    case "s":
      writer.string(number, value as string);
      return;
    case "i":
      writer.integer(number, value as Int64);
      return;
    case "b":
      writer.integer(number, value === true ? 1 : 0);
      return;
    case "d":
      writer.double(number, Number(value));
      return;
    case "y":
      writer.bytes(number, Buffer.from(value as string, "base64"));
      return;
    default: {
      const encode = customEncoders[type.slice(type.lastIndexOf(".") + 1)];
      if (encode === undefined)
        writer.message(number, () => writeFields(writer, type, (value ?? {}) as Json));
      else writer.bytes(number, encode(value));
    }
  }
}

/** Encoders for messages with a custom JSON representation. */
const customEncoders: Readonly<Record<string, (value: unknown) => Uint8Array>> = {
  Time: encodeTime,
  MicroTime: encodeTime,
  Quantity: (value) => new WireWriter().string(1, value as string).finish(),
  IntOrString: (value) =>
    typeof value === "string"
      ? new WireWriter().integer(1, 1).integer(2, 0).string(3, value).finish()
      : new WireWriter()
          .integer(1, 0)
          .integer(2, value as number)
          .string(3, "")
          .finish(),
  RawExtension: (value) => new WireWriter().string(1, rawJson(value)).finish(),
  FieldsV1: encodeRaw,
  JSON: encodeRaw,
  JSONSchemaPropsOrArray: (value) => {
    const writer = new WireWriter();
    if (!Array.isArray(value)) return writer.bytes(1, encodeMessage(jsonSchemaProps, value as Json)).finish();
    for (const each of value as Json[]) writer.bytes(2, encodeMessage(jsonSchemaProps, each));
    return writer.finish();
  },
  JSONSchemaPropsOrBool: (value) => {
    const writer = new WireWriter().integer(1, value === false ? 0 : 1);
    if (typeof value === "object") writer.bytes(2, encodeMessage(jsonSchemaProps, value as Json));
    return writer.finish();
  },
  JSONSchemaPropsOrStringArray: (value) => {
    const writer = new WireWriter();
    if (!Array.isArray(value)) return writer.bytes(1, encodeMessage(jsonSchemaProps, value as Json)).finish();
    for (const each of value as string[]) writer.string(2, each);
    return writer.finish();
  },
  Duration: (value) => new WireWriter().integer(1, tryGoDurationNs(value as string) ?? 0).finish(),
  ExtraValue: encodeItems,
};

function encodeRaw(value: unknown): Uint8Array {
  return new WireWriter().string(1, JSON.stringify(value)).finish();
}

function encodeItems(value: unknown): Uint8Array {
  const writer = new WireWriter();
  for (const each of value as string[]) writer.string(1, each);
  return writer.finish();
}

function encodeTime(value: unknown): Uint8Array {
  const text = value as string | null;
  const ms = text === null ? undefined : parseTimeMs(text);
  if (text === null || ms === undefined) return new Uint8Array();
  const fraction = /\.(\d+)/.exec(text)?.[1] ?? "";
  return new WireWriter()
    .integer(1, Math.floor(ms / 1000))
    .integer(2, Number(fraction.padEnd(9, "0").slice(0, 9)))
    .finish();
}
