/**
 * Keeps upstream's cleanup finalizer on a Service until the load balancer has withdrawn from its status. It also runs
 * while the add-on is disabled.
 */
import { balancerReasonOf } from "#kube/contracts/load-balancing.ts";
import { services } from "#kube/kinds/resources.ts";
import type { Service } from "#kube/kinds/resources.ts";
import { on, patch, self, splitKey } from "../controller.ts";
import type { Controller, Plan, View } from "../controller.ts";

const cleanupFinalizer = "service.kubernetes.io/load-balancer-cleanup";
/**
 * Cloud controllers use the same cleanup finalizer, so a second one marks it as Trivet's. Unlike the status or an
 * annotation, that mark stays with the first when a Service is restored or overwritten.
 */
const ownerFinalizer = "trivet.dev/load-balancer";
const bothFinalizers = [cleanupFinalizer, ownerFinalizer];

export const loadBalancerFinalizerController: Controller = {
  name: "service-lb-finalizer-controller",
  triggers: [on(services, (service) => (isServed(service) || isMarked(service) ? self(service) : []))],
  writes: [services],
  plan,
};

function* plan(view: View, key: string): Plan {
  const { namespace, name } = splitKey(key);
  const service = view.get(services, namespace, name);
  if (service === undefined) return;
  const { resourceVersion, deletionTimestamp, finalizers: current = [] } = service.metadata;
  const isWanted = isServed(service);
  if (isWanted === isMarked(service)) return;
  if (isWanted && (deletionTimestamp !== undefined || current.includes(cleanupFinalizer))) return;
  const finalizers = isWanted
    ? [...current, ...bothFinalizers]
    : current.filter((each) => !bothFinalizers.includes(each));
  yield* patch(services, service, "merge", { metadata: { resourceVersion, finalizers } });
}

function isServed(service: Service): boolean {
  return balancerReasonOf(service) !== undefined;
}

function isMarked({ metadata }: Service): boolean {
  return metadata.finalizers?.includes(ownerFinalizer) === true;
}
