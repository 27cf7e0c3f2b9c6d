/** Resolves references from Gateways and routes. A reference to another namespace requires a ReferenceGrant. */
import type { KubeObject } from "#kube/kinds/object.ts";
import { gatewayGroup } from "./gateway-api.ts";
import type { Reference, ReferenceGrant } from "./gateway-api.ts";
import { listIn, namespaceOf, Problem } from "./view.ts";
import type { View } from "./view.ts";

const indexCache = new WeakMap<ReferenceGrant[], Map<string, Set<string>>>();

/**
 * Returns the key of the referenced object. A reference to a kind other than `expectedKind` fails with
 * `wrongKindReason`.
 */
export function resolveReference(
  view: View,
  from: KubeObject,
  { group, kind, name, namespace = namespaceOf(from) }: Reference,
  expectedKind: "Service" | "Secret",
  wrongKindReason: string,
): string | Problem {
  const key = `${namespace}/${name}`;
  if (group !== "" || kind !== expectedKind)
    return new Problem(wrongKindReason, `${kind}${group && `.${group}`} ${key} is not a ${expectedKind}`);
  if (namespace === namespaceOf(from)) return key;
  const grants = indexCache.getOrInsertComputed(listIn(view, "ReferenceGrant", namespace), indexGrants);
  const granted = grants.get(`${from.kind} ${namespaceOf(from)}`);
  const isGranted = granted?.has(kind) || granted?.has(`${kind} ${name}`);
  return isGranted
    ? key
    : new Problem("RefNotPermitted", `no ReferenceGrant allows the use of ${kind} ${key}`);
}

/** Maps each "KIND NAMESPACE" to the targets that it may reference, as "KIND" or "KIND NAME". */
function indexGrants(grants: ReferenceGrant[]): Map<string, Set<string>> {
  const index = new Map<string, Set<string>>();
  for (const { spec } of grants) {
    const targets = spec.to
      .filter(({ group }) => group === "")
      .map(({ kind, name }) => (name === undefined ? kind : `${kind} ${name}`));
    for (const { kind, namespace } of spec.from.filter(({ group }) => group === gatewayGroup)) {
      const granted = index.getOrInsert(`${kind} ${namespace}`, new Set());
      for (const target of targets) granted.add(target);
    }
  }
  return index;
}
