/** Computes the writes that turn stored EndpointSlices into desired ones, for pods and for mirrored Endpoints alike. */
import type { KubeObject, ObjectMeta } from "#kube/kinds/object.ts";
import { endpointSlices } from "#kube/kinds/resources.ts";
import type { EndpointSlice } from "#kube/kinds/resources.ts";
import type { Endpoint, EndpointPort } from "#kube/kinds/types/discovery-v1.d.ts";
import { create, ignoreNotFound, on, remove, splitKey, update } from "../controller.ts";
import type { Plan, Trigger, View } from "../controller.ts";
import { equal } from "../equality.ts";
import { selectedBy } from "../selector.ts";
import { canonicalJson } from "../hash.ts";

export const serviceNameLabel = "kubernetes.io/service-name";
const managedByLabel = "endpointslice.kubernetes.io/managed-by";

/** The desired content of one slice. */
export interface Draft {
  addressType: string;
  ports: EndpointPort[];
  endpoints: Endpoint[];
  /** The slice that must receive the content, if that is already decided. */
  stored?: EndpointSlice | undefined;
}

/** How a controller writes the metadata of its slices. */
export interface MetadataRules {
  /** A terminating owner gets no new slices, which would delay its deletion. */
  owner: KubeObject;
  created: ObjectMeta;
  updated(stored: EndpointSlice, draft: Draft): ObjectMeta;
  isCurrent(stored: EndpointSlice): boolean;
}

export interface SliceWrite {
  verb: "create" | "update" | "delete";
  slice: EndpointSlice;
}

/**
 * Returns creates, updates and deletes in that order, so that an endpoint enters its new slice before it leaves the old
 * one. A draft without a slice takes an unused one of its family if it can, preferably one that has its ports.
 */
export function sliceWrites(
  drafts: readonly Draft[],
  stored: readonly EndpointSlice[],
  rules: MetadataRules,
): SliceWrite[] {
  const targets = drafts.map((draft) => draft.stored);
  const unused = new Set(stored).difference(new Set(targets));
  for (const fitOf of [layoutOf, ({ addressType }: Layout): string => addressType]) {
    const candidates = Map.groupBy(unused, fitOf);
    for (const [index, draft] of drafts.entries()) {
      targets[index] ??= candidates.get(fitOf(draft))?.shift();
      unused.delete(targets[index]!);
    }
  }
  const creates: SliceWrite[] = [];
  const updates: SliceWrite[] = [];
  for (const [index, draft] of drafts.entries()) {
    const target = targets[index];
    const { addressType, endpoints, ports } = draft;
    if (
      target === undefined
        ? rules.owner.metadata.deletionTimestamp !== undefined
        : holds(target, draft, rules)
    )
      continue;
    const metadata = target === undefined ? rules.created : rules.updated(target, draft);
    const slice = {
      apiVersion: "discovery.k8s.io/v1",
      kind: "EndpointSlice",
      metadata,
      addressType,
      endpoints,
      ports,
    } as EndpointSlice;
    if (target === undefined) creates.push({ verb: "create", slice });
    else updates.push({ verb: "update", slice });
  }
  return [...creates, ...updates, ...[...unused].map((slice): SliceWrite => ({ verb: "delete", slice }))];
}

/** Returns true if the slice needs no write. */
export function holds(slice: EndpointSlice, draft: Draft, rules: MetadataRules): boolean {
  return (
    rules.isCurrent(slice) && equal(slice.endpoints, draft.endpoints) && layoutOf(slice) === layoutOf(draft)
  );
}

type Layout = Pick<EndpointSlice, "addressType" | "ports">;

/** Identifies a family and a set of ports. Only endpoints that agree in both can share a slice. */
export function layoutOf({ addressType, ports }: Layout): string {
  return `${addressType} ${(ports ?? []).map(canonicalJson).sort().join()}`;
}

/** A slice's port always has a name, which may be empty. */
export function slicePorts(ports: readonly EndpointPort[] = []): EndpointPort[] {
  return ports.map((port) => ({ ...port, name: port.name ?? "" }));
}

export function perform({ verb, slice }: SliceWrite): Plan<unknown> {
  if (verb === "delete") return ignoreNotFound(remove(endpointSlices, slice));
  return verb === "create" ? create(endpointSlices, slice) : update(endpointSlices, slice);
}

export function managedLabels(manager: string, serviceName: string): Record<string, string> {
  return { [serviceNameLabel]: serviceName, [managedByLabel]: manager };
}

/** Returns the manager's slices for a Service's key, except terminating ones. */
export function managedSlices(view: View, manager: string, key: string): EndpointSlice[] {
  const { namespace, name } = splitKey(key);
  return selectedBy(view, endpointSlices, namespace, { matchLabels: managedLabels(manager, name) }).filter(
    ({ metadata }) => metadata.deletionTimestamp === undefined,
  );
}

export function onManagedSlices(manager: string): Trigger {
  return on(endpointSlices, (slice) => {
    const name = serviceOf(slice, manager);
    return name ? [`${slice.metadata.namespace}/${name}`] : [];
  });
}

function serviceOf({ metadata: { labels } }: EndpointSlice, manager: string): string | undefined {
  return labels?.[managedByLabel] === manager ? labels[serviceNameLabel] : undefined;
}
