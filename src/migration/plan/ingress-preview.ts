/** Runs the planner of Trivet's ingress controller on the copies, and reports the routes that it would not serve. */
import { hash } from "node:crypto";
import { className, controllerName, ignoreAnnotation } from "#ingress/names.ts";
import { plan } from "#ingress/plan/plan.ts";
import type { Kind, View } from "#ingress/plan/view.ts";
import type { KubeObject } from "#kube/kinds/object.ts";
import { specOf } from "#ops/undo/plan/data-graph.ts";
import type { Draft } from "./draft.ts";
import { dataOf } from "./inventory.ts";

export function previewRoutes(draft: Draft, ingresses: readonly KubeObject[]): void {
  if (ingresses.length === 0) return;
  const { warnings, closed } = plan(viewOf(draft, ingresses), { hasProxies: false });
  for (const [object, causes] of closed)
    for (const cause of causes)
      draft.report(
        [object],
        `These Ingresses will return 503: ${cause}.`,
        `See "Access control" in the ingress reference. If an annotation protects nothing, list it in ${ignoreAnnotation}.`,
      );
  for (const {
    object,
    problem: { reason, message },
  } of warnings)
    if (reason === "PathConflict")
      draft.report(
        [object],
        `Copies lose their age, so a duplicate path may get another backend and other access control: ${message}.`,
        "Before you migrate, remove the path from all but one Ingress.",
      );
    else if (!closed.has(object) && reason !== "InvalidCertificate")
      draft.report(
        [object],
        `${message}.`,
        `If the application depends on this, see ${reason} in the ingress reference.`,
      );
}

/** Endpoints do not exist yet, and certificates are not checked. */
function viewOf(draft: Draft, ingresses: readonly KubeObject[]): View {
  const lists: Partial<Record<Kind, KubeObject[]>> = {
    IngressClass: [{ metadata: { name: className }, spec: { controller: controllerName } }],
    Ingress: ingresses.map((each) => ({
      ...each,
      spec: { ...specOf<object>(each), ingressClassName: className },
    })),
  };
  const find = (kind: Kind, key: string): KubeObject | undefined => {
    const [namespace, name] = key.split("/");
    const object =
      draft.copyOf(draft.source.get(kind, namespace, name))?.object ??
      draft.target.get(kind, namespace, name);
    return object && kind === "Secret" ? decodeSecret(object) : object;
  };
  const view: View = {
    list: (kind) => (lists[kind] ?? []) as never[],
    get: find as View["get"],
    dataOf: (kind, key) => view.get(kind, key)?.data,
    slicesOf: () => [],
    keyPairOf: () => "is not checked",
    trustAnchorsIn: () => undefined,
    publicCaBundle: () => "",
    digest: (text) => hash("sha256", text),
    isReserved: () => false,
    acmeThumbprint: () => undefined,
  };
  return view;
}

function decodeSecret(secret: KubeObject): KubeObject {
  const entries = Object.entries(dataOf(secret)).map(([key, value]) => [key, atob(value)]);
  return { ...secret, data: Object.fromEntries(entries) };
}
