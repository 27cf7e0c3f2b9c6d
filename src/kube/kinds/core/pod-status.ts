/** Prepares and validates updates to the `pods/status` subresource. */
import { isExplicitlyEmpty } from "../decode.ts";
import { dropGated } from "../feature-gates.ts";
import { goPrinted } from "../go/go-print.ts";
import type { PodSpec, PodStatus } from "#kube/kinds/types/core-v1.d.ts";
import { ipErrors } from "../strict-ip.ts";
import { reportedResourceErrors } from "./container-status.ts";
import { type FieldError, forbidden, internal, invalid } from "../field-error.ts";
import { isIPv4, parseIp } from "../ip.ts";
import { dnsSubdomainErrors, qualifiedNameErrors } from "../names.ts";
import type { PodObject } from "./pod-columns.ts";
import { qosClassOf } from "./pod-requests.ts";
import { keepField } from "../strategy.ts";
import { mayRestartAll, shouldRestartContainer } from "./container-restart.ts";
import { claimStatusErrors } from "./pod-claims.ts";
import { annotationErrors } from "./pod-update.ts";

/** A status update cannot change the spec, the deletion timestamp or the owner references. */
export function preparePodStatus(object: PodObject, old: PodObject): void {
  keepField(object, old, "spec");
  delete object.metadata.deletionTimestamp;
  if (old.metadata.deletionTimestamp !== undefined)
    object.metadata.deletionTimestamp = old.metadata.deletionTimestamp;
  if (old.metadata.ownerReferences === undefined) delete object.metadata.ownerReferences;
  else object.metadata.ownerReferences = old.metadata.ownerReferences;
  object.status ??= {};
  if (!object.status.qosClass) object.status.qosClass = old.status?.qosClass ?? qosClassOf(old);
  keepClaimStatuses(object.status, old);
  keepObservedGenerations(object.status, old.status ?? {});
  dropDisabledFields(object.status);
}

/**
 * Preserves the names of the pod's ResourceClaims, which older clients would clear. Only an empty value removes them.
 * Unlike upstream, that also works for the extended resource claim of an unbound pod: after a failed attempt, the
 * scheduler may choose a node whose device plugin provides the resource.
 */
function keepClaimStatuses(status: PodStatus, old: PodObject): void {
  const { resourceClaimStatuses: declared, extendedResourceClaimStatus: extended } = old.status ?? {};
  if (declared && !isExplicitlyEmpty(status, "resourceClaimStatuses"))
    status.resourceClaimStatuses ??= declared;
  if (extended === undefined) return;
  const { resourceClaimName, requestMappings } = (status.extendedResourceClaimStatus ??= extended);
  if (!resourceClaimName && !requestMappings?.length && !old.spec.nodeName)
    delete status.extendedResourceClaimStatus;
}

/** Preserves observedGeneration, which older clients would clear. Conditions of the same type are matched in order. */
function keepObservedGenerations(status: PodStatus, old: PodStatus): void {
  if (old.observedGeneration) status.observedGeneration ||= old.observedGeneration;
  const oldByType = Map.groupBy(old.conditions ?? [], ({ type }) => type);
  for (const condition of status.conditions ?? []) {
    const generation = oldByType.get(condition.type)?.shift()?.observedGeneration;
    if (generation) condition.observedGeneration ||= generation;
  }
}

function dropDisabledFields(status: PodStatus): void {
  dropGated("CSIVolumeHealth", status);
  dropGated("DRANodeAllocatableResources", status);
  for (const list of [
    status.containerStatuses,
    status.initContainerStatuses,
    status.ephemeralContainerStatuses,
  ])
    for (const { volumeMounts = [] } of list ?? [])
      for (const mount of volumeMounts) dropGated("ImageVolumeWithDigest", mount);
}

