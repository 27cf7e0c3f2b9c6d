/** Copies the Endpoints that users write for a Service without a selector into EndpointSlices, which proxies read. */
import { canonicalAddress } from "#kube/kinds/canonical-address.ts";
import { familyOf } from "#kube/kinds/ip-families.ts";
import { endpoints, endpointSlices, services } from "#kube/kinds/resources.ts";
import type { Endpoints, Service } from "#kube/kinds/resources.ts";
import type { EndpointAddress, EndpointSubset } from "#kube/kinds/types/core-v1.d.ts";
import type { Endpoint } from "#kube/kinds/types/discovery-v1.d.ts";
import { annotated } from "../annotations.ts";
import { on, record, self, splitKey } from "../controller.ts";
import type { Controller, Plan, View } from "../controller.ts";
import { equal, omitEmpty } from "../equality.ts";
import { controllerReference, isControlledBy } from "../owner.ts";
import { triggerTimeAnnotation } from "./change-clock.ts";
import { hasSelector, maxPortAddressPairs } from "./endpoint-addresses.ts";
import {
  layoutOf,
  managedLabels,
  managedSlices,
  onManagedSlices,
  perform,
  slicePorts,
  sliceWrites,
} from "./slice-writes.ts";
import type { Draft, MetadataRules } from "./slice-writes.ts";
import { canonicalSubsets, countAddresses, countPairs, firstAddresses } from "./subsets.ts";

const manager = "endpointslicemirroring-controller.k8s.io";
const maxAddressesPerSubset = 1000;

export const endpointSliceMirroringController: Controller = {
  name: "endpointslice-mirroring-controller",
  eventSource: "endpoint-slice-mirroring-controller",
  triggers: [
    on(services, self),
    on(endpoints, (source, view) =>
      hasSelector(view.get(services, source.metadata.namespace, source.metadata.name)) ? [] : self(source),
    ),
    onManagedSlices(manager),
  ],
  writes: [endpointSlices],
  concurrency: 5,
  plan: planMirror,
};

function* planMirror(view: View, key: string): Plan {
  const { namespace, name } = splitKey(key);
  const source = view.get(endpoints, namespace, name);
  const stored = managedSlices(view, manager, key);
  if (source === undefined || !isMirrored(source, view.get(services, namespace, name))) {
    for (const slice of stored) yield* perform({ verb: "delete", slice });
    return;
  }
  const written = source.subsets ?? [];
  const affordable = withinBudget(written);
  const canonical = canonicalSubsets(affordable.map(withCanonicalAddresses));
  const mirrored = canonical.map((subset) => firstAddresses(subset, maxAddressesPerSubset));
  for (const [before, after, limit] of [
    [written, affordable, `At most ${maxPortAddressPairs} address-port pairs are mirrored`],
    [
      canonical,
      mirrored,
      `A max of ${maxAddressesPerSubset} addresses can be mirrored to EndpointSlices per Endpoints subset`,
    ],
  ] as const) {
    const skipped = countAddresses(before) - countAddresses(after);
    if (skipped > 0)
      yield* record(
        source,
        "Warning",
        "TooManyAddressesToMirror",
        `${limit}. ${skipped} addresses were skipped`,
      );
  }
  for (const write of sliceWrites(mirrored.flatMap(draftsOf), stored, metadataRules(source)))
    yield* perform(write);
}

/** Endpoints that serve as a leader election lock change every few seconds, and have no addresses. */
function isMirrored({ metadata }: Endpoints, service: Service | undefined): boolean {
  return (
    service !== undefined &&
    !hasSelector(service) &&
    metadata.labels?.["endpointslice.kubernetes.io/skip-mirror"] !== "true" &&
    metadata.annotations?.["control-plane.alpha.kubernetes.io/leader"] === undefined
  );
}

function withinBudget(subsets: readonly EndpointSubset[]): EndpointSubset[] {
  let pairs = maxPortAddressPairs;
  return subsets.map((subset) => {
    const kept = firstAddresses(subset, Math.floor(pairs / (subset.ports?.length || 1)));
    pairs -= countPairs([kept]);
    return kept;
  });
}

function withCanonicalAddresses(subset: EndpointSubset): EndpointSubset {
  const convert = (list: EndpointAddress[] = []): EndpointAddress[] =>
    list.map((address) => ({ ...address, ip: canonicalAddress(address.ip) }));
  return {
    ...subset,
    addresses: convert(subset.addresses),
    notReadyAddresses: convert(subset.notReadyAddresses),
  };
}

/** Returns one draft for each IP family that occurs in the subset. */
function draftsOf({ addresses = [], notReadyAddresses = [], ports }: EndpointSubset): Draft[] {
  const convert = ({ ip, hostname, nodeName, targetRef }: EndpointAddress, ready: boolean): Endpoint => ({
    addresses: [ip],
    conditions: { ready },
    ...omitEmpty({ hostname, nodeName, targetRef }),
  });
  const all = [
    ...addresses.map((each) => convert(each, true)),
    ...notReadyAddresses.map((each) => convert(each, false)),
  ];
  const byFamily = Map.groupBy(all, (endpoint) => familyOf(endpoint.addresses[0]!));
  return [...byFamily].map(([addressType, members]) => ({
    addressType,
    ports: slicePorts(ports),
    endpoints: members,
  }));
}

function metadataRules(source: Endpoints): MetadataRules {
  const { namespace, name, labels, annotations = {} } = source.metadata;
  const generateName = `${name}-`;
  const copied = annotated(
    {
      namespace,
      labels: { ...labels, ...managedLabels(manager, name) },
      annotations,
      ownerReferences: [controllerReference(endpoints, source)],
    },
    { [triggerTimeAnnotation]: undefined, "kubectl.kubernetes.io/last-applied-configuration": undefined },
  );
  return {
    owner: source,
    created: { generateName, ...copied },
    // As upstream does, an update replaces all other metadata, and sets generateName only together with other ports.
    updated(slice, draft) {
      const { metadata } = slice;
      const identity = omitEmpty({
        name: metadata.name,
        uid: metadata.uid,
        resourceVersion: metadata.resourceVersion,
      });
      return { ...identity, ...(layoutOf(slice) !== layoutOf(draft) && { generateName }), ...copied };
    },
    isCurrent: (slice) =>
      isControlledBy(slice, source) &&
      equal(slice.metadata.labels, copied.labels) &&
      equal(slice.metadata.annotations, copied.annotations),
  };
}
