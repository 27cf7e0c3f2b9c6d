/** Defaults and validates the spec of a ResourceClaim or ResourceClaimTemplate. */
import type {
  DeviceConstraint,
  DeviceRequest,
  DeviceToleration,
  ExactDeviceRequest,
  ResourceClaimSpec,
} from "#kube/kinds/types/resource-v1.d.ts";
import { dropGated } from "../feature-gates.ts";
import { type FieldError, invalid, notSupported, required } from "../field-error.ts";
import { dnsLabelErrors, dnsSubdomainErrors, labelValueErrors } from "../names.ts";
import type { KubeObject } from "../object.ts";
import {
  type ExpressionCheck,
  attributeNameErrors,
  configurationErrors,
  labelKeyErrors,
  listErrors,
  nameErrors,
  selectorErrors,
  taintEffects,
} from "./device-fields.ts";

/** The maximum number of devices that can be allocated to one ResourceClaim. */
export const maxDevicesPerClaim = 32;

export const adminAccessLabel = "resource.kubernetes.io/admin-access";

/** Returns true if claims in the namespace may request admin access, which includes devices that are already in use. */
export function allowsAdminAccess(namespace: KubeObject | undefined): boolean {
  return namespace?.metadata.labels?.[adminAccessLabel] === "true";
}

/** Returns a request's alternatives in order of preference. An exact request has only one. */
export function requestAlternatives({ exactly, firstAvailable = [] }: DeviceRequest): ExactDeviceRequest[] {
  return exactly === undefined ? firstAvailable : [exactly, ...firstAvailable];
}

export function dropDisabledClaimFields({ devices }: ResourceClaimSpec): void {
  for (const alternative of (devices.requests ?? []).flatMap(requestAlternatives))
    dropGated("DRADerivedAttributes", alternative);
}

export function defaultClaimSpec({ devices }: ResourceClaimSpec): void {
  for (const alternative of (devices.requests ?? []).flatMap(requestAlternatives)) {
    alternative.allocationMode ||= "ExactCount";
    if (alternative.allocationMode === "ExactCount") alternative.count ||= 1;
    defaultTolerations(alternative.tolerations);
  }
}

export function defaultTolerations(tolerations: readonly DeviceToleration[] = []): void {
  for (const toleration of tolerations) toleration.operator ||= "Equal";
}

export function claimSpecErrors(spec: ResourceClaimSpec, path: string, check: ExpressionCheck): FieldError[] {
  const { requests, constraints, config } = spec.devices;
  const fieldPath = `${path}.devices`;
  return [
    ...listErrors(
      requests,
      `${fieldPath}.requests`,
      32,
      (request, itemPath) => requestErrors(request, itemPath, check),
      ({ name }) => name,
    ),
    ...listErrors(constraints, `${fieldPath}.constraints`, 32, (constraint, itemPath) => [
      ...referencesErrors(constraint.requests, `${itemPath}.requests`, spec),
      ...constraintErrors(constraint, itemPath),
    ]),
    ...listErrors(config, `${fieldPath}.config`, 32, (each, itemPath) => [
      ...referencesErrors(each.requests, `${itemPath}.requests`, spec),
      ...configurationErrors(each, itemPath),
    ]),
  ];
}

export function referencesErrors(
  names: string[] | undefined,
  path: string,
  spec: ResourceClaimSpec,
): FieldError[] {
  return listErrors(names, path, 32, (name, fieldPath) => referenceErrors(name, fieldPath, spec), String);
}

/** Validates a reference of the form REQUEST or REQUEST/SUBREQUEST within this claim. */
export function referenceErrors(
  reference: string,
  path: string,
  { devices }: ResourceClaimSpec,
): FieldError[] {
  const unknown = invalid(
    path,
    reference,
    "must be the name of a request in the claim or the name of a request and a subrequest separated by '/'",
  );
  const parts = reference.split("/");
  if (parts.length > 2) return [unknown];
  const request = devices.requests?.findLast(({ name }) => name === parts[0]);
  const isKnown =
    parts.length === 1 ? request : request?.firstAvailable?.some(({ name }) => name === parts[1]);
  return [...parts.flatMap((part) => nameErrors(dnsLabelErrors, part, path)), ...(isKnown ? [] : [unknown])];
}

