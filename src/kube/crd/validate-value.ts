/**
 * Validates a custom resource against its schema, with upstream's error messages (k8s.io/kube-openapi,
 * validation/validate). On update, unchanged values are not validated again (ratcheting).
 */
import { isNumeric } from "#lib/base/exact-json.ts";
import type { Int64 } from "#lib/base/exact-json.ts";
import {
  duplicate,
  invalid,
  notSupported,
  required,
  tooLong,
  tooMany,
  typeInvalid,
} from "#kube/kinds/field-error.ts";
import type { FieldError } from "#kube/kinds/field-error.ts";
import { validateMetadata } from "#kube/kinds/metadata.ts";
import { dns1035LabelErrors, pathSegmentErrors } from "#kube/kinds/names.ts";
import type { ObjectMeta } from "#kube/kinds/object.ts";
import type { Schema } from "#kube/kinds/schema.ts";
import { equalJson, isObject, getOwn } from "#lib/base/json.ts";
import type { JsonObject } from "#lib/base/json.ts";
import { goPattern } from "#kube/cel/go-pattern.ts";
import { goFloat } from "#kube/kinds/go/strconv.ts";
import { fitsRange, hasKnownFormat, matchesFormat } from "./formats.ts";
import { goSyntax } from "#kube/kinds/go/json-value.ts";
import { isEmbedded, schemaOfField } from "./structural.ts";

/** `path` is "" for the root. `old` is the corresponding value in the stored object, if any. */
export function validateValue(value: unknown, schema: Schema, path = "", old?: unknown): FieldError[] {
  if (old !== undefined && isUnchanged(value, old, schema)) return [];
  // A null passes the type check of a nullable schema, but must still be in the enum.
  const wrongType = value === null && schema.nullable === true ? undefined : typeError(value, schema, path);
  const errors: FieldError[] = wrongType === undefined ? [] : [wrongType];
  if (value !== null) errors.push(...validateCompositions(value, schema, path));
  if (typeof value === "string") errors.push(...validateString(value, schema, path));
  if (isNumeric(value)) errors.push(...validateNumber(value, schema, path));
  if (Array.isArray(value)) errors.push(...validateList(value, schema, path, old));
  if (schema.enum !== undefined && !schema.enum.some((each) => equalJson(each, value)))
    errors.push(
      notSupported(
        path,
        value,
        schema.enum.map((each) => (typeof each === "string" ? each : JSON.stringify(each))),
      ),
    );
  if (isObject(value)) errors.push(...validateObject(value, schema, path, old));
  // A schema and its alternatives may report the same error.
  return errors.length < 2
    ? errors
    : [...new Map(errors.map((each) => [each.field + each.message, each])).values()];
}

/** The order of a list of type map does not count. */
function isUnchanged(value: unknown, old: unknown, schema: Schema | undefined): boolean {
  if (schema !== undefined && isObject(value) && isObject(old)) {
    const keys = Object.keys(value);
    return (
      keys.length === Object.keys(old).length &&
      keys.every((key) => isUnchanged(value[key], getOwn(old, key), schemaOfField(schema, key)))
    );
  }
  if (equalJson(value, old)) return true;
  if (schema === undefined || !Array.isArray(value) || !Array.isArray(old)) return false;
  return (
    value.length === old.length &&
    value.every((each, index) =>
      isUnchanged(each, correlatedElement(value, index, schema, old), schema.items),
    )
  );
}

function typeError(value: unknown, schema: Schema, path: string): FieldError | undefined {
  const expected =
    schema["x-kubernetes-int-or-string"] === true
      ? ["integer", "string"]
      : schema.type === undefined
        ? []
        : [schema.type];
  const actual = typeName(value);
  const isValidType =
    expected.length === 0 ||
    expected.includes(actual) ||
    (actual === "integer" && expected.includes("number"));
  if (isValidType) return undefined;
  if (hasKnownFormat(schema) && value !== null) {
    // Upstream checks the format first, and its check for string formats ignores lists.
    if (Array.isArray(value) && schema.type === "string") return undefined;
    const goType = { integer: "int64", number: "float64" }[actual] ?? "";
    const text = `${path} in body must be of type ${schema.format}: ${JSON.stringify(goType)}`;
    if (actual !== "string" && actual !== "array") return typeInvalid(path, goType, text);
  }
  return typeInvalid(
    path,
    actual,
    `${path} in body must be of type ${expected.join(",")}: ${JSON.stringify(actual)}`,
  );
}

