/** Validates the users and allocated devices that a pod's container statuses report. */
import type {
  Container,
  ContainerStatus,
  PodSpec,
  PodStatus,
  ResourceStatus,
} from "#kube/kinds/types/core-v1.d.ts";
import { type FieldError, duplicate, forbidden, invalid, notSupported } from "../field-error.ts";
import { quantityValue } from "../quantity.ts";
import { idErrors } from "./security-context.ts";

export function reportedResourceErrors(status: PodStatus, spec: PodSpec): FieldError[] {
  const { containerStatuses = [], initContainerStatuses = [], ephemeralContainerStatuses = [] } = status;
  const errors: FieldError[] = [];
  for (const [index, each] of containerStatuses.entries()) {
    const fieldPath = `status.containerStatuses[${index}]`;
    errors.push(
      ...userErrors(each, fieldPath, spec),
      ...allocationErrors(each, fieldPath, status, spec.containers),
    );
  }
  for (const [index, each] of initContainerStatuses.entries()) {
    const fieldPath = `status.initContainerStatuses[${index}]`;
    errors.push(
      ...userErrors(each, fieldPath, spec),
      ...allocationErrors(each, fieldPath, status, spec.initContainers),
    );
  }
  for (const [index, each] of ephemeralContainerStatuses.entries()) {
    const fieldPath = `status.ephemeralContainerStatuses[${index}]`;
    errors.push(...userErrors(each, fieldPath, spec));
    if ((each.allocatedResourcesStatus ?? []).length > 0)
      errors.push(
        forbidden(`${fieldPath}.allocatedResourcesStatus`, "must not be specified in container status"),
      );
  }
  return errors;
}

/** An image can name any user of the kernel, although a security context cannot. */
const maxUid = 2 ** 32 - 1;

function userErrors({ user }: ContainerStatus, path: string, { os }: PodSpec): FieldError[] {
  const linux = user?.linux;
  if (linux === undefined) return [];
  const fieldPath = `${path}.linux`;
  if (os?.name === "windows") return [forbidden(fieldPath, "cannot be set for a windows pod")];
  const { uid = 0 } = linux;
  return [
    ...(uid < 0 || uid > maxUid
      ? [invalid(`${fieldPath}.uid`, uid, `must be between 0 and ${maxUid}, inclusive`)]
      : []),
    ...idErrors(linux.gid ?? 0, `${fieldPath}.gid`),
    ...(linux.supplementalGroups ?? []).flatMap((group, index) =>
      idErrors(group, `${fieldPath}.supplementalGroups[${index}]`),
    ),
  ];
}

const healthStates = ["Healthy", "Unhealthy", "Unknown"];

function allocationErrors(
  { name, allocatedResourcesStatus: allocated = [] }: ContainerStatus,
  path: string,
  status: PodStatus,
  containers: readonly Container[] = [],
): FieldError[] {
  const container = containers.find((each) => each.name === name);
  return allocated.flatMap((resource, index) => {
    const fieldPath = `${path}.allocatedResourcesStatus[${index}]`;
    const isKnown =
      container === undefined || resourceNamesOf(container, status).includes(resource.name ?? "");
    return [
      ...(isKnown ? [] : [unknownResource(`${fieldPath}.name`, resource.name ?? "")]),
      ...deviceErrors(resource.resources ?? [], `${fieldPath}.resources`),
    ];
  });
}

function resourceNamesOf({ name: containerName, resources }: Container, status: PodStatus): string[] {
  const extended = status.extendedResourceClaimStatus;
  const mappings = (extended?.requestMappings ?? []).filter(
    (each) =>
      each.containerName === containerName &&
      quantityValue(resources?.requests?.[each.resourceName] ?? 0) !== 0,
  );
  return [
    ...mappings.map(({ requestName }) => `claim:${extended?.resourceClaimName}/${requestName}`),
    ...Object.keys(resources?.requests ?? {}),
    ...(resources?.claims ?? []).map(({ name, request }) => `claim:${name}${request ? `/${request}` : ""}`),
  ];
}

function unknownResource(path: string, name: string): FieldError {
  const rule = name.startsWith("claim:")
    ? "must match one of the container's resource claims as 'claim:<claimName>/<requestName>' when container.resources.claims[*].request is set or 'claim:<claimName>' when it is empty"
    : "must match one of the container's resource requests";
  return invalid(path, name, rule);
}

function deviceErrors(devices: NonNullable<ResourceStatus["resources"]>, path: string): FieldError[] {
  return devices.flatMap(({ resourceID = "", health = "" }, index) => {
    const isRepeated = devices.slice(0, index).some((each) => (each.resourceID ?? "") === resourceID);
    return [
      ...(healthStates.includes(health)
        ? []
        : [notSupported(`${path}[${index}].health`, health, healthStates)]),
      ...(isRepeated ? [duplicate(`${path}[${index}].resourceID`, resourceID)] : []),
    ];
  });
}
