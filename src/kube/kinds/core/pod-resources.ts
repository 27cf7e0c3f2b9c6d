/** Defaults pod-level requests and limits (`spec.resources`, KEP-2837), and validates them against the containers. */
import type { PodSpec, ResourceRequirements } from "#kube/kinds/types/core-v1.d.ts";
import { isExplicitlyEmpty } from "../decode.ts";
import { copyOf } from "../equality.ts";
import { type FieldError, forbidden, invalid, notSupported } from "../field-error.ts";
import { sortedEntries } from "../metadata.ts";
import { compareQuantities, formatQuantity } from "../quantity.ts";
import { claimNamesOf } from "./pod-claims.ts";
import { allContainers, containerTotals, formatQuantities, isPodLevelResource } from "./pod-requests.ts";
import { resourceNameErrors, validateResourceRequirements } from "./resource-list.ts";
import { isHugePages } from "./resource-names.ts";

/**
 * Applies to a new or resized pod after mutating admission, but not to templates. If the pod has any request or limit,
 * missing requests default to the container totals, and so does a limit that every container has.
 */
export function defaultPodResources(spec: PodSpec): void {
  const { resources } = spec;
  if (resources === undefined || (resources.limits ?? resources.requests) === undefined) return;
  defaultLimitedPodResources(spec);
  requestContainerTotals(spec, resources);
  for (const [name, total] of Object.entries(formatQuantities(containerTotals(spec, "limits")))) {
    const request = resources.requests?.[name];
    if (request === undefined || !isPodLevelResource(name)) continue;
    if (allContainers(spec).every((each) => each.resources?.limits?.[name] !== undefined))
      (resources.limits ??= {})[name] ??= compareQuantities(request, total) > 0 ? request : total;
  }
}

/**
 * The defaults before Kubernetes 1.37: if limits are set, a missing request defaults to the container total, or else to
 * the limit. Static pods get only these, because their node computes them again at each start.
 */
export function defaultLimitedPodResources(spec: PodSpec): void {
  const { resources } = spec;
  if (resources === undefined || (resources.limits ?? resources.requests) === undefined) return;
  for (const [name, total] of containerTotals(spec, "limits"))
    if (isHugePages(name) && resources.requests?.[name] === undefined)
      (resources.limits ??= {})[name] ??= formatQuantity(total);
  if (resources.limits === undefined) return;
  requestContainerTotals(spec, resources);
  for (const [name, limit] of Object.entries(resources.limits))
    if (isPodLevelResource(name)) (resources.requests ??= {})[name] ??= limit;
}

function requestContainerTotals(spec: PodSpec, resources: ResourceRequirements): void {
  for (const [name, total] of containerTotals(spec, "requests"))
    if (name === "cpu" || name === "memory") (resources.requests ??= {})[name] ??= formatQuantity(total);
}

/** An update that omits the field keeps the stored value, because an old client drops fields that it does not know. */
export function keepOmittedResources(spec: PodSpec, old: PodSpec): void {
  if (old.resources !== undefined) spec.resources ??= copyOf(old.resources);
}

export function podResourceErrors(spec: PodSpec, path: string): FieldError[] {
  const { resources } = spec;
  if (resources === undefined) return [];
  if (spec.os?.name === "windows") return [forbidden(path, "may not be set for a windows pod")];
  const hasClaims = resources.claims !== undefined || isExplicitlyEmpty(resources, "claims");
  return [
    ...(hasClaims ? [forbidden(`${path}.claims`, "claims may not be set for Resources at pod-level")] : []),
    ...validateResourceRequirements(resources, claimNamesOf(spec), path, nameErrors),
    ...totalErrors(spec, "requests", path),
    ...totalErrors(spec, "limits", path),
    ...containerLimitErrors(spec, path),
  ];
}

function nameErrors(name: string, path: string): FieldError[] {
  const errors = resourceNameErrors(name, path);
  return errors.length > 0 || isPodLevelResource(name)
    ? errors
    : [notSupported(path, name, ["cpu", "hugepages-", "memory"])];
}

/** The sum of container limits may exceed the pod's limit, except for huge pages. */
function totalErrors(spec: PodSpec, field: "requests" | "limits", path: string): FieldError[] {
  return sortedEntries(formatQuantities(containerTotals(spec, field))).flatMap(([name, total]) => {
    const podValue = spec.resources?.[field]?.[name];
    if (podValue === undefined || (field === "limits" && !isHugePages(name))) return [];
    const rule = `must be greater than or equal to aggregate container ${field} of ${total}`;
    return compareQuantities(total, podValue) > 0
      ? [invalid(`${path}.${field}[${name}]`, podValue, rule)]
      : [];
  });
}

function containerLimitErrors({ containers, resources }: PodSpec, path: string): FieldError[] {
  return (containers ?? []).flatMap((container, index) =>
    sortedEntries(container.resources?.limits).flatMap(([name, limit]) => {
      const podLimit = resources?.limits?.[name];
      if (podLimit === undefined || compareQuantities(limit, podLimit) <= 0) return [];
      const rule = `must be less than or equal to pod limits of ${podLimit}`;
      return [invalid(`${path}.containers[${index}][${name}].limits`, limit, rule)];
    }),
  );
}
