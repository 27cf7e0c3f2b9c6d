/**
 * Maintains the Ready condition and the finalizer of ServiceCIDRs. A deleted ServiceCIDR remains while it has allocated
 * addresses that no other ServiceCIDR covers. No grace period is needed, because the store rejects an allocation if its
 * ServiceCIDR has changed since the address was chosen.
 */
import { findCondition, setCondition } from "../conditions.ts";
import type { Condition } from "../conditions.ts";
import { isAddOrDelete, keyOf, list, on, patch, updateStatus } from "../controller.ts";
import type { Controller, Plan, View } from "../controller.ts";
import { type Ip, parseIp } from "#kube/kinds/ip.ts";
import { isAllocated } from "#kube/kinds/networking/ip-address.ts";
import { isAllocatableIp } from "#kube/kinds/networking/service-cidr.ts";
import { parseServiceCidrs } from "#kube/kinds/networking/service-cidr-ranges.ts";
import { ipAddresses, serviceCidrs } from "#kube/kinds/resources.ts";
import type { IpAddress, ServiceCidr } from "#kube/kinds/resources.ts";
import { isTerminating } from "../owner.ts";

const finalizer = "networking.k8s.io/service-cidr-finalizer";
const ready = { type: "Ready", status: "True", reason: "", message: "Kubernetes Service CIDR is ready" };
const terminating = {
  type: "Ready",
  status: "False",
  reason: "Terminating",
  message:
    "There are still IPAddresses referencing the ServiceCIDR, please remove them or create a new ServiceCIDR",
};

export const serviceCidrController: Controller = {
  name: "service-cidr-controller",
  triggers: [
    on(serviceCidrs, (range, view) => [keyOf(range), ...terminatingRanges(view)]),
    on(ipAddresses, (_address, view) => terminatingRanges(view), isAddOrDelete),
  ],
  writes: [serviceCidrs],
  cooldownMs: 200,
  *plan(view, name, nowMs) {
    const range = view.get(serviceCidrs, undefined, name);
    if (range === undefined) return;
    const { finalizers = [] } = range.metadata;
    if (!isTerminating(range)) {
      const protectedRange = hasFinalizer(range)
        ? range
        : yield* setFinalizers(range, [...finalizers, finalizer]);
      yield* writeCondition(protectedRange, ready, nowMs);
    } else if (hasFinalizer(range)) {
      // List from the API server, because the cache may be missing the latest allocation.
      const addresses = yield* list(ipAddresses, undefined);
      if (isNeeded(range, yield* list(serviceCidrs, undefined), addresses))
        yield* writeCondition(range, terminating, nowMs);
      else
        yield* setFinalizers(
          range,
          finalizers.filter((each) => each !== finalizer),
        );
    }
  },
};

function terminatingRanges(view: View): string[] {
  return view.list(serviceCidrs).filter(isTerminating).map(keyOf);
}

function hasFinalizer({ metadata }: ServiceCidr): boolean {
  return metadata.finalizers?.includes(finalizer) === true;
}

/** Terminating ranges do not count as covering an address. Otherwise two of them could release each other. */
function isNeeded(range: ServiceCidr, all: readonly ServiceCidr[], addresses: readonly IpAddress[]): boolean {
  const own = parseServiceCidrs(range);
  const remaining = all
    .filter((each) => hasFinalizer(each) && !isTerminating(each))
    .flatMap(parseServiceCidrs);
  const wouldBeOrphaned = (ip: Ip | undefined): boolean =>
    ip !== undefined &&
    own.some((block) => isAllocatableIp(block, ip)) &&
    !remaining.some((block) => isAllocatableIp(block, ip));
  return addresses.some((each) => isAllocated(each) && wouldBeOrphaned(parseIp(keyOf(each))));
}

function* setFinalizers(range: ServiceCidr, finalizers: readonly string[]): Plan<ServiceCidr> {
  const { uid, resourceVersion } = range.metadata;
  return yield* patch(serviceCidrs, range, "merge", { metadata: { uid, resourceVersion, finalizers } });
}

function* writeCondition(range: ServiceCidr, desired: Condition, nowMs: number): Plan {
  const existing = range.status?.conditions;
  const { status, message } = findCondition(existing, desired.type) ?? {};
  if (status === desired.status && message === desired.message) return;
  yield* updateStatus(serviceCidrs, {
    ...range,
    status: { conditions: setCondition(existing, desired, nowMs) },
  });
}
