/** Checks an applied configuration against the schema, as server-side apply does before it merges. */
import { StatusError } from "#lib/base/errors.ts";
import type { Schema } from "#kube/kinds/schema.ts";
import { goSyntax, goText, goTypeName } from "#kube/kinds/go/json-value.ts";
import { isObject } from "#lib/base/json.ts";
import type { JsonObject } from "#lib/base/json.ts";
import { printPath } from "./field-set.ts";
import { elementSchema, isOpen } from "./schema-tree.ts";
import type { SchemaLookup } from "./schema-tree.ts";
import { listElement, memberOrDeduced, PathElementError, shapeOf } from "./typed-shape.ts";

/**
 * Throws upstream's 500 error if the object does not match the schema. The message begins with `errorPrefix`, in which
 * OBJECT is replaced with a description of the object. Stored lists may have duplicate keys, but configurations may
 * not.
 */
export function requireTyped(
  object: JsonObject,
  schema: Schema | undefined,
  lookup: SchemaLookup,
  errorPrefix: string,
  allowDuplicates = false,
): void {
  const problems: string[] = [];
  check(object, schema, { lookup, problems, allowDuplicates }, "");
  if (problems.length === 0) return;
  const text = problems.length === 1 ? problems[0] : `errors:\n  ${problems.join("\n  ")}`;
  throw new StatusError("", `${errorPrefix.replace("OBJECT", describeObject(object))}: ${text}`);
}

/** Returns a description such as `(default/a; apps/v1, Kind=Deployment)`. */
export function describeObject(object: JsonObject): string {
  const metadata = isObject(object["metadata"]) ? object["metadata"] : {};
  return `(${textOf(metadata["namespace"])}/${textOf(metadata["name"])}; ${describeKind(object)})`;
}

/** Returns a description such as `/v1, Kind=Pod`. */
export function describeKind({ apiVersion, kind }: JsonObject): string {
  const version = String(apiVersion);
  return `${version.includes("/") ? version : `/${version}`}, Kind=${String(kind)}`;
}

interface Walk {
  lookup: SchemaLookup;
  problems: string[];
  allowDuplicates: boolean;
}

function textOf(value: unknown): string {
  return typeof value === "string" ? value : "";
}

function check(value: unknown, schema: Schema | undefined, walk: Walk, path: string): void {
  const { lookup, problems } = walk;
  if (value === null || schema === undefined) return;
  const report = (text: string) => void problems.push(`${path}: ${text}`);
  const shape = shapeOf(schema, value);
  if (schema.type === "object") {
    if (!isObject(value)) return report(`expected map, got &{${goText(value)}}`);
    for (const key of Object.keys(value)) {
      const member = memberOrDeduced(schema, key, lookup);
      if (member === undefined && isClosed(schema)) {
        problems.push(`${path}.${key}: field not declared in schema`);
        // Upstream stops checking a map at its first undeclared field.
        return;
      }
      check(value[key], member, walk, `${path}.${key}`);
    }
  } else if (schema.type === "array") {
    if (!Array.isArray(value)) return report(`expected list, got &{${goText(value)}}`);
    checkElements(value, schema, walk, path);
  } else if (schema.type === "string") {
    if (typeof value !== "string")
      report(`expected string, got &value.valueUnstructured{Value:${goSyntax(value)}}`);
  } else if (schema.type === "boolean") {
    if (typeof value !== "boolean") report(`expected boolean, got &{${goText(value)}}`);
  } else if (schema.type === "integer" || schema.type === "number") {
    if (typeof value !== "number") report(`expected numeric (int or float), got ${goTypeName(value)}`);
  } else if (shape === "scalar" && !isOpen(schema) && typeof value === "object")
    report(`expected any scalar, got &{${goText(value)}}`);
}

function checkElements(list: unknown[], schema: Schema, walk: Walk, path: string): void {
  const { lookup, problems, allowDuplicates } = walk;
  const shape = shapeOf(schema, list);
  const items = elementSchema(schema, lookup);
  const seen = new Set<string>();
  for (const [index, element] of list.entries()) {
    let at = `${path}[${index}]`;
    if (shape === "set" || shape === "keyed-list") {
      let key: string;
      try {
        key = listElement(schema, shape, element, lookup);
      } catch (error) {
        if (!(error instanceof PathElementError)) throw error;
        problems.push(`${path}: element ${index}: ${error.message}`);
        return;
      }
      if (seen.has(key) && !allowDuplicates)
        problems.push(`${path}: duplicate entries for key ${printPath([key])}`);
      seen.add(key);
      at = `${path}${printPath([key])}`;
    }
    check(element, items, walk, at);
  }
}

/** Returns true if undeclared fields are errors. */
function isClosed(schema: Schema): boolean {
  if (schema.additionalProperties === false) return true;
  return (
    schema.properties !== undefined &&
    schema.additionalProperties === undefined &&
    schema["x-kubernetes-preserve-unknown-fields"] !== true
  );
}
