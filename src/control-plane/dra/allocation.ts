/** Builds a ResourceClaim's `status.allocation` from the devices that the search chose. */
import type { NodeSelector, NodeSelectorRequirement } from "#kube/kinds/types/core-v1.d.ts";
import { deepEqual } from "#kube/kinds/equality.ts";
import type { AllocationResult, DeviceRequestAllocationResult } from "#kube/kinds/types/resource-v1.d.ts";
import type { ResourceClaim } from "#kube/kinds/resource/types.ts";
import type { DevicePick } from "./search.ts";
import { appliesTo } from "./tasks.ts";

export interface AllocationContext {
  nodeName: string;
  /** The current time in RFC 3339 format. */
  now: string;
  newUid(): string;
}

/** `picks` must contain only the devices chosen for this claim. */
export function buildAllocation(
  claim: ResourceClaim,
  picks: readonly DevicePick[],
  context: AllocationContext,
): AllocationResult {
  const config = configOf(claim, picks);
  const nodeSelector = selectorOf(picks, context.nodeName);
  return {
    devices: {
      ...(picks.length > 0 && { results: picks.map((each) => resultOf(each, context)) }),
      ...(config.length > 0 && { config }),
    },
    ...(nodeSelector && { nodeSelector }),
    allocationTimestamp: context.now,
  };
}

function resultOf(
  { option, offer, consumed: portions }: DevicePick,
  context: AllocationContext,
): DeviceRequestAllocationResult {
  const { adminAccess, tolerations } = option.spec;
  const { bindingConditions, bindingFailureConditions } = offer.device;
  return {
    request: option.name,
    ...offer.reference,
    ...(adminAccess === true && { adminAccess }),
    ...(tolerations && { tolerations }),
    ...(bindingConditions && { bindingConditions }),
    ...(bindingFailureConditions && { bindingFailureConditions }),
    ...(portions && { shareID: context.newUid() }),
    ...(portions && Object.keys(portions).length > 0 && { consumedCapacity: portions }),
  };
}

/**
 * Class configuration comes first, because drivers let later entries override earlier ones. Configuration for
 * subrequests that were not chosen is omitted. An entry that applies to every request lists none.
 */
function configOf(
  { spec: { devices } }: ResourceClaim,
  picks: readonly DevicePick[],
): NonNullable<AllocationResult["devices"]["config"]> {
  const chosen = [...new Set(picks.map(({ option }) => option))];
  const classConfig = [...Map.groupBy(chosen, ({ deviceClass }) => deviceClass)].flatMap(
    ([{ spec }, options]) =>
      (spec.config ?? []).map((each) => ({
        source: "FromClass",
        requests: options.map(({ name }) => name),
        ...each,
      })),
  );
  const claimConfig = (devices.config ?? [])
    .filter((each) => each.requests === undefined || chosen.some((option) => appliesTo(each, option)))
    .map((each) => ({ source: "FromClaim", ...each }));
  return [...classConfig, ...claimConfig].map((entry) => {
    const { requests: _, ...forAll } = entry;
    return chosen.every((option) => appliesTo(entry, option)) ? forAll : entry;
  });
}

/** Selects the nodes that can reach all of the devices. Returns undefined if every node can. */
function selectorOf(picks: readonly DevicePick[], nodeName: string): NodeSelector | undefined {
  if (picks.some(({ offer }) => offer.nodeSelection.nodeName !== undefined || offer.device.bindsToNode))
    return {
      nodeSelectorTerms: [{ matchFields: [{ key: "metadata.name", operator: "In", values: [nodeName] }] }],
    };
  const terms = picks.flatMap(({ offer }) => offer.nodeSelection.nodeSelector?.nodeSelectorTerms ?? []);
  const matchExpressions = distinct(terms.flatMap((each) => each.matchExpressions ?? []));
  const matchFields = distinct(terms.flatMap((each) => each.matchFields ?? []));
  const term = {
    ...(matchExpressions.length > 0 && { matchExpressions }),
    ...(matchFields.length > 0 && { matchFields }),
  };
  return terms.length === 0 ? undefined : { nodeSelectorTerms: [term] };
}

function distinct(all: readonly NodeSelectorRequirement[]): NodeSelectorRequirement[] {
  return all.filter((each, index) => all.findIndex((other) => deepEqual(other, each)) === index);
}
