/** Decides which fields of a Gateway API object the controller may not ignore, because they may be protections. */
import { isObject } from "#lib/base/json.ts";
import { unsupportedSettings } from "#kube/contracts/gateway-settings.ts";

/** Fields of other releases and channels. Ignoring one neither admits a request nor weakens a connection. */
const harmless = [
  /^spec\.(defaultScope|useDefaultGateways)$/,
  /^spec\.rules\[\d+\]\.(retry|timeouts|sessionPersistence\.idleTimeout)$/,
];

/** Returns the path of the first such field. `unknownFields` are the paths that the built-in schema lacks. */
export function unsupportedField(spec: unknown, unknownFields: readonly string[]): string | undefined {
  const isIgnored = (path: string): boolean =>
    harmless.some((each) => each.test(path)) || belongsToExternalAuth(spec, path);
  return unknownFields.find((path) => !isIgnored(path)) ?? unsupportedSettings(spec)[0];
}

/** A route's ExternalAuth filter closes its own rule, so the other rules can be served. */
function belongsToExternalAuth(spec: unknown, path: string): boolean {
  const filterPath = /^spec\.(rules\[\d+\](?:\.backendRefs\[\d+\])?\.filters\[\d+\])\.externalAuth$/.exec(
    path,
  )?.[1];
  const filter = filterPath
    ?.match(/\w+/g)
    ?.reduce((parent, key) => (parent as Record<string, unknown> | undefined)?.[key], spec);
  return isObject(filter) && filter["type"] === "ExternalAuth";
}