function typeName(value: unknown): string {
  if (value === null || value === undefined) return "null";
  if (Array.isArray(value)) return "array";
  if (isNumeric(value)) return fitsRange(value, { type: "integer" }) ? "integer" : "number";
  return typeof value;
}

/** Validates anyOf, oneOf, allOf and not. As in upstream, the errors of these keywords have no field path. */
function validateCompositions(value: unknown, schema: Schema, path: string): FieldError[] {
  const errors: FieldError[] = [];
  const composite = (text: string) => invalid("<nil>", "", `${JSON.stringify(path)} must ${text}`);
  const { anyOf, oneOf, allOf, not } = schema;
  if (anyOf !== undefined && anyOf.length > 0) {
    const failures = anyOf.map((each) => validateValue(value, each, path));
    if (!failures.some((each) => each.length === 0))
      errors.push(
        composite("validate at least one schema (anyOf)"),
        ...failures[closestAlternative(value, anyOf)]!,
      );
  }
  if (oneOf !== undefined && oneOf.length > 0) {
    const failures = oneOf.map((each) => validateValue(value, each, path));
    const valid = failures.filter((each) => each.length === 0).length;
    if (valid === 0)
      errors.push(
        composite("validate one and only one schema (oneOf). Found none valid"),
        ...failures[closestAlternative(value, oneOf)]!,
      );
    else if (valid > 1)
      errors.push(composite(`validate one and only one schema (oneOf). Found ${valid} valid alternatives`));
  }
  if (allOf !== undefined) {
    const failures = allOf.map((each) => validateValue(value, each, path)).filter((each) => each.length > 0);
    const none = failures.length === allOf.length ? ". None validated" : "";
    if (failures.length > 0)
      errors.push(...failures.flat(), composite(`validate all the schemas (allOf)${none}`));
  }
  if (not !== undefined && validateValue(value, not, path).length === 0)
    errors.push(composite("not validate the schema (not)"));
  return errors;
}

/**
 * Returns the index of the alternative whose errors are reported: the first with the most checks that apply to the
 * value.
 */
function closestAlternative(value: unknown, alternatives: readonly Schema[]): number {
  const counts = alternatives.map((each) => countChecks(value, each));
  return counts.indexOf(Math.max(...counts));
}

function countChecks(value: unknown, schema: Schema): number {
  const countEach = (schemas: readonly Schema[] = []): number[] =>
    schemas.map((each) => countChecks(value, each));
  let count = 1 + Math.max(0, ...countEach(schema.anyOf)) + Math.max(0, ...countEach(schema.oneOf));
  for (const each of countEach(schema.allOf)) count += each;
  forEachChild(value, schema, "", (child, childSchema) => (count += countChecks(child, childSchema)));
  return count;
}

function validateString(value: string, schema: Schema, path: string): FieldError[] {
  const constraintError = stringConstraintError(value, schema, path);
  const errors = constraintError === undefined ? [] : [constraintError];
  if (hasKnownFormat(schema) && matchesFormat(schema.format, value) === false)
    errors.push(
      typeInvalid(path, value, `${path} in body must be of type ${schema.format}: ${JSON.stringify(value)}`),
    );
  return errors;
}

/** Returns an error for the first keyword that the string violates. */
function stringConstraintError(value: string, schema: Schema, path: string): FieldError | undefined {
  const { minLength = 0, maxLength = Infinity, pattern } = schema;
  const length = Array.from(value).length;
  if (length > maxLength) return tooLong(path, maxLength);
  if (length < minLength)
    return invalid(path, value, `${path} in body should be at least ${minLength} chars long`);
  if (pattern !== undefined && !goPattern(pattern).test(value))
    return invalid(path, value, `${path} in body should match '${pattern}'`);
  return undefined;
}

