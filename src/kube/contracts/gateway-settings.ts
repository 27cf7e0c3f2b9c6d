/** Finds the protections in a Gateway API object that the ingress add-on knows of, but does not implement. */
import { isObject } from "#lib/base/json.ts";

/** TLS options are specific to a controller, and some require client certificates. */
const listenerFields = ["filters", "tls.frontendValidation", "tls.options"];

/** Returns the paths of the fields. `spec` need not be valid. */
export function unsupportedSettings(spec: unknown): string[] {
  if (!isObject(spec)) return [];
  const listeners: unknown[] = Array.isArray(spec["listeners"]) ? spec["listeners"] : [];
  return [
    ...(isSet(spec, "options") ? ["spec.options"] : []),
    ...listeners.flatMap((listener, index) =>
      listenerFields
        .filter((path) => isSet(listener, path))
        .map((path) => `spec.listeners[${index}].${path}`),
    ),
  ];
}

function isSet(object: unknown, path: string): boolean {
  const value = path.split(".").reduce((parent, key) => (isObject(parent) ? parent[key] : undefined), object);
  return typeof value === "object" ? Object.keys(value ?? {}).length > 0 : value !== undefined;
}
