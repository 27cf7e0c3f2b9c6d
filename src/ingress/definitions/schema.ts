/** Provides builders for OpenAPI schemas, and the schemas that several Gateway API kinds share. */
import { gatewayGroup } from "../plan/gateway-api.ts";

export type Schema = Record<string, unknown>;

/** A field whose name ends in "!" is required. */
export function object(fields: Record<string, Schema>, extra: Schema = {}): Schema {
  const required = Object.keys(fields).filter((name) => name.endsWith("!"));
  return {
    type: "object",
    properties: Object.fromEntries(
      Object.entries(fields).map(([name, each]) => [name.replace("!", ""), each]),
    ),
    ...(required.length > 0 && { required: required.map((name) => name.slice(0, -1)) }),
    ...extra,
  };
}

export function list(items: Schema, maxItems: number, extra: Schema = {}): Schema {
  return { type: "array", items, maxItems, "x-kubernetes-list-type": "atomic", ...extra };
}

export function keyedBy(key: string): Schema {
  return { "x-kubernetes-list-type": "map", "x-kubernetes-list-map-keys": [key] };
}

export const asSet = { "x-kubernetes-list-type": "set" };

export function text(minLength: number, maxLength: number, pattern?: string): Schema {
  return { type: "string", ...(minLength > 0 && { minLength }), maxLength, ...(pattern && { pattern }) };
}

/** Returns a string enum. `values` is separated by spaces. */
export function oneOf(values: string, defaultValue?: string): Schema {
  return { type: "string", enum: values.split(" "), ...(defaultValue && { default: defaultValue }) };
}

export function integer(minimum?: number, maximum?: number, extra: Schema = {}): Schema {
  const limits = { ...(minimum !== undefined && { minimum }), ...(maximum !== undefined && { maximum }) };
  return { type: "integer", format: "int32", ...limits, ...extra };
}

/** Builds CEL validation rules from a map of message to rule. */
export function rules(byMessage: Record<string, string>): Schema {
  return {
    "x-kubernetes-validations": Object.entries(byMessage).map(([message, rule]) => ({ message, rule })),
  };
}

export function withDescription(description: string, schema: Schema): Schema {
  return { description, ...schema };
}

export function textMap(maxProperties: number, values: Schema): Schema {
  return { type: "object", maxProperties, additionalProperties: values };
}

const label = "[a-z0-9]([-a-z0-9]*[a-z0-9])?";
export const domain = String.raw`${label}(\.${label})*`;

export const name = text(1, 253);
export const namespace = text(1, 63, `^${label}$`);
export const group = text(0, 253, `^$|^${domain}$`);
export const kind = text(1, 63, "^[a-zA-Z]([-a-zA-Z0-9]*[a-zA-Z0-9])?$");
export const domainName = text(1, 253, `^${domain}$`);
export const hostnamePattern = String.raw`^(\*\.)?${domain}$`;
export const hostname = text(1, 253, hostnamePattern);
export const port = integer(1, 65535);
export const prefixedPath = String.raw`${domain}\/[A-Za-z0-9\/\-._~%!$&'()*+,;=:]+`;
export const controller = text(1, 253, `^${prefixedPath}$`);
export const localReference = { "group!": group, "kind!": kind, "name!": name };

export function reference(defaultGroup: string, defaultKind: string): Record<string, Schema> {
  return {
    group: { ...group, default: defaultGroup },
    kind: { ...kind, default: defaultKind },
    "name!": name,
    namespace,
  };
}

export const parentReference = object({
  ...reference(gatewayGroup, "Gateway"),
  sectionName: domainName,
  port,
});

export const conditions = list(
  object({
    "type!": text(0, 316, `^(${domain}/)?(([A-Za-z0-9][-A-Za-z0-9_.]*)?[A-Za-z0-9])$`),
    "status!": oneOf("True False Unknown"),
    "reason!": text(1, 1024, "^[A-Za-z]([A-Za-z0-9_,:]*[A-Za-z0-9_])?$"),
    "message!": text(0, 32768),
    "lastTransitionTime!": { type: "string", format: "date-time" },
    observedGeneration: { type: "integer", format: "int64", minimum: 0 },
  }),
  8,
  keyedBy("type"),
);

/** Returns the schema of a status with one entry per controller and route parent or policy ancestor. */
export function statusBy(field: "parent" | "ancestor", maxItems: number): Schema {
  const entry = object({
    [`${field}Ref!`]: parentReference,
    "controllerName!": controller,
    "conditions!": { ...conditions, minItems: 1 },
  });
  return object({ [`${field}s!`]: list(entry, maxItems) });
}

/** Returns a CEL expression that is true if the field is equal in `a` and `b`, or unset in both. */
export function fieldEquals(field: string): string {
  return `(has(a.${field}) ? has(b.${field}) && a.${field} == b.${field} : !has(b.${field}))`;
}