/** Like upstream, truncates the limits to integers if the value is an integer. */
function validateNumber(value: Int64, schema: Schema, path: string): FieldError[] {
  const errors = rangeErrors(value, schema, path);
  const isInteger = typeName(value) === "integer";
  const [minimum, maximum, multipleOf] = [schema.minimum, schema.maximum, schema.multipleOf].map((limit) =>
    limit === undefined ? limit : isInteger ? Math.trunc(Number(limit)) : Number(limit),
  );
  const formatLimit = isInteger ? String : goFloat;
  if (multipleOf === 0)
    errors.push(invalid(path, 0, `factor MultipleOf declared for ${path} must be positive: 0`));
  else if (multipleOf !== undefined && !isMultiple(value, multipleOf, isInteger))
    errors.push(invalid(path, value, `${path} in body should be a multiple of ${formatLimit(multipleOf)}`));
  if (maximum !== undefined) {
    if (schema.exclusiveMaximum === true && value >= maximum)
      errors.push(invalid(path, value, `${path} in body should be less than ${formatLimit(maximum)}`));
    else if (value > maximum)
      errors.push(
        invalid(path, value, `${path} in body should be less than or equal to ${formatLimit(maximum)}`),
      );
  }
  if (minimum !== undefined) {
    if (schema.exclusiveMinimum === true && value <= minimum)
      errors.push(invalid(path, value, `${path} in body should be greater than ${formatLimit(minimum)}`));
    else if (value < minimum)
      errors.push(
        invalid(path, value, `${path} in body should be greater than or equal to ${formatLimit(minimum)}`),
      );
  }
  return errors;
}

function isMultiple(value: Int64, factor: number, isInteger: boolean): boolean {
  if (isInteger) return BigInt(value) % BigInt(factor) === 0n;
  const quotient = Number(value) / factor;
  return !(Math.abs(quotient - Math.round(quotient)) > 1e-9);
}

function rangeErrors(value: Int64, schema: Schema, path: string): FieldError[] {
  if (fitsRange(value, schema)) return [];
  const format = hasKnownFormat(schema) ? `with format ${schema.format}` : "(default format)";
  return [invalid("<nil>", "", `Checked value must be of type ${schema.type} ${format} in ${path}`)];
}

function validateList(list: unknown[], schema: Schema, path: string, old: unknown): FieldError[] {
  const errors: FieldError[] = [];
  const { items } = schema;
  if (items !== undefined)
    for (const [index, each] of list.entries())
      errors.push(
        ...validateValue(each, items, `${path}[${index}]`, correlatedElement(list, index, schema, old)),
      );
  if (schema.minItems !== undefined && list.length < schema.minItems)
    errors.push(invalid(path, list.length, `${path} in body should have at least ${schema.minItems} items`));
  if (schema.maxItems !== undefined && list.length > schema.maxItems)
    errors.push(tooMany(path, list.length, schema.maxItems));
  return errors;
}

/** Returns the old element with the same keys. Only lists of type map can be correlated. */
function correlatedElement(list: unknown[], index: number, schema: Schema, old: unknown): unknown {
  if (!Array.isArray(old) || schema["x-kubernetes-list-type"] !== "map") return undefined;
  const keys = schema["x-kubernetes-list-map-keys"] ?? [];
  const element = list[index];
  if (!isObject(element)) return undefined;
  return old.find(
    (each) => isObject(each) && keys.every((key) => equalJson(each[key], element[key])),
  ) as unknown;
}

function validateObject(object: JsonObject, schema: Schema, path: string, old: unknown): FieldError[] {
  const errors: FieldError[] = [];
  const keys = Object.keys(object);
  if (schema.minProperties !== undefined && keys.length < schema.minProperties)
    errors.push(
      invalid(path, keys.length, `${path} in body should have at least ${schema.minProperties} properties`),
    );
  if (schema.maxProperties !== undefined && keys.length > schema.maxProperties)
    errors.push(tooMany(path, keys.length, schema.maxProperties));
  for (const key of keys.sort()) {
    const fieldSchema = schemaOfField(schema, key);
    if (fieldSchema === undefined && schema.additionalProperties === false)
      errors.push(invalid(path, key, `${path}.${key} in body is a forbidden property`));
    if (fieldSchema === undefined) continue;
    const before = isObject(old) ? getOwn(old, key) : undefined;
    errors.push(...validateValue(object[key], fieldSchema, childPath(path, key), before));
  }
  for (const key of schema.required ?? [])
    if (!Object.hasOwn(object, key)) errors.push(required(childPath(path, key)));
  return errors;
}

function childPath(path: string, key: string): string {
  return path === "" ? key : `${path}.${key}`;
}

