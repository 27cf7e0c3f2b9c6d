import assert from "node:assert/strict";
import { test } from "node:test";
import { allKinds } from "#kube/kinds/all.ts";
import type { Schema } from "#kube/kinds/schema.ts";
import { referencedName, schemaOf } from "#kube/kinds/schemas.ts";
import { skewedApis } from "./skewed-apis.ts";

/** Yields each field's path, and the definition and name that identify the field wherever it is embedded. */
function* fieldsOf(schema: Schema, path: string, owners: string[]): Generator<[string, string]> {
  const name = referencedName(schema);
  if (name !== undefined && !owners.includes(name)) yield* fieldsOf(schemaOf(name), path, [name, ...owners]);
  if (schema.items !== undefined) yield* fieldsOf(schema.items, `${path}[]`, owners);
  for (const [field, each] of Object.entries(schema.properties ?? {})) {
    const fieldPath = path === "" ? field : `${path}.${field}`;
    yield [fieldPath, `${owners[0]} ${field}`];
    yield* fieldsOf(each, fieldPath, owners);
  }
}

test("each listed field exists, and is listed for every kind that contains it", () => {
  const fields = allKinds.flatMap(({ group, plural, schemaName }) =>
    [...fieldsOf(schemaOf(schemaName), "", [schemaName])].map(([path, id]) => ({
      place: `${group}/${plural} ${path}`,
      id,
    })),
  );
  const listed = new Set(
    skewedApis.flatMap(({ group, plural, path }) => (path ? `${group}/${plural} ${path}` : [])),
  );
  const ids = new Set(fields.filter(({ place }) => listed.has(place)).map(({ id }) => id));
  assert.deepEqual(listed, new Set(fields.filter(({ id }) => ids.has(id)).map(({ place }) => place)));
});
