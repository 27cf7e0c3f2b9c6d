/** Determines how a schema's values merge: as a scalar, map or list, granular or atomic, and by which list keys. */
import type { Schema } from "#kube/kinds/schema.ts";
import { isObject, getOwn } from "#lib/base/json.ts";
import { elementSchema, isFreeForm, memberSchema } from "./schema-tree.ts";
import type { SchemaLookup } from "./schema-tree.ts";

export type Shape = "scalar" | "granular-map" | "atomic" | "set" | "keyed-list";

/** `value` matters only if the schema has no type and preserves unknown fields. */
export function shapeOf(schema: Schema | undefined, value: unknown): Shape {
  if (schema === undefined) return "atomic";
  switch (schema.type) {
    case "object":
      if (schema["x-kubernetes-map-type"] === "atomic") return "atomic";
      if (
        schema.properties === undefined &&
        schema.additionalProperties === undefined &&
        !isFreeForm(schema) &&
        schema["x-kubernetes-embedded-resource"] !== true
      )
        return "atomic";
      return "granular-map";
    case "array":
      if (schema["x-kubernetes-list-type"] === "map") return "keyed-list";
      return schema["x-kubernetes-list-type"] === "set" ? "set" : "atomic";
    case undefined:
      if (schema["x-kubernetes-preserve-unknown-fields"] === true && (isObject(value) || value === null))
        return "granular-map";
      return schema.oneOf !== undefined || schema["x-kubernetes-int-or-string"] === true
        ? "scalar"
        : "atomic";
    default:
      return "scalar";
  }
}

/** Returns true if the key is a declared property rather than a map key. */
export function isNamedField(schema: Schema | undefined, key: string): boolean {
  return getOwn(schema?.properties, key) !== undefined;
}

/** The schema for preserved unknown fields: maps are merged, and lists are replaced. */
const deducedSchema: Schema = { "x-kubernetes-preserve-unknown-fields": true };

export function memberOrDeduced(
  schema: Schema | undefined,
  key: string,
  lookup: SchemaLookup,
): Schema | undefined {
  return (
    memberSchema(schema, key, lookup) ??
    (schema !== undefined && isFreeForm(schema) ? deducedSchema : undefined)
  );
}

export class PathElementError extends Error {}

/**
 * Returns the path element that identifies a list element. A missing key field uses the schema's default. Throws
 * PathElementError if the element cannot be identified.
 */
export function listElement(
  schema: Schema,
  shape: "set" | "keyed-list",
  element: unknown,
  lookup: SchemaLookup,
): string {
  if (shape === "set") {
    if (element === null)
      throw new PathElementError("associative list without keys has an element that's an explicit null");
    if (typeof element === "object")
      throw new PathElementError(
        Array.isArray(element)
          ? "not supported: associative list with lists as elements"
          : "associative list without keys has an element that's a map type",
      );
    return `v:${JSON.stringify(element)}`;
  }
  if (element === null) throw new PathElementError("associative list with keys may not have a null element");
  if (!isObject(element))
    throw new PathElementError("associative list with keys may not have non-map elements");
  const items = elementSchema(schema, lookup);
  const names = schema["x-kubernetes-list-map-keys"] ?? [];
  let key = "";
  for (const name of names.length === 1 ? names : names.toSorted()) {
    const value = getOwn(element, name) ?? getOwn(items?.properties, name)?.default;
    if (value !== undefined)
      key += `${key === "" ? "" : ","}${JSON.stringify(name)}:${JSON.stringify(value)}`;
  }
  if (key === "" && names.length > 0)
    throw new PathElementError(
      `associative list with keys has an element that omits all key fields [${names.map((name) => JSON.stringify(name)).join(" ")}] (and doesn't have default values for any key fields)`,
    );
  return `k:{${key}}`;
}