/** Validates the kind, apiVersion and metadata of all resources that are embedded in a value. */
export function validateEmbedded(value: unknown, schema: Schema, path: string): FieldError[] {
  const errors: FieldError[] = [];
  if (isEmbedded(schema) && isObject(value)) {
    const { apiVersion, kind, metadata } = value;
    const at = (field: string) => childPath(path, field);
    const empty = "must not be empty";
    if (apiVersion === undefined) errors.push(required(at("apiVersion")));
    else if (apiVersion === "") errors.push(invalid(at("apiVersion"), apiVersion, empty));
    else if (typeof apiVersion !== "string")
      errors.push(invalid(at("apiVersion"), apiVersion, "must be a string"));
    else if (apiVersion.split("/").length > 2)
      errors.push(invalid(at("apiVersion"), apiVersion, `unexpected GroupVersion string: ${apiVersion}`));
    if (kind === undefined) errors.push(required(at("kind")));
    else if (kind === "") errors.push(invalid(at("kind"), kind, empty));
    else if (typeof kind !== "string") errors.push(invalid(at("kind"), kind, "must be a string"));
    else {
      const problems = dns1035LabelErrors(kind.toLowerCase());
      if (problems.length > 0) errors.push(invalid(at("kind"), kind, mixedCase + problems.join(",")));
    }
    if (isObject(metadata)) errors.push(...embeddedMetadataErrors(metadata, at("metadata")));
  }
  forEachChild(value, schema, path, (child, childSchema, at) =>
    errors.push(...validateEmbedded(child, childSchema, at)),
  );
  return errors;
}

const mixedCase = "may have mixed case, but should otherwise match: ";

/** An embedded resource may omit its name, like an object that has not been created yet. */
function embeddedMetadataErrors(metadata: ObjectMeta, path: string): FieldError[] {
  const named = { ...metadata, name: metadata.name === undefined ? "unnamed" : metadata.name };
  const namespaced = (metadata.namespace ?? "") !== "";
  const kind = { namespaced, validateName: pathSegmentErrors, looseFinalizers: true };
  return validateMetadata({ metadata: named }, kind, path);
}

/** Finds duplicates in lists whose x-kubernetes-list-type is set or map. */
export function validateListTypes(value: unknown, schema: Schema, path: string): FieldError[] {
  const errors: FieldError[] = [];
  const type = schema["x-kubernetes-list-type"];
  if (Array.isArray(value) && (type === "set" || type === "map")) {
    const counts = new Map<string, number>();
    for (const [index, element] of value.entries()) {
      if (type === "map" && !isObject(element) && element !== null) {
        const text = "must be an object for an array of list-type map";
        errors.push(invalid(`${path}[${index}]`, element, text));
        continue;
      }
      const identity = type === "set" ? element : keysOf(element, schema["x-kubernetes-list-map-keys"] ?? []);
      const text = goSyntax(identity);
      counts.set(text, (counts.get(text) ?? 0) + 1);
      if (counts.get(text) === 2) errors.push(duplicate(`${path}[${index}]`, identity));
    }
  }
  forEachChild(value, schema, path, (child, childSchema, at) =>
    errors.push(...validateListTypes(child, childSchema, at)),
  );
  return errors;
}

function keysOf(element: unknown, keys: readonly string[]): JsonObject {
  const result: JsonObject = {};
  if (isObject(element)) for (const key of keys) if (Object.hasOwn(element, key)) result[key] = element[key];
  return result;
}

/** Visits the members and elements that have a schema. Skips metadata, which has its own schema. */
export function forEachChild(
  value: unknown,
  schema: Schema,
  path: string,
  visit: (child: unknown, schema: Schema, path: string) => void,
): void {
  if (Array.isArray(value)) {
    const { items } = schema;
    if (items !== undefined)
      for (const [index, each] of value.entries()) visit(each, items, `${path}[${index}]`);
    return;
  }
  if (!isObject(value)) return;
  for (const key of Object.keys(value)) {
    const property = getOwn(schema.properties, key);
    if (property !== undefined) {
      if (property.$ref === undefined) visit(value[key], property, childPath(path, key));
    } else if (typeof schema.additionalProperties === "object")
      visit(value[key], schema.additionalProperties, `${path}[${key}]`);
  }
}
