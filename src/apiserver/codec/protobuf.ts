/**
 * Decodes protobuf bodies of built-in kinds, which kubectl's create commands and typed Go clients send, into the same
 * values that a JSON body would produce. `protobuf-object.ts` is the encoder.
 *
 * The wire format does not distinguish a zero value from an absent one, because Go writes every non-pointer field. A
 * zero is therefore kept only for fields that are pointers upstream.
 */
import { exactNumber, parseExactJson } from "#lib/base/exact-json.ts";
import { StatusError } from "#lib/base/errors.ts";
import { isProtobufEnvelope, messageFields } from "#kube/kinds/protobuf.ts";
import type { MessageField } from "#kube/kinds/protobuf.ts";
import { jsonSchemaProps } from "#kube/kinds/special-definitions.ts";
import { maxDepth } from "#kube/yaml/depth.ts";
import { ProtobufError, readFields, WireFormatError, WireReader, wireTypes } from "#lib/protobuf/reader.ts";
import type { WireField } from "#lib/protobuf/reader.ts";
import { setMember } from "#lib/base/json.ts";

type Json = Record<string, unknown>;

export const notProtobuf =
  "provided data does not appear to be a protobuf message, expected prefix [107 56 115 0]";

/** Decodes an enveloped body (magic "k8s\0", then runtime.Unknown). `schemaNameOf` resolves the envelope's kind. */
export function decodeProtobufBody(
  body: Uint8Array,
  schemaNameOf: (apiVersion: string, kind: string) => string | undefined,
): Json {
  try {
    return decodeEnvelope(body, schemaNameOf);
  } catch (error) {
    if (!(error instanceof ProtobufError)) throw error;
    throw new StatusError("BadRequest", error.message, { cause: error });
  }
}

function decodeEnvelope(
  body: Uint8Array,
  schemaNameOf: (apiVersion: string, kind: string) => string | undefined,
): Json {
  if (!isProtobufEnvelope(body)) throw new StatusError("", notProtobuf);
  let type = { apiVersion: "", kind: "" };
  let raw: Uint8Array = new Uint8Array();
  for (const field of readFields(body.subarray(4))) {
    if (field.number === 1) type = decodeType(bytesOf(field));
    if (field.number === 2) raw = bytesOf(field);
  }
  const { apiVersion, kind } = type;
  const schemaName = schemaNameOf(apiVersion, kind);
  if (schemaName === undefined || messageFields(schemaName) === undefined)
    throw new StatusError(
      "BadRequest",
      `no kind "${kind}" is registered for version "${apiVersion}" in protobuf`,
    );
  return { ...type, ...decodeMessage(schemaName, raw) };
}

function decodeType(bytes: Uint8Array): { apiVersion: string; kind: string } {
  const type = { apiVersion: "", kind: "" };
  for (const field of readFields(bytes)) {
    if (field.number === 1) type.apiVersion = text(bytesOf(field));
    if (field.number === 2) type.kind = text(bytesOf(field));
  }
  return type;
}

function decodeMessage(name: string, bytes: Uint8Array, depth = 0): Json {
  if (depth > maxDepth) throw new ProtobufError("exceeded max depth");
  const fields = messageFields(name);
  if (fields === undefined) throw new ProtobufError(`proto: unknown message ${name}`);
  const object: Json = {};
  for (const wire of readFields(bytes)) {
    const field = fields.get(wire.number);
    if (field === undefined) continue;
    if (field.form === "inline") {
      Object.assign(object, decodeMessage(field.type, bytesOf(wire), depth + 1));
      continue;
    }
    if (field.form === "map") {
      const map = (object[field.name] ??= {}) as Json;
      const [key, entry] = decodeMapEntry(field.type, bytesOf(wire), depth + 1);
      setMember(map, key, entry);
      continue;
    }
    if (field.form === "list") {
      appendItems((object[field.name] ??= []) as unknown[], field.type, wire, depth + 1);
      continue;
    }
    const decoded = decodeValue(field.type, wire, depth + 1);
    if (!isAbsent(field, decoded)) object[field.name] = decoded;
  }
  return object;
}

/** Go writes one field per item, but other encoders may pack integers and booleans into a single field. */
function appendItems(list: unknown[], type: string, field: WireField, depth: number): void {
  if (field.wireType === wireTypes.delimited && (type === "i" || type === "b")) {
    for (const value of new WireReader(field.bytes).packedVarints())
      list.push(decodeValue(type, { ...field, wireType: wireTypes.varint, value }, depth));
  } else list.push(decodeValue(type, field, depth));
}

function decodeMapEntry(type: string, bytes: Uint8Array, depth: number): [string, unknown] {
  let key = "";
  let entry: unknown = type === "s" || type === "y" ? "" : {};
  for (const field of readFields(bytes)) {
    if (field.number === 1) key = text(bytesOf(field));
    if (field.number === 2) entry = decodeValue(type, field, depth);
  }
  return [key, entry];
}

function decodeValue(type: string, field: WireField, depth: number): unknown {
  switch (type) {
    case "s":
      return text(bytesOf(field));
    case "i":
      return exactNumber(integerOf(field));
    case "b":
      return integerOf(field) !== 0n;
    case "d":
      return doubleOf(field);
    case "y":
      return asBuffer(bytesOf(field)).toString("base64");
    default: {
      const bytes = bytesOf(field);
      const decode = customDecoders[type.slice(type.lastIndexOf(".") + 1)];
      return decode === undefined ? decodeMessage(type, bytes, depth) : decode(bytes, depth);
    }
  }
}

