/** Warns about parts of a CRD schema that have no effect: unrecognized formats, and sets of objects or lists. */
import { isObject } from "#lib/base/json.ts";
import type { Schema } from "#kube/kinds/schema.ts";
import type { CustomResourceDefinition } from "./crd.ts";
import { hasKnownFormat } from "./formats.ts";

/** On update, returns only the warnings that the stored CRD does not already cause. */
export function schemaWarnings(crd: CustomResourceDefinition, old?: CustomResourceDefinition): string[] {
  const stored = new Set(old === undefined ? [] : allWarnings(old));
  return allWarnings(crd).filter((each) => !stored.has(each));
}

function allWarnings({ spec }: CustomResourceDefinition): string[] {
  const formats = new Set<string>();
  const sets = new Set<string>();
  const visit = (schema: Schema | boolean | undefined): void => {
    if (!isObject(schema)) return;
    const { format = "", items, allOf = [], anyOf = [], oneOf = [], not, properties = {} } = schema as Schema;
    if (format !== "" && !hasKnownFormat(schema))
      formats.add(`unrecognized format ${JSON.stringify(format)}`);
    if (schema["x-kubernetes-list-type"] === "set" && (items?.type === "object" || items?.type === "array"))
      sets.add(
        `x-kubernetes-list-type: set for items of type "${items.type}" is not supported by server-side apply or CEL validation rules`,
      );
    for (const each of [items, ...allOf, ...anyOf, ...oneOf, not, ...Object.values(properties)]) visit(each);
    visit((schema as Schema).additionalProperties);
  };
  for (const { schema } of spec.versions) visit(schema?.openAPIV3Schema);
  return [...formats, ...[...sets].sort()];
}
