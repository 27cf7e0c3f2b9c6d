/**
 * Derives a value's CEL type and size limits from its schema. Where the schema sets no limit, the limit is what fits
 * into one request.
 */
import type { Int64 } from "#lib/base/exact-json.ts";
import type { Schema } from "#kube/kinds/schema.ts";
import { utf8 } from "#lib/base/utf8.ts";
import { escapeName } from "./field-names.ts";
import type { Bounds } from "./language/estimate.ts";
import { reservedWords } from "./language/parser.ts";
import { dynType, optionalType, stringType, typeNamed } from "./language/types.ts";
import type { Type } from "./language/types.ts";

export interface DeclaredType extends Bounds {
  type: Type;
  /** The length of the shortest JSON text of such a value. */
  minBytes: number;
}

const requestBytes = 3 * 1024 * 1024;
/** The space between the quotes or brackets of a value that fills a request. */
const contentBytes = requestBytes - 2;

/** The types whose size no schema can change, by schema type or string format. */
const fixedTypes = new Map([
  ["boolean", scalar("bool", 0, 4)],
  ["integer", scalar("int", 0, 1)],
  ["number", scalar("double", 0, 1)],
  ["string/duration", scalar("duration", 32, 3)],
  ["string/date", scalar("timestamp", 12, 12)],
  ["string/date-time", scalar("timestamp", 32, 21)],
]);

/**
 * Returns undefined if rules cannot access the value. Object types are named by their path, starting with `name`.
 * Preserved unknown fields have the type `unknownType`, and cannot be accessed without it.
 */
export function declaredType(
  schema: Schema,
  isResourceRoot?: boolean,
  name = "selfType",
  unknownType?: Type,
): DeclaredType | undefined {
  const { type, format, items, additionalProperties: values } = schema;
  // A code point takes up to four bytes.
  const textBytes = limit(schema.maxLength, 4);
  if (schema["x-kubernetes-int-or-string"] === true) return scalar("dyn", textBytes ?? contentBytes, 1);
  if (type === "array") {
    const element = items && declaredType(items, undefined, `${name}.@idx`, unknownType);
    return element && collection(typeNamed("list", element.type), element, schema.maxItems, 1);
  }
  if (type === "object") {
    if (typeof values !== "object") return declaredObject(schema, isResourceRoot, name, unknownType);
    const element = declaredType(values, undefined, `${name}.@elem`, unknownType);
    if (element === undefined) return undefined;
    const map = collection(typeNamed("map", stringType, element.type), element, schema.maxProperties, 6);
    return { ...map, key: { maxSize: 0 } };
  }
  if (type !== "string") return fixedTypes.get(type ?? "");
  if (format === "byte") return scalar("bytes", limit(schema.maxLength) ?? contentBytes, 2);
  return (
    fixedTypes.get(`string/${format}`) ??
    scalar("string", textBytes ?? longestOf(schema.enum) ?? contentBytes, 2)
  );
}

/** Returns how many values of the type fit into a request. */
export function cardinalityOf({ minBytes }: DeclaredType): number {
  return Math.floor(requestBytes / (minBytes + 1));
}

export function ruleVariables(
  declared: DeclaredType | undefined,
  hasOptionalOldSelf = false,
): Record<string, Type> {
  const self = declared?.type ?? dynType;
  return { self, oldSelf: hasOptionalOldSelf ? optionalType(self) : self };
}

const text: Schema = { type: "string" };

/** The API server limits the length of a name, so cost estimates can rely on that limit. */
function resourceProperties(metadata: Schema | undefined): Record<string, Schema> {
  const bounded = (field: string, maxLength: number): Schema => ({
    type: "string",
    maxLength: Math.min(maxLength, Number(metadata?.properties?.[field]?.maxLength ?? Infinity)),
  });
  const properties = { name: bounded("name", 253), generateName: bounded("generateName", 252) };
  return { kind: text, apiVersion: text, metadata: { type: "object", properties } };
}

/** Returns the properties that rules can read. A resource always has a kind, an API version and a name. */
export function propertiesOf(
  schema: Schema,
  isResourceRoot = schema["x-kubernetes-embedded-resource"] === true,
): Readonly<Record<string, Schema>> {
  const { properties = {} } = schema;
  if (!isResourceRoot) return properties;
  const { kind, apiVersion, metadata } = properties;
  const identity = [kind, apiVersion, metadata?.properties?.["name"], metadata?.properties?.["generateName"]];
  return identity.every((each) => each?.type === "string")
    ? properties
    : { ...properties, ...resourceProperties(metadata) };
}

function declaredObject(
  schema: Schema,
  isResourceRoot: boolean | undefined,
  name: string,
  unknownType: Type | undefined,
): DeclaredType {
  const required = new Set(schema.required);
  const fields = new Map<string, DeclaredType>();
  let minBytes = 2;
  for (const [key, property] of Object.entries(propertiesOf(schema, isResourceRoot))) {
    const escaped = escapeName(key);
    const declared = declaredType(property, undefined, `${name}.${escaped ?? key}`, unknownType);
    if (declared === undefined) continue;
    if (escaped !== undefined) fields.set(escaped, declared);
    // A member needs two quotes, a colon and a comma.
    if (required.has(key) && property.default === undefined) minBytes += key.length + declared.minBytes + 4;
  }
  const fallback = schema["x-kubernetes-preserve-unknown-fields"] === true ? unknownType : undefined;
  const field = (word: string) =>
    fields.get(reservedWords.has(word) ? `__${word}__` : word)?.type ?? fallback;
  return { type: { name, parameters: [], field }, fields, maxSize: 0, minBytes };
}

/** `overheadBytes` is the least space that each element needs for its separator and key. */
function collection(
  type: Type,
  element: DeclaredType,
  maxCount: Int64 | undefined,
  overheadBytes: number,
): DeclaredType {
  const maxSize = limit(maxCount) ?? Math.floor(contentBytes / (element.minBytes + overheadBytes));
  return { type, element, maxSize, minBytes: 2 };
}

function scalar(name: string, maxSize: number, minBytes: number): DeclaredType {
  return { type: typeNamed(name), maxSize, minBytes };
}

function limit(declared: Int64 | undefined, factor = 1): number | undefined {
  return declared === undefined ? undefined : Math.max(Number(declared), 0) * factor;
}

function longestOf(choices: readonly unknown[] = []): number | undefined {
  if (choices.length === 0) return undefined;
  return choices.reduce<number>(
    (most, each) => Math.max(most, typeof each === "string" ? utf8(each).length : 0),
    0,
  );
}
