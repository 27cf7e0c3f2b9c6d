/**
 * Parses all configuration: config.yaml, flags, environment variables, and files in Kubernetes' formats. A shape is
 * both a JSON schema and a parser, so that editors and Trivet accept the same input. Every scalar arrives as its source
 * text, so `1.10` and `007` are preserved.
 */
import type { JsonObject } from "#lib/base/json.ts";
import { isObject } from "#lib/base/json.ts";
import type { FieldError } from "#kube/kinds/field-error.ts";
import { didYouMean } from "./did-you-mean.ts";

export interface Shape<T> {
  schema: JsonObject;
  /** Set for lists and maps, whose flags may be repeated. */
  isCollection?: true;
  /** Throws ShapeError. */
  read(raw: unknown, context: ReadContext): T;
}

export interface ReadContext {
  path: readonly (string | number)[];
  /** The same path in Kubernetes' notation: `jwt[0].issuer`, `evictionHard[memory.available]`. */
  field: string;
  /** The base of relative file paths. */
  directory: string;
  /** If set, errors are collected here and reading continues. */
  errors?: FieldError[];
}

export interface Field<T = unknown> {
  shape: Shape<T>;
  description: string;
}

export type ValuesOf<Fields> = { [Key in keyof Fields]?: Fields[Key] extends Field<infer T> ? T : never };

/** The message has no subject: the caller prefixes it with the name of the setting. */
export class ShapeError extends Error {
  override name = "ShapeError";
  readonly path: ReadContext["path"];
  /** The wording for Kubernetes' formats. It never quotes the value, which may be a secret key. */
  readonly detail: string;

  constructor({ path }: ReadContext, message: string, detail = "is invalid") {
    super(message);
    this.path = path;
    this.detail = detail;
  }
}

/** Parses a value. If it is invalid, throws an error that begins with the setting's name, as returned by `nameOf`. */
export function readNamed<T>(
  shape: Shape<T>,
  raw: unknown,
  directory: string,
  nameOf: (path: ReadContext["path"]) => string,
): T {
  try {
    return shape.read(raw, { path: [], field: "", directory });
  } catch (cause) {
    if (!(cause instanceof ShapeError)) throw cause;
    throw new Error(`${nameOf(cause.path)} ${cause.message}`, { cause });
  }
}

/** Parses a value. If `context` collects errors, the result is complete only when there are none. */
export function readAt<T>(shape: Shape<T>, raw: unknown, context: ReadContext): T {
  try {
    return shape.read(raw, context);
  } catch (error) {
    report(error, context);
    return undefined as T;
  }
}

/** `parse` returns undefined for invalid text. `expected` describes the valid values in the error. */
export function scalar<T>(
  expected: string,
  schema: JsonObject,
  parse: (text: string, context: ReadContext) => T | undefined,
): Shape<T> {
  return {
    schema,
    read(raw, context) {
      const value = typeof raw === "string" ? parse(raw, context) : undefined;
      if (value === undefined) throw mismatch(context, expected, raw);
      return value;
    },
  };
}

/** Parses a boolean of YAML 1.1, the version that Kubernetes reads and Ansible writes. */
export function parseYamlBoolean(input: string): boolean | undefined {
  if (/^(true|yes|on)$/i.test(input)) return true;
  return /^(false|no|off)$/i.test(input) ? false : undefined;
}

export function matching(expected: string, pattern: RegExp): Shape<string> {
  const schema = { type: "string", pattern: pattern.source };
  return scalar(expected, schema, (text) => (pattern.test(text) ? text : undefined));
}

export function oneOf<const T extends string | number>(...choices: T[]): Shape<T> {
  const expected = `${choices.slice(0, -1).join(", ")} or ${choices.at(-1)}`;
  return scalar(expected, { enum: choices }, (text) => choices.find((each) => String(each) === text));
}

/** Adds a check that the schema cannot express. `validate` returns a message for ShapeError, or undefined. */
export function checked<T>(shape: Shape<T>, validate: (value: T) => string | undefined): Shape<T> {
  return {
    ...shape,
    read(raw, context) {
      const value = shape.read(raw, context);
      const problem = validate(value);
      if (problem !== undefined) throw new ShapeError(context, problem);
      return value;
    },
  };
}

export function array<T>(item: Shape<T>): Shape<T[]> {
  return {
    schema: { type: "array", items: item.schema },
    read(raw, context) {
      if (!Array.isArray(raw)) throw mismatch(context, "a list", raw);
      return raw.map((each, index) => readAt(item, each, childContext(context, index)));
    },
  };
}

/** A mapping with arbitrary keys. */
export function dictionary<T>(value: Shape<T>): Shape<Record<string, T>> {
  return {
    schema: { type: "object", additionalProperties: value.schema },
    read(raw, context) {
      if (!isObject(raw)) throw mismatch(context, "a map", raw);
      return Object.fromEntries(
        Object.entries(raw).map(([key, each]) => [key, readAt(value, each, childContext(context, key))]),
      );
    },
  };
}

