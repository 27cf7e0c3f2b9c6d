/**
 * Prunes, defaults and validates Gateway API objects with built-in schemas before the ingress controller reads them,
 * because users can replace the CRDs with CRDs that accept anything. An invalid object gets its error in `defect`, and
 * keeps only the fields that determine what it applies to. An unknown field is an error too, because it may be a
 * protection.
 */
import { isObject } from "#lib/base/json.ts";
import type { JsonObject } from "#lib/base/json.ts";
import { applySchemaDefaults, decodeCustom } from "#kube/crd/decode-custom.ts";
import { validateValue } from "#kube/crd/validate-value.ts";
import type { KubeObject } from "#kube/kinds/object.ts";
import type { Schema } from "#kube/kinds/schema.ts";
import { backendTlsPolicy, gateway, gatewayClass, referenceGrant } from "../definitions/gateways.ts";
import { grpcRoute, httpRoute, tlsRoute } from "../definitions/routes.ts";
import { hasUnknownFilter } from "../plan/filters.ts";
import type { Defect } from "../plan/gateway-api.ts";
import type { gatewayKinds } from "./resources.ts";
import { unsupportedField } from "./unsupported-fields.ts";

type GatewayKind = keyof typeof gatewayKinds;

const valuesMax = 20_000;
const depthMax = 20;
const oneLine = {
  type: "string",
  maxLength: 4096,
  pattern: String.raw`^[^\x00-\x08\x0a-\x1f\x7f]*$`,
} as const;

/** Fields for which other Gateway API releases and channels accept more values, which the controller can handle. */
const relaxations: [path: RegExp, relax: (schema: Schema) => Schema][] = [
  [/\.(filters\[\]\.type|(set|add|headers)\[\]\.value|allowOrigins\[\])$/, () => oneLine],
  [
    /\.(rules|backendRefs|hostnames)$/,
    (list) => ({ ...list, minItems: 0, maxItems: Math.max(Number(list.maxItems ?? 0), 128) }),
  ],
  [/^TLSRoute(\.rules\[\])?$/, (object) => ({ ...object, required: [] })],
  [/\.retry\.attempts$/, (number) => ({ ...number, minimum: 0 })],
];

const specs: Record<GatewayKind, { "spec!": object }> = {
  GatewayClass: gatewayClass,
  Gateway: gateway,
  HTTPRoute: httpRoute,
  GRPCRoute: grpcRoute,
  TLSRoute: tlsRoute,
  ReferenceGrant: referenceGrant,
  BackendTLSPolicy: backendTlsPolicy,
};
const schemas = new Map<GatewayKind, Schema>();

export function validateGatewayObject(kind: GatewayKind, object: KubeObject): KubeObject {
  const schema = schemas.getOrInsertComputed(kind, () => relaxSchema(specs[kind]["spec!"], kind));
  const decoded = decodeCustom({ spec: object["spec"] ?? {} }, { properties: { spec: schema } });
  const { spec } = decoded.object;
  const unsupported = unsupportedField(object["spec"], decoded.unknownFields);
  const error = unsupported ? `${unsupported}: the field is not supported` : firstError(spec, schema);
  const { defect: _forged, ...rest } = object;
  if (error === undefined) return { ...rest, spec };
  // Pruning empties a field of the wrong type, so read the author's intent from the original object.
  const fields = isObject(object["spec"]) ? object["spec"] : {};
  const defect: Defect = {
    message: error.slice(0, 300),
    restrictsAccess: unsupported !== undefined || hasUnknownFilter(fields["rules"]),
  };
  return { ...rest, spec: salvageSpec(kind, fields, schema), defect };
}

/** Applies the defaults in place, and returns the first validation error. */
function firstError(value: unknown, schema: Schema): string | undefined {
  if (!isWithinSizeLimits(value)) return `spec has more than ${valuesMax} values, or is nested too deeply`;
  applySchemaDefaults(value, schema);
  const [error] = validateValue(value, schema, "spec");
  return error && `${error.field}: ${error.message}`;
}

/** The size is checked first, because validation would collect an error for every item of an arbitrarily long list. */
function isWithinSizeLimits(value: unknown): boolean {
  let remaining = valuesMax;
  const fits = (each: unknown, depth: number): boolean =>
    --remaining > 0 &&
    depth < depthMax &&
    (typeof each !== "object" || Object.values(each ?? {}).every((child) => fits(child, depth + 1)));
  return fits(value, 0);
}

function salvageSpec(kind: GatewayKind, spec: JsonObject, { properties = {} }: Schema): JsonObject {
  const itemsOf = (field: string): unknown[] => (Array.isArray(spec[field]) ? spec[field] : [spec[field]]);
  const validItems = (field: string): unknown[] => {
    const { items = {}, maxItems } = properties[field] ?? {};
    return itemsOf(field)
      .slice(0, Number(maxItems ?? Infinity))
      .filter((each) => firstError(each, items) === undefined);
  };
  const textOf = (value: unknown): string => (typeof value === "string" ? value : "");
  if (kind === "GatewayClass") return { controllerName: textOf(spec["controllerName"]) };
  if (kind === "Gateway")
    return { gatewayClassName: textOf(spec["gatewayClassName"]), listeners: validItems("listeners") };
  if (kind === "ReferenceGrant") return { from: [], to: [] };
  if (kind !== "BackendTLSPolicy")
    return { parentRefs: validItems("parentRefs"), hostnames: validItems("hostnames") };
  // Keep all Services that the policy may target, so that they receive no requests instead of unencrypted requests.
  const names = new Set(
    itemsOf("targetRefs")
      .filter(isObject)
      .map((each) => textOf(each["name"])),
  );
  return {
    targetRefs: [...names].map((name) => ({ group: "", kind: "Service", name })),
    validation: { hostname: "" },
  };
}

function relaxSchema(schema: Schema, path: string): Schema {
  const { properties, items } = schema;
  const fields = Object.entries(properties ?? {}).map(([name, each]) => [
    name,
    relaxSchema(each, `${path}.${name}`),
  ]);
  const result = {
    ...schema,
    ...(properties && { properties: Object.fromEntries(fields) }),
    ...(items && { items: relaxSchema(items, `${path}[]`) }),
  };
  return relaxations.find(([pattern]) => pattern.test(path))?.[1](result) ?? result;
}