function requestErrors(request: DeviceRequest, path: string, check: ExpressionCheck): FieldError[] {
  const { name, exactly, firstAvailable = [] } = request;
  const errors = nameErrors(dnsLabelErrors, name, `${path}.name`);
  const oneOf = "exactly one of `exactly` or `firstAvailable` is required";
  if (firstAvailable.length === 0)
    return [
      ...errors,
      ...(exactly ? alternativeErrors(exactly, `${path}.exactly`, check) : [required(path, oneOf)]),
    ];
  if (exactly !== undefined) return [...errors, invalid(path, null, `${oneOf}, but multiple fields are set`)];
  return [
    ...errors,
    ...listErrors(
      firstAvailable,
      `${path}.firstAvailable`,
      8,
      (alternative, fieldPath) => [
        ...nameErrors(dnsLabelErrors, alternative.name, `${fieldPath}.name`),
        ...alternativeErrors(alternative, fieldPath, check),
      ],
      (alternative) => alternative.name,
    ),
  ];
}

function alternativeErrors(
  alternative: ExactDeviceRequest,
  path: string,
  check: ExpressionCheck,
): FieldError[] {
  const { deviceClassName: className, selectors, tolerations } = alternative;
  const classPath = `${path}.deviceClassName`;
  return [
    ...(className === "" ? [required(classPath)] : nameErrors(dnsSubdomainErrors, className, classPath)),
    ...selectorErrors(selectors, `${path}.selectors`, check),
    ...modeErrors(alternative, path),
    ...listErrors(tolerations, `${path}.tolerations`, Infinity, tolerationErrors),
  ];
}

function modeErrors({ allocationMode: mode, count = 0 }: ExactDeviceRequest, path: string): FieldError[] {
  if (mode === "ExactCount")
    return count > 0 ? [] : [invalid(`${path}.count`, count, "must be greater than zero")];
  if (mode !== "All") return [notSupported(`${path}.allocationMode`, mode, ["All", "ExactCount"])];
  return count === 0
    ? []
    : [invalid(`${path}.count`, count, "must not be specified when allocationMode is 'All'")];
}

export function tolerationErrors(
  { key, operator, value = "", effect }: DeviceToleration,
  path: string,
): FieldError[] {
  const errors = key ? labelKeyErrors(key, `${path}.key`) : [];
  if (operator === "Equal") errors.push(...nameErrors(labelValueErrors, value, `${path}.value`));
  else if (operator !== "Exists")
    errors.push(notSupported(`${path}.operator`, operator, ["Equal", "Exists"]));
  else if (value !== "") errors.push(invalid(`${path}.value`, value, "must be empty for operator `Exists`"));
  if (effect && !taintEffects.includes(effect))
    errors.push(notSupported(`${path}.effect`, effect, taintEffects));
  return errors;
}

function constraintErrors(
  { matchAttribute, distinctAttribute }: DeviceConstraint,
  path: string,
): FieldError[] {
  const name = matchAttribute ?? distinctAttribute;
  if (name === undefined)
    return [
      required(
        path,
        'exactly one of "matchAttribute" or "distinctAttribute" is required, but multiple fields are set',
      ),
    ];
  const fieldPath = `${path}.${matchAttribute === undefined ? "distinctAttribute" : "matchAttribute"}`;
  const unqualified = invalid(
    fieldPath,
    name,
    "a fully qualified name must be a domain and a name separated by a slash",
  );
  return [...attributeNameErrors(name, fieldPath), ...(name.includes("/") ? [] : [unqualified])];
}
