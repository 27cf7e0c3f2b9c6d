/** Keeps the Endpoints of each Service with a selector equal to its pods, and deletes them with the Service. */
import { errorMessage, hasReason } from "#lib/base/errors.ts";
import { endpoints, pods, services } from "#kube/kinds/resources.ts";
import type { Endpoints, Pod, Service } from "#kube/kinds/resources.ts";
import type { EndpointSubset } from "#kube/kinds/types/core-v1.d.ts";
import { annotated } from "../annotations.ts";
import { create, ignoreNotFound, keyOf, on, record, remove, self, splitKey, update } from "../controller.ts";
import type { Controller, Plan, View } from "../controller.ts";
import { equal, omitEmpty } from "../equality.ts";
import { forEachIndependently } from "../independently.ts";
import { isPodReady } from "../pod.ts";
import { isNamespaceTerminating } from "../workloads/pod-control.ts";
import { ChangeClock, triggerTimeAnnotation } from "./change-clock.ts";
import {
  endpointsCooldownMs,
  familiesOf,
  groupByPorts,
  inheritedLabels,
  isBackedByPods,
  isHeadless,
  maxPortAddressPairs,
  podAddress,
  selectedPods,
  servicesOfPod,
  servingPods,
} from "./endpoint-addresses.ts";
import { canonicalSubsets, countAddresses, countPairs, shrinkSubsets } from "./subsets.ts";

const controllerName = "endpoint-controller";
const managedByLabel = "endpoints.kubernetes.io/managed-by";
const overCapacityAnnotation = "endpoints.kubernetes.io/over-capacity";
const maxAddresses = 1000;
const leftoversKey = "leftovers";

export function endpointsController(): Controller {
  const clock = new ChangeClock();
  return {
    name: controllerName,
    triggers: [
      on(services, self),
      on(pods, servicesOfPod),
      on(endpoints, self, (object) => object === undefined),
    ],
    initialKeys: [leftoversKey],
    writes: [endpoints],
    concurrency: 5,
    cooldownMs: endpointsCooldownMs,
    batchesUnderLoad: true,
    plan: (view, key) => (key === leftoversKey ? deleteLeftovers(view) : planService(view, key, clock)),
  };
}

/** Catches up on Services that were deleted without a leader. A user's Endpoints may precede their Service, so they stay. */
function deleteLeftovers(view: View): Plan {
  return forEachIndependently(view.list(endpoints), function* (stored) {
    const { namespace, name, labels } = stored.metadata;
    if (labels?.[managedByLabel] === controllerName && view.get(services, namespace, name) === undefined)
      yield* ignoreNotFound(remove(endpoints, stored));
  });
}

function* planService(view: View, key: string, clock: ChangeClock): Plan {
  const { namespace, name } = splitKey(key);
  const service = view.get(services, namespace, name);
  const stored = view.get(endpoints, namespace, name);
  if (service === undefined) {
    clock.forget(key);
    if (stored !== undefined) yield* ignoreNotFound(remove(endpoints, stored));
    return;
  }
  if (!isBackedByPods(service)) return;
  const selected = selectedPods(view, service);
  const all = subsetsOf(service, servingPods(service, selected));
  const isOverCapacity = countAddresses(all) > maxAddresses;
  const subsets = isOverCapacity ? shrinkSubsets(all, maxAddresses) : all;
  const labels = { ...inheritedLabels(service), [managedByLabel]: controllerName };
  const metadata = annotated(
    { namespace, name, ...stored?.metadata, labels },
    {
      [triggerTimeAnnotation]: clock.observe(service, selected),
      [overCapacityAnnotation]: isOverCapacity ? "truncated" : undefined,
    },
  );
  const desired = { apiVersion: "v1", kind: "Endpoints", metadata, ...omitEmpty({ subsets }) } as Endpoints;
  if (stored === undefined || !isCurrent(stored, desired)) yield* save(desired, stored === undefined);
}

function subsetsOf(service: Service, serving: readonly Pod[]): EndpointSubset[] {
  const publishesAll = service.spec.publishNotReadyAddresses === true;
  const isPortless = isHeadless(service) && !service.spec.ports?.length;
  const family = familiesOf(service)[0]!;
  const published = serving.filter((pod) => publishesAll || pod.metadata.deletionTimestamp === undefined);
  const groups = groupByPorts(service, published).filter(({ ports }) => ports.length > 0 || isPortless);
  return canonicalSubsets(
    groups.map((group) => {
      const [addresses = [], notReadyAddresses = []] = [true, false].map((ready) =>
        group.pods
          .filter((pod) => (publishesAll || isPodReady(pod)) === ready)
          .flatMap((pod) => podAddress(service, pod, family) ?? []),
      );
      return { addresses, notReadyAddresses, ports: group.ports };
    }),
  );
}

/** The trigger time is not compared, so that it never causes a write. */
function isCurrent(stored: Endpoints, desired: Endpoints): boolean {
  const marks = ({ metadata }: Endpoints): unknown => [
    metadata.labels,
    metadata.annotations?.[overCapacityAnnotation],
  ];
  if (!equal(marks(stored), marks(desired))) return false;
  const [actual, wanted] = [stored.subsets ?? [], desired.subsets ?? []];
  if (equal(actual, wanted)) return true;
  // A user may have written the stored subsets, in any layout and of any size.
  return (
    countPairs(actual) <= maxPortAddressPairs && equal(canonicalSubsets(actual), canonicalSubsets(wanted))
  );
}

function* save(object: Endpoints, isNew: boolean): Plan {
  try {
    yield* isNew ? create(endpoints, object) : update(endpoints, object);
  } catch (error) {
    const [reason, failure] = isNew
      ? ["FailedToCreateEndpoint", "Failed to create endpoint for service"]
      : ["FailedToUpdateEndpoint", "Failed to update endpoint"];
    // AlreadyExists and Conflict only mean that the cache lags.
    if (!hasReason(error, "AlreadyExists", "Conflict") && !isNamespaceTerminating(error))
      yield* record(object, "Warning", reason, `${failure} ${keyOf(object)}: ${errorMessage(error)}`);
    throw error;
  }
}
