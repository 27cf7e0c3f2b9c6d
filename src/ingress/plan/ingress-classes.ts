/** Selects the Ingresses whose IngressClass belongs to this controller. */
import { commandToProvide } from "#kube/contracts/compatibility-classes.ts";
import { defaultIngressClass } from "#kube/kinds/default-class.ts";
import { className, controllerName, traefikControllerName } from "../names.ts";
import type { Draft } from "./draft.ts";
import { keyOf, Problem } from "./view.ts";
import type { Ingress } from "./view.ts";

/**
 * Returns the Ingresses, the oldest first. An Ingress whose class does not exist gets a warning: Helm charts often
 * default to the class `nginx`, and nothing else would explain why the Ingress is not served.
 */
export function selectIngresses(draft: Draft): { managed: Ingress[]; classless: Ingress[] } {
  const classes = draft.view.list("IngressClass");
  const controllers = new Map(classes.map((each) => [keyOf(each), each.spec?.controller]));
  const defaultClass = defaultIngressClass(classes) ?? "";
  const managed: Ingress[] = [];
  const classless: Ingress[] = [];
  for (const object of draft.view.list("Ingress")) {
    const { spec, metadata, status } = object;
    const name =
      spec?.ingressClassName ?? metadata.annotations?.["kubernetes.io/ingress.class"] ?? defaultClass;
    if (!controllers.has(name)) classless.push(object);
    if ([controllerName, traefikControllerName].includes(controllers.get(name) ?? "")) managed.push(object);
    // Skip the warning if the Ingress has an address, because some controllers work without an IngressClass object.
    else if (!controllers.has(name) && !status?.loadBalancer?.ingress?.length)
      draft.warn(object, missingClass(name));
  }
  return { managed, classless };
}

function missingClass(name: string): Problem {
  const command = commandToProvide("IngressClass", name);
  const remedy = command
    ? `run "${command}"`
    : `create the IngressClass with the controller ${controllerName}`;
  const message =
    name === ""
      ? `the Ingress has no class, and there is no default IngressClass: set ingressClassName to ${className}`
      : `IngressClass ${name} does not exist: set ingressClassName to ${className}, or ${remedy}`;
  return new Problem("ClassNotFound", message);
}
