/**
 * Computes field sets from values and their schema: the fields that an object has, and those in which it differs from
 * another. A set is assembled from its leaves upwards, directly as FieldsV1.
 */
import { omitsZero, writesNull } from "#kube/kinds/go/go-types.ts";
import type { Schema } from "#kube/kinds/schema.ts";
import { nameOfSchema } from "#kube/kinds/schemas.ts";
import { equalJson, isObject, getOwn } from "#lib/base/json.ts";
import type { JsonObject } from "#lib/base/json.ts";
import { emptySet, nodeOf } from "./field-set.ts";
import type { FieldSet } from "./field-set.ts";
import { elementSchema, isOpen } from "./schema-tree.ts";
import type { SchemaLookup } from "./schema-tree.ts";
import { isNamedField, listElement, memberOrDeduced, shapeOf } from "./typed-shape.ts";
import type { Shape } from "./typed-shape.ts";

/** Returns the fields that are set in the value. An applier owns these fields of its configuration. */
export function fieldsOf(value: unknown, schema: Schema | undefined, lookup: SchemaLookup): FieldSet {
  const shape = shapeOf(schema, value);
  const fields: Record<string, FieldSet> = {};
  if (shape === "granular-map" && isObject(value))
    for (const key of Object.keys(value)) {
      const [member, type] = [value[key], memberOrDeduced(schema, key, lookup)];
      // A declared struct or list is only the path to its contents, and has no owner of its own.
      const isBlank = member === null || (isObject(member) && hasNoChildren(member));
      const isOwned = isIndivisible(shapeOf(type, member)) || isBlank || !isNamedField(schema, key);
      const node = nodeOf(isOwned, fieldsOf(member, type, lookup));
      if (node !== undefined) fields[`f:${key}`] = node;
    }
  else if (Array.isArray(value))
    for (const [element, copies] of elementsOf(value, schema, lookup))
      fields[element] = nodeOf(true, fieldsOf(soleOf(copies), elementSchema(schema, lookup), lookup))!;
  return fields;
}

/** For each of two values, the fields that the other one lacks or has with another value. */
interface Difference {
  left: FieldSet;
  right: FieldSet;
}

/** Throws PathElementError if an element of a changed list is missing its key. */
export function differingFields(
  left: unknown,
  right: unknown,
  schema: Schema | undefined,
  lookup: SchemaLookup,
): Difference {
  const result: Record<keyof Difference, Record<string, FieldSet>> = { left: {}, right: {} };
  forEachPair(left, right, schema, lookup, (element, a, b, type) => {
    const isOwnChange = differsItself(a, b, type);
    const inner = typeof a === "object" || typeof b === "object" ? differingFields(a, b, type, lookup) : none;
    const leftNode = nodeOf(isOwnChange && a !== undefined, inner.left);
    const rightNode = nodeOf(isOwnChange && b !== undefined, inner.right);
    if (leftNode !== undefined) result.left[element] = leftNode;
    if (rightNode !== undefined) result.right[element] = rightNode;
  });
  return result;
}

const none: Difference = { left: emptySet, right: emptySet };

/** A container differs itself only if its contents cannot express the change, as from null to {}. */
function differsItself(a: unknown, b: unknown, schema: Schema | undefined): boolean {
  if (a === undefined || b === undefined) return a !== b;
  const shape = shapeOf(schema, a);
  if (shape !== shapeOf(schema, b)) return true;
  return (isIndivisible(shape) || (hasNoChildren(a) && hasNoChildren(b))) && !equalJson(a, b);
}

/** Pairs the children of two values that may differ. Undefined means absent, while null is a value. */
function forEachPair(
  left: unknown,
  right: unknown,
  schema: Schema | undefined,
  lookup: SchemaLookup,
  visit: (element: string, a: unknown, b: unknown, type: Schema | undefined) => void,
): void {
  if (shapeOf(schema, isObject(left) ? left : right) === "granular-map") {
    const ours = isObject(left) ? left : undefined;
    const theirs = isObject(right) ? right : undefined;
    const keys = Object.keys(ours ?? {});
    for (const key in theirs) if (ours === undefined || !Object.hasOwn(ours, key)) keys.push(key);
    for (const key of keys) {
      const a = ours && memberOrZero(ours, key, schema);
      const b = theirs && memberOrZero(theirs, key, schema);
      // Most lists are unchanged, and then no keys need to be computed.
      if (a === b || (Array.isArray(a) && equalJson(a, b))) continue;
      visit(`f:${key}`, a, b, memberOrDeduced(schema, key, lookup));
    }
    return;
  }
  const [ours, theirs] = [elementsOf(left, schema, lookup), elementsOf(right, schema, lookup)];
  const type = elementSchema(schema, lookup);
  for (const element of theirs.keys()) ours.getOrInsert(element, []);
  for (const [element, a] of ours) {
    const b = theirs.get(element) ?? [];
    if (equalJson(a, b)) continue;
    visit(element, soleOf(a), soleOf(b), type);
    if (a.length > 1) visit(element, a, undefined, undefined);
    if (b.length > 1) visit(element, undefined, b, undefined);
  }
}

/** Groups a list's elements by their path element. An atomic list has none. */
function elementsOf(list: unknown, schema: Schema | undefined, lookup: SchemaLookup): Map<string, unknown[]> {
  const shape = shapeOf(schema, list);
  if (!Array.isArray(list) || (shape !== "set" && shape !== "keyed-list")) return new Map();
  return Map.groupBy(list, (each) => listElement(schema!, shape, each, lookup));
}

/** Elements with the same key count as one field without contents, because no path can tell them apart. */
function soleOf(copies: readonly unknown[]): unknown {
  return copies.length === 1 ? copies[0] : undefined;
}

function isIndivisible(shape: Shape): boolean {
  return shape === "scalar" || shape === "atomic";
}

/** Returns true if the value is absent, null, empty, or a scalar. */
function hasNoChildren(value: unknown): boolean {
  return typeof value !== "object" || value === null || Object.keys(value).length === 0;
}

/**
 * Returns the member, or its Go zero value if it is missing. In upstream, struct fields that are neither pointers nor
 * omitempty always exist, so they never count as added.
 */
function memberOrZero(object: JsonObject, key: string, schema: Schema | undefined): unknown {
  if (Object.hasOwn(object, key)) return object[key];
  if (schema === undefined || isOpen(schema)) return undefined;
  const zero = getOwn(schema.properties, key)?.default;
  const schemaName = nameOfSchema(schema);
  if (schemaName === undefined) return zero ?? (schema.required?.includes(key) === true ? null : undefined);
  if (writesNull(schemaName, key)) return null;
  // A non-zero numeric default is not the Go zero value. Defaulting sets it later, so it gets an owner.
  return typeof zero === "number" && (zero !== 0 || omitsZero(schemaName, key, "integer")) ? undefined : zero;
}
