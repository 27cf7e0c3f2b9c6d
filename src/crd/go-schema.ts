/** A schema as Go's %#v prints upstream's internal type of it, in the one refusal that quotes the whole. */
import type { GoValue } from "#kinds/field-error.ts";
import type { Schema } from "#kinds/schema.ts";
import { isObject } from "#base/json.ts";
import { goSyntax } from "#kinds/go/json-value.ts";

/** Fields in order, with their Go types; called as in JSON with a capital unless the name in JSON is given. */
const table = `
ID:id string, Schema:$schema string, Ref:$ref *string, Description string, Type string, Nullable bool, Format string,
Title string, Default *JSON, Maximum *float64, ExclusiveMaximum bool, Minimum *float64, ExclusiveMinimum bool,
MaxLength *int64, MinLength *int64, Pattern string, MaxItems *int64, MinItems *int64, UniqueItems bool,
MultipleOf *float64, Enum []JSON, MaxProperties *int64, MinProperties *int64, Required []string,
Items *JSONSchemaPropsOrArray, AllOf []JSONSchemaProps, OneOf []JSONSchemaProps, AnyOf []JSONSchemaProps,
Not *JSONSchemaProps, Properties map[string]JSONSchemaProps, AdditionalProperties *JSONSchemaPropsOrBool,
PatternProperties map[string]JSONSchemaProps, Dependencies JSONSchemaDependencies,
AdditionalItems *JSONSchemaPropsOrBool, Definitions JSONSchemaDefinitions, ExternalDocs *ExternalDocumentation,
Example *JSON, XPreserveUnknownFields:x-kubernetes-preserve-unknown-fields *bool,
XEmbeddedResource:x-kubernetes-embedded-resource bool, XIntOrString:x-kubernetes-int-or-string bool,
XListMapKeys:x-kubernetes-list-map-keys []string, XListType:x-kubernetes-list-type *string,
XMapType:x-kubernetes-map-type *string, XValidations:x-kubernetes-validations ValidationRules`;

interface Field {
  name: string;
  key: string;
  type: string;
}

const fields: readonly Field[] = table.split(",").map((each) => {
  const [called = "", type = ""] = each.trim().split(" ");
  const [name = "", key = name[0]?.toLowerCase() + name.slice(1)] = called.split(":");
  return { name, key, type };
});

/** What upstream lets stand at the root beside a status that is a subresource. */
export const allowedBesideStatus =
  "Description Type Format Title Maximum ExclusiveMaximum Minimum ExclusiveMinimum MaxLength MinLength Pattern MaxItems MinItems UniqueItems MultipleOf Required Items Properties ExternalDocs Example XPreserveUnknownFields XValidations";

/** The first field that is set and not in the list of names. */
export function firstFieldBeside(schema: Schema, allowed: string): string | undefined {
  const names = new Set(allowed.split(" "));
  const value = (key: string) => (schema as Record<string, unknown>)[key];
  return fields.find(({ name, key }) => !names.has(name) && value(key) !== undefined && value(key) !== false)
    ?.name;
}

export function goSchema(schema: Schema): GoValue {
  const members = fields.map(
    ({ name, key, type }) => `${name}:${printed((schema as Record<string, unknown>)[key], type)}`,
  );
  return { goSyntax: `apiextensions.JSONSchemaProps{${members.join(", ")}}` };
}

function printed(value: unknown, type: string): string {
  const name = type.replace(/\b([A-Z])/, "apiextensions.$1");
  if (type.startsWith("*")) return `(${name})(${value === undefined ? "nil" : "0xc000000000"})`;
  if (type === "string" || type === "bool") return JSON.stringify(value ?? (type === "string" ? "" : false));
  if (value === undefined) return `${name}(nil)`;
  const element = (each: unknown) =>
    type.endsWith("JSONSchemaProps") ? goSchema(each as Schema).goSyntax : goSyntax(each);
  if (!isObject(value)) return `${name}{${(value as unknown[]).map(element).join(", ")}}`;
  const entries = Object.keys(value)
    .toSorted()
    .map((key) => `${JSON.stringify(key)}:${element(value[key])}`);
  return `${name}{${entries.join(", ")}}`;
}
