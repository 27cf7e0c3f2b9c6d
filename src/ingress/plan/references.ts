/** References from Gateways and routes, which leave their namespace only where a ReferenceGrant allows it. */
import type { KubeObject } from "#kinds/object.ts";
import { gatewayGroup } from "./gateway-api.ts";
import type { Reference } from "./gateway-api.ts";
import { namespaceOf, Problem } from "./view.ts";
import type { View } from "./view.ts";

/** The key of the object. `wrongKind` is the reason for a reference to something else than `wanted`. */
export function followReference(
  view: View,
  from: KubeObject,
  { group, kind, name, namespace = namespaceOf(from) }: Reference,
  wanted: "Service" | "Secret",
  wrongKind: string,
): string | Problem {
  const key = `${namespace}/${name}`;
  if (group !== "" || kind !== wanted)
    return new Problem(wrongKind, `${kind}${group && `.${group}`} ${key} is not a ${wanted}`);
  if (namespace === namespaceOf(from)) return key;
  const isGranted = view
    .list("ReferenceGrant")
    .some(
      (grant) =>
        namespaceOf(grant) === namespace &&
        grant.spec.to.some((to) => to.group === "" && to.kind === kind && (to.name ?? name) === name) &&
        grant.spec.from.some(
          (each) =>
            each.group === gatewayGroup && each.kind === from.kind && each.namespace === namespaceOf(from),
        ),
    );
  return isGranted
    ? key
    : new Problem("RefNotPermitted", `no ReferenceGrant allows the use of ${kind} ${key}`);
}