/** An array that may also be written as comma-separated text. */
export function list<T>(item: Shape<T>): Shape<T[]> {
  return {
    schema: { type: ["array", "string"], items: item.schema },
    isCollection: true,
    read(raw, context) {
      if (typeof raw === "string") return splitCommas(raw).map((word) => item.read(word, context));
      return array(item).read(raw, context);
    },
  };
}

/** A map that may also be written as a list of KEY=VALUE. A key without a value gets `defaultValue`. */
export function map<T>(key: Shape<string>, value: Shape<T>, defaultValue: unknown): Shape<Record<string, T>> {
  const entry = (name: string, raw: unknown, context: ReadContext): [string, T] => [
    key.read(name, context),
    value.read(raw ?? defaultValue, context),
  ];
  const pairs = list(
    scalar("KEY=VALUE", { type: "string" }, (text, context) => {
      const [name = "", rest] = text.split(/=(.*)/s);
      return entry(name, rest, context);
    }),
  );
  return {
    schema: {
      ...pairs.schema,
      type: ["object", "array", "string"],
      propertyNames: key.schema,
      additionalProperties: orEmpty(value.schema),
    },
    isCollection: true,
    read: (raw, context) =>
      Object.fromEntries(
        isObject(raw)
          ? Object.entries(raw).map(([name, each]) => entry(name, each, childContext(context, name)))
          : pairs.read(raw, context),
      ),
  };
}

/**
 * An object with a fixed set of keys. A null value counts as absent, because commenting out a section's last entry
 * leaves null.
 */
export function record<Fields extends Record<string, Field>>(fields: Fields): Shape<ValuesOf<Fields>> {
  const properties = Object.entries(fields).map(([name, { shape, description }]) => [
    name,
    { description, ...orEmpty(shape.schema) },
  ]);
  return {
    schema: { type: "object", properties: Object.fromEntries(properties), additionalProperties: false },
    read(raw, context) {
      if (!isObject(raw)) throw mismatch(context, 'entries of the form "key: value"', raw, "a map");
      const values: JsonObject = {};
      for (const [name, each] of Object.entries(raw)) {
        const fieldContext = childContext(
          context,
          name,
          context.field === "" ? name : `${context.field}.${name}`,
        );
        if (!Object.hasOwn(fields, name)) {
          const hint = didYouMean(name, Object.keys(fields));
          report(
            new ShapeError(fieldContext, `is not a setting${hint}`, `unknown field${hint}`),
            fieldContext,
          );
        } else if (each !== null) values[name] = readAt(fields[name]!.shape, each, fieldContext);
      }
      return values as ValuesOf<Fields>;
    },
  };
}

/** Adds a string shorthand to a record. */
export function orText<T>(shape: Shape<T>, expand: (text: string) => JsonObject): Shape<T> {
  return {
    schema: { ...shape.schema, type: ["object", "string"] },
    read: (raw, context) => shape.read(typeof raw === "string" ? expand(raw) : raw, context),
  };
}

export function orEmpty(schema: JsonObject): JsonObject {
  if (Array.isArray(schema["enum"])) return { ...schema, enum: [...schema["enum"], null] };
  return { ...schema, type: [schema["type"], "null"].flat() };
}

/** Checks a parsed value against its schema's first type; the others are shorthands. Absent and unknown fields pass. */
export function hasParsedType(schema: unknown, value: unknown): boolean {
  if (!isObject(schema) || value === undefined) return true;
  const { enum: choices, items, properties, additionalProperties } = schema;
  const [type] = [schema["type"]].flat();
  if (Array.isArray(choices)) return choices.includes(value);
  if (type === "array") return Array.isArray(value) && value.every((each) => hasParsedType(items, each));
  if (type !== "object") return type === "integer" ? Number.isInteger(value) : typeof value === type;
  const schemaOf = (key: string): unknown => (isObject(properties) ? properties[key] : additionalProperties);
  return isObject(value) && Object.entries(value).every(([key, each]) => hasParsedType(schemaOf(key), each));
}

function splitCommas(text: string): string[] {
  return text.split(",").flatMap((word) => word.trim() || []);
}

function childContext(
  context: ReadContext,
  step: string | number,
  field = `${context.field}[${step}]`,
): ReadContext {
  return { ...context, path: [...context.path, step], field };
}

function report(error: unknown, { errors, field }: ReadContext): void {
  if (errors === undefined || !(error instanceof ShapeError)) throw error;
  errors.push({ reason: "FieldValueTypeInvalid", field, message: error.detail });
}

function mismatch(context: ReadContext, expected: string, raw: unknown, typeName = expected): ShapeError {
  return new ShapeError(context, `takes ${expected}, not ${describe(raw)}`, `must be ${typeName}`);
}

function describe(raw: unknown): string {
  if (typeof raw === "string") return JSON.stringify(raw.length > 80 ? `${raw.slice(0, 80)}...` : raw);
  if (raw === null) return "an empty entry";
  return Array.isArray(raw) ? "a list" : "a map";
}