/** Decoders for messages with a custom JSON representation. */
const customDecoders: Readonly<Record<string, (bytes: Uint8Array, depth: number) => unknown>> = {
  Time: (bytes) => decodeTime(bytes, 0),
  MicroTime: (bytes) => decodeTime(bytes, 6),
  Quantity: (bytes) => {
    for (const field of readFields(bytes)) if (field.number === 1) return text(bytesOf(field));
    return "0";
  },
  IntOrString: (bytes) => {
    let isString = false;
    let number = 0;
    let string = "";
    for (const field of readFields(bytes)) {
      if (field.number === 1) isString = integerOf(field) !== 0n;
      if (field.number === 2) number = Number(integerOf(field));
      if (field.number === 3) string = text(bytesOf(field));
    }
    return isString ? string : number;
  },
  ExtraValue: (bytes) => contentsOf(bytes, 1).map(text),
  RawExtension: decodeRaw,
  FieldsV1: decodeRaw,
  JSON: decodeRaw,
  JSONSchemaPropsOrArray: (bytes, depth) => {
    const [schema, schemas] = [1, 2].map((number) =>
      contentsOf(bytes, number).map((each) => decodeMessage(jsonSchemaProps, each, depth)),
    );
    return schemas?.length === 0 ? (schema?.[0] ?? null) : schemas;
  },
  JSONSchemaPropsOrBool: (bytes, depth) => {
    const [schema] = contentsOf(bytes, 2);
    if (schema !== undefined) return decodeMessage(jsonSchemaProps, schema, depth);
    return [...readFields(bytes)].some((field) => field.number === 1 && integerOf(field) !== 0n);
  },
  JSONSchemaPropsOrStringArray: (bytes, depth) => {
    const [schema] = contentsOf(bytes, 1);
    return schema === undefined
      ? contentsOf(bytes, 2).map(text)
      : decodeMessage(jsonSchemaProps, schema, depth);
  },
  Duration: (bytes) => {
    for (const field of readFields(bytes))
      if (field.number === 1) return `${Number(integerOf(field)) / 1e9}s`;
    return "0s";
  },
};

function contentsOf(message: Uint8Array, number: number): Uint8Array[] {
  return [...readFields(message)].filter((each) => each.number === number).map(bytesOf);
}

function decodeRaw(bytes: Uint8Array): unknown {
  for (const field of readFields(bytes)) {
    if (field.number !== 1) continue;
    try {
      return parseExactJson(text(bytesOf(field)));
    } catch (cause) {
      throw new StatusError("BadRequest", "a raw field of the protobuf message is not JSON", { cause });
    }
  }
  return null;
}

/** An empty message is Go's zero time, which JSON writes as null. */
function decodeTime(bytes: Uint8Array, digits: 0 | 6): string | null {
  let seconds: bigint | undefined;
  let nanos = 0n;
  for (const field of readFields(bytes)) {
    if (field.number === 1) seconds = integerOf(field);
    if (field.number === 2) nanos = BigInt.asIntN(32, integerOf(field));
  }
  if (seconds === undefined) return null;
  // Go carries a fraction that is negative or too large into the seconds.
  const micros = digits === 0 ? 0 : Number(nanos / 1000n);
  const carry = Math.floor(micros / 1e6);
  seconds += BigInt(carry);
  // Go's JSON encoding supports only the years 0 to 9999.
  if (seconds < -62167219200n || seconds > 253402300799n)
    throw new ProtobufError("Time.MarshalJSON: year outside of range [0,9999]");
  const wholeSeconds = new Date(Number(seconds) * 1000).toISOString().slice(0, 19);
  return digits === 0
    ? `${wholeSeconds}Z`
    : `${wholeSeconds}.${String(micros - carry * 1e6).padStart(6, "0")}Z`;
}

function isAbsent(field: MessageField, value: unknown): boolean {
  if (value === null) return true;
  // A message (any type name longer than one letter) is kept even if it is empty.
  if (field.keepsZero || field.type.length > 1) return false;
  return value === "" || value === 0 || value === false;
}

function bytesOf(field: WireField): Uint8Array {
  checkWireType(field, wireTypes.delimited);
  return field.bytes;
}

function integerOf(field: WireField): bigint {
  checkWireType(field, wireTypes.varint);
  return BigInt.asIntN(64, field.value);
}

function doubleOf(field: WireField): number {
  checkWireType(field, wireTypes.fixed64);
  const value = Buffer.from(new BigUint64Array([field.value]).buffer).readDoubleLE();
  if (!Number.isFinite(value)) throw new ProtobufError(`json: unsupported value: ${value}`);
  return value;
}

/** A field of the wrong wire type would otherwise read as zero, which is a meaningful user ID or replica count. */
function checkWireType({ number, wireType }: WireField, expected: number): void {
  if (wireType !== expected) throw new WireFormatError("wrongType", number, wireType);
}

function text(bytes: Uint8Array): string {
  return asBuffer(bytes).toString("utf8");
}

function asBuffer(bytes: Uint8Array): Buffer {
  return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength);
}
