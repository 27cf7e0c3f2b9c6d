/**
 * Builds the structural schema of a custom resource, once, when its CRD is loaded. Adds apiVersion, kind and metadata
 * to the CRD's schema, and marks it as describing maps rather than Go structs (see `markOpen`).
 */
import type { Schema } from "#kube/kinds/schema.ts";
import { cloneJson, getOwn } from "#lib/base/json.ts";
import { markFreeForm, markOpen } from "#kube/patch/apply/schema-tree.ts";

const objectMeta: Schema = { $ref: "#/components/schemas/io.k8s.apimachinery.pkg.apis.meta.v1.ObjectMeta" };

/** Returns the schema for decoding, validation and field ownership, without modifying the CRD. */
export function structuralSchema(openApiSchema: Schema | undefined): Schema {
  const schema = cloneJson(
    openApiSchema ?? ({ type: "object", "x-kubernetes-preserve-unknown-fields": true } satisfies Schema),
  );
  schema.properties ??= {};
  completeSchema(schema);
  addObjectFields(schema);
  return schema;
}

/** Returns true if values with this schema are embedded resources, with their own kind and metadata. */
export function isEmbedded(schema: Schema): boolean {
  return schema["x-kubernetes-embedded-resource"] === true;
}

export function preservesUnknown(schema: Schema): boolean {
  return schema["x-kubernetes-preserve-unknown-fields"] === true;
}

/** The CRD may add validation and defaults to these fields, but cannot change their types. */
function addObjectFields(schema: Schema): void {
  const { apiVersion, kind, metadata } = schema.properties ?? {};
  schema.properties = {
    ...schema.properties,
    apiVersion: { ...apiVersion, type: "string" },
    kind: { ...kind, type: "string" },
    metadata: { ...metadata, ...objectMeta },
  };
}

function completeSchema(schema: Schema, isAncestorPreserving = false): void {
  const isPreserving = isAncestorPreserving || preservesUnknown(schema);
  const { type, properties, additionalProperties, items } = schema;
  markOpen(schema);
  const allowsAnyField = additionalProperties ?? (isPreserving || properties === undefined);
  if (type === "object" && allowsAnyField === true) markFreeForm(schema);
  for (const property of Object.values(properties ?? {})) completeSchema(property, isPreserving);
  if (isEmbedded(schema)) addObjectFields(schema);
  if (items !== undefined) completeSchema(items, isPreserving);
  if (typeof additionalProperties === "object") completeSchema(additionalProperties, isPreserving);
}

/** Returns the schema of an object's member: its property, or else the schema of a map's values. */
export function schemaOfField({ properties, additionalProperties }: Schema, key: string): Schema | undefined {
  return (
    getOwn(properties, key) ?? (typeof additionalProperties === "object" ? additionalProperties : undefined)
  );
}
