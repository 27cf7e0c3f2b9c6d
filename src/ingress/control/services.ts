/** The controller that writes the planned Services and endpoints, which point to the nodes' ingress proxies. */
import { ignoreNotFound, on, patch, record, remove } from "#control-plane/controllers/controller.ts";
import type { Controller, Plan, View } from "#control-plane/controllers/controller.ts";
import { collectErrors } from "#control-plane/controllers/independently.ts";
import { isNamespaceTerminating } from "#control-plane/controllers/workloads/pod-control.ts";
import type { KubeObject, Resource } from "#kube/kinds/object.ts";
import { endpoints, endpointSlices, services } from "#kube/kinds/resources.ts";
import { StatusError } from "#lib/base/errors.ts";
import { sliceManager } from "../names.ts";
import { namespaceOf } from "../plan/view.ts";
import { planKey, triggeredByPlans } from "./plan-source.ts";
import type { PlanSource } from "./plan-source.ts";
import { builtIn } from "./resources.ts";

const delayMs = 20;

export function serviceController(plans: PlanSource): Controller {
  /** The objects that are up to date, as `stateOf` describes them. */
  let applied = new Set<string>();
  return {
    ...triggeredByPlans(plans, delayMs),
    name: "ingress-services",
    triggers: [
      { ...on(endpoints, () => [planKey]), delayMs },
      { ...on(endpointSlices, (slice) => (isOwnSlice(slice) ? [planKey] : [])), delayMs },
    ],
    reads: [services],
    writes: [services, endpoints, endpointSlices],
    *plan(view) {
      const { objects = [], staleServices = [] } = plans.latest ?? {};
      const previous = applied;
      applied = new Set();
      const errors = [
        ...(yield* collectErrors(objects, function* (object) {
          if (!previous.has(stateOf(view, object))) yield* apply(object);
          applied.add(stateOf(view, object));
        })),
        ...(yield* collectErrors(staleServices, (service) => ignoreNotFound(remove(services, service)))),
      ];
      // The manager does not retry after that error, so it must not hide the others.
      for (const error of errors) if (!isNamespaceTerminating(error)) throw error;
    },
  };
}

function* apply(object: KubeObject): Plan {
  try {
    yield* patch(resourceOf(object), object, "apply", object);
  } catch (error) {
    const [owner] = object.metadata.ownerReferences ?? [];
    if (error instanceof StatusError && owner?.kind === "Gateway") {
      const { apiVersion, kind, name, uid } = owner;
      const gateway = { apiVersion, kind, metadata: { namespace: namespaceOf(object), name, uid } };
      yield* record(gateway, "Warning", "FailedCreate", error.message);
    }
    throw error;
  }
}

/** Returns the desired object together with the version of the stored one. */
function stateOf(view: View, object: KubeObject): string {
  const { namespace, name = "" } = object.metadata;
  return JSON.stringify([object, view.get(resourceOf(object), namespace, name)?.metadata.resourceVersion]);
}

function isOwnSlice({ metadata }: KubeObject): boolean {
  return metadata.labels?.[sliceManager.label] === sliceManager.value;
}

function resourceOf({ kind }: KubeObject): Resource {
  return builtIn[kind as "Service" | "EndpointSlice" | "Endpoints"];
}