export function validatePodStatusUpdate(object: PodObject, old: PodObject): FieldError[] {
  const errors: FieldError[] = [];
  const { status = {} } = object;
  if (object.spec.nodeName !== old.spec.nodeName)
    errors.push(forbidden("status.nodeName", "may not be changed directly"));
  const nominated = status.nominatedNodeName;
  if (nominated && nominated !== old.status?.nominatedNodeName) {
    errors.push(
      ...dnsSubdomainErrors(nominated).map((each) => invalid("status.nominatedNodeName", nominated, each)),
    );
    if (old.spec.nodeName)
      errors.push(
        forbidden("status.nominatedNodeName", "may not be set on pods that are already bound to a node"),
      );
  }
  errors.push(...generationErrors(status.observedGeneration, "status"));
  const before = old.status?.qosClass;
  if (before && status.qosClass !== before)
    errors.push(invalid("status.qosClass", status.qosClass ?? "", "field is immutable"));
  return [
    ...annotationErrors(object, old),
    ...conditionErrors(status),
    ...errors,
    ...transitionErrors(object, old, "containerStatuses", old.spec.containers),
    ...transitionErrors(object, old, "initContainerStatuses", old.spec.initContainers),
    ...transitionErrors(object, old, "ephemeralContainerStatuses"),
    ...claimStatusErrors(status, object.spec),
    ...addressErrors("podIP", status.podIPs),
    ...hostAddressErrors(status),
    ...reportedResourceErrors(status, object.spec),
  ];
}

function conditionErrors({ conditions = [] }: PodStatus): FieldError[] {
  return conditions.flatMap(({ type, observedGeneration }, index) => [
    ...generationErrors(observedGeneration, `status.conditions[${index}]`),
    ...qualifiedNameErrors(type).map((each) => invalid(`status.conditions[${index}].Type`, type, each)),
  ]);
}

function generationErrors(generation: number | undefined, path: string): FieldError[] {
  return (generation ?? 0) < 0
    ? [invalid(`${path}.observedGeneration`, generation, "must be a non-negative integer")]
    : [];
}

/** A terminated container must stay terminated, unless its restart settings allow a restart. */
function transitionErrors(
  object: PodObject,
  old: PodObject,
  field: "containerStatuses" | "initContainerStatuses" | "ephemeralContainerStatuses",
  restartable: PodSpec["containers"] = [],
): FieldError[] {
  return (old.status?.[field] ?? []).flatMap((previous, index) => {
    const code = previous.state?.terminated?.exitCode;
    if (code === undefined) return [];
    const container = restartable.find(({ name }) => name === previous.name);
    if (container && (shouldRestartContainer(code, container, old.spec) || mayRestartAll(old.spec)))
      return [];
    return (object.status?.[field] ?? [])
      .filter((each) => each.name === previous.name && each.state?.terminated === undefined)
      .map(() =>
        forbidden(`status.${field}[${index}].state`, "may not be transitioned to non-terminated state"),
      );
  });
}

function hostAddressErrors({ hostIP = "", hostIPs = [] }: NonNullable<PodObject["status"]>): FieldError[] {
  const first = hostIPs[0]?.ip ?? "";
  return [
    ...(hostIPs.length === 0 || first === hostIP
      ? []
      : [invalid("status.hostIPs[0].ip", first, "must be equal to `hostIP`")]),
    ...addressErrors("hostIP", hostIPs),
  ];
}

/** Allows at most one address per IP family. */
function addressErrors(
  fieldName: "podIP" | "hostIP",
  list: readonly { ip?: string }[] | undefined,
): FieldError[] {
  const path = `status.${fieldName}s`;
  const addresses = (list ?? []).map((each) => each.ip ?? "");
  const errors = addresses.flatMap((ip, index) => ipErrors(ip, `${path}[${index}]`));
  if (addresses.length < 2) return errors;
  const invalidIndex = addresses.findIndex((ip) => parseIp(ip) === undefined);
  if (invalidIndex >= 0)
    errors.push(
      internal(
        path,
        `failed to check for dual stack with error:invalid IP[${invalidIndex}]: ${addresses[invalidIndex] ?? ""}`,
      ),
    );
  const printed = addresses.map((ip) => goPrinted("PodIP", { ip }));
  const isDualStack =
    invalidIndex < 0 && addresses.length === 2 && isIPv4(addresses[0] ?? "") !== isIPv4(addresses[1] ?? "");
  if (!isDualStack) errors.push(invalid(path, printed, "may specify no more than one IP for each IP family"));
  return errors;
}
