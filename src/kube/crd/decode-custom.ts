/**
 * Decodes and defaults custom resources. Unknown fields are pruned and reported for field validation. Metadata is
 * decoded as ObjectMeta.
 */
import { decode, deleteFields } from "#kube/kinds/decode.ts";
import type { Decoded } from "#kube/kinds/decode.ts";
import { quoteValue } from "#kube/kinds/field-error.ts";
import type { Schema } from "#kube/kinds/schema.ts";
import { cloneJson, isObject, getOwn, setMember } from "#lib/base/json.ts";
import type { JsonObject } from "#lib/base/json.ts";
import { isEmbedded, preservesUnknown, schemaOfField } from "./structural.ts";

const objectMetaName = "io.k8s.apimachinery.pkg.apis.meta.v1.ObjectMeta";

/** Decodes a value with a structural schema, without modifying the input. */
export function decodeCustom(value: Record<string, unknown>, schema: Schema): Decoded {
  const pruner = new Pruner();
  const object = pruner.object(value, schema, "", true);
  const { root = [], embedded = [] } = Object.groupBy(pruner.unknownInMetadata.sort(), (path) =>
    path.startsWith("metadata.") ? "root" : "embedded",
  );
  const unknownFields = [...root, ...pruner.unknownFields.sort(), ...embedded];
  return { object, unknownFields, errors: pruner.errors };
}

/** Prunes the result of a server-side apply. Nulls are kept so that validation can check them. */
export function withoutUnknownFields(value: JsonObject, schema: Schema): JsonObject {
  return new Pruner(true).object({ ...value, metadata: {} }, schema, "", true);
}

/** Returns the unknown fields and decoding errors of a default value. Unknown metadata fields are ignored. */
export function pruneDefault(value: unknown, schema: Schema): Pick<Decoded, "unknownFields" | "errors"> {
  const pruner = new Pruner();
  pruner.value(value, schema, "");
  return pruner;
}

/**
 * The schema used for a boolean `additionalProperties`, whose keys are left to validation. Upstream empties the objects
 * under such keys. Trivet keeps their content, because stored resources are pruned on read and would lose data.
 */
const anyValue: Schema = { nullable: true, "x-kubernetes-preserve-unknown-fields": true };

class Pruner {
  readonly unknownFields: string[] = [];
  readonly unknownInMetadata: string[] = [];
  readonly errors: string[] = [];
  readonly #keepsNulls: boolean;

  constructor(keepsNulls = false) {
    this.#keepsNulls = keepsNulls;
  }

  object(
    value: JsonObject,
    schema: Schema,
    path: string,
    isResourceRoot: boolean,
    keepsUnknown = preservesUnknown(schema),
  ): JsonObject {
    const result: JsonObject = {};
    const { properties, additionalProperties } = schema;
    const additionalSchema = typeof additionalProperties === "boolean" ? anyValue : additionalProperties;
    for (const key of Object.keys(value)) {
      const member = value[key];
      const memberPath = path === "" ? key : `${path}.${key}`;
      if (isResourceRoot && (key === "apiVersion" || key === "kind")) {
        if (path !== "" && typeof member !== "string")
          this.errors.push(`${memberPath}: Invalid value: ${quoteValue(member)}: must be a string`);
        result[key] = member;
      } else if (isResourceRoot && key === "metadata") {
        const metadata = this.#metadata(member, path, memberPath);
        if (metadata !== undefined) result[key] = metadata;
      } else {
        const fieldSchema = getOwn(properties, key) ?? additionalSchema;
        const isAbsent =
          member === null && fieldSchema?.nullable !== true && fieldSchema?.default === undefined;
        if (fieldSchema !== undefined && isAbsent && !this.#keepsNulls) continue;
        if (fieldSchema !== undefined) setMember(result, key, this.value(member, fieldSchema, memberPath));
        else if (keepsUnknown) setMember(result, key, cloneJson(member));
        else this.unknownFields.push(memberPath);
      }
    }
    return result;
  }

  /** If an array preserves unknown fields, so do its items. */
  value(value: unknown, schema: Schema, path: string, isPreserved = false): unknown {
    const keepsUnknown = isPreserved || preservesUnknown(schema);
    if (isObject(value)) return this.object(value, schema, path, isEmbedded(schema), keepsUnknown);
    if (!Array.isArray(value)) return value;
    return value.map((each, index) =>
      this.value(each, schema.items ?? {}, `${path}[${index}]`, keepsUnknown),
    );
  }

  #metadata(value: unknown, ownerPath: string, path: string): unknown {
    if (value === null || value === undefined) return {};
    const decoded = decodeMetadata(value);
    const [error] = decoded.errors;
    if (error !== undefined)
      this.errors.push(ownerPath === "" ? error : `${path}: Invalid value: ${quoteValue(value)}: ${error}`);
    this.unknownInMetadata.push(...decoded.unknownFields.map((each) => `${path}.${each}`));
    return decoded.object;
  }
}

function decodeMetadata(value: unknown): Decoded {
  const decoded = decode(objectMetaName, value);
  // Upstream re-encodes the metadata and omits empty lists, so `managedFields: []` does not reset the managers.
  if (decoded.object["managedFields"] === undefined) deleteFields(decoded.object, "managedFields");
  return decoded;
}

/** Fills in the schema's defaults, in place. A null that the schema does not allow counts as absent. */
export function applySchemaDefaults(value: unknown, schema: Schema): void {
  if (Array.isArray(value)) {
    const { items } = schema;
    if (items === undefined) return;
    for (const [index, each] of value.entries()) {
      if (isDefaultedNull(each, items)) value[index] = cloneJson(items.default);
      applySchemaDefaults(value[index], items);
    }
    return;
  }
  if (!isObject(value)) return;
  const { properties } = schema;
  for (const key of Object.keys(properties ?? {})) {
    const property = properties?.[key];
    if (property?.default === undefined) continue;
    if (getOwn(value, key) === undefined) setMember(value, key, cloneJson(property.default));
  }
  for (const key of Object.keys(value)) {
    const fieldSchema = schemaOfField(schema, key);
    if (fieldSchema === undefined) continue;
    if (isDefaultedNull(value[key], fieldSchema)) setMember(value, key, cloneJson(fieldSchema.default));
    applySchemaDefaults(value[key], fieldSchema);
  }
  if (isEmbedded(schema) && isObject(value["metadata"]))
    value["metadata"] = decodeMetadata(value["metadata"]).object;
}

function isDefaultedNull(value: unknown, schema: Schema): boolean {
  return value === null && schema.nullable !== true && schema.default !== undefined;
}
