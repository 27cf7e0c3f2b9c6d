/** Defines PersistentVolumeClaim (v1). */
import { dropGated } from "../feature-gates.ts";
import { goDiff } from "../go/go-diff.ts";
import type { PersistentVolumeClaim, PersistentVolumeClaimSpec } from "#kube/kinds/types/core-v1.d.ts";
import { ageColumn, fieldOf, nameColumn, orUnset, text, wide } from "../columns.ts";
import { claimSpecWarnings, storageAnnotationWarnings } from "../deprecations.ts";
import { copyOf, deepEqual } from "../equality.ts";
import { type FieldError, forbidden, invalid, notSupported } from "../field-error.ts";
import { defineKind } from "../kind.ts";
import type { WithSpec } from "../object.ts";
import { formatAccessModes } from "./persistent-volume.ts";
import { validateClaimSpec } from "./persistent-volume-claim-spec.ts";
import { sortedEntries } from "../metadata.ts";
import { compareQuantities } from "../quantity.ts";
import { qualifiedNameErrors } from "../names.ts";
import { basicQuantityErrors } from "./resource-list.ts";
import { keepField, statusSubresource } from "../strategy.ts";
import { isExplicitlyEmpty } from "../decode.ts";

type ClaimObject = WithSpec<PersistentVolumeClaim>;

const classKey = "volume.beta.kubernetes.io/storage-class";

export const persistentVolumeClaim = defineKind<ClaimObject>({
  group: "",
  version: "v1",
  kind: "PersistentVolumeClaim",
  plural: "persistentvolumeclaims",
  shortNames: ["pvc"],
  namespaced: true,
  schemaName: "io.k8s.api.core.v1.PersistentVolumeClaim",
  applyDefaults({ spec, status }) {
    if (status !== undefined) status.phase ||= "Pending";
    spec.volumeMode ??= "Filesystem";
  },
  dropDisabledFields: ({ status }) => dropGated("CSIVolumeHealth", status),
  prepareCreate(object) {
    object.status = { phase: "Pending" };
    dropCrossNamespaceSource(object.spec);
    dropUnsupportedDataSource(object.spec);
    syncDataSources(object.spec);
  },
  prepareUpdate(object, old) {
    keepField(object, old, "status");
    dropCrossNamespaceSource(object.spec, old.spec);
    if (old.spec.dataSource === undefined) dropUnsupportedDataSource(object.spec);
    syncDataSources(object.spec);
  },
  validate: ({ spec }) => validateClaimSpec(spec, "spec"),
  validateUpdate(object, old) {
    const errors = validateClaimSpec(object.spec, "spec", old.spec);
    const munged = copyOf(object.spec);
    // volumeName may be set once.
    const before = { ...old.spec, ...(!old.spec.volumeName && { volumeName: munged.volumeName }) };
    const { storageClassName } = munged;
    const newAnnotation = object.metadata.annotations?.[classKey];
    const oldAnnotation = old.metadata.annotations?.[classKey];
    // A PVC without a class may be assigned one, and the class may move from the beta annotation to the field.
    const maySetClass = oldAnnotation === undefined || storageClassName === oldAnnotation;
    const movesToField =
      oldAnnotation !== undefined &&
      storageClassName === oldAnnotation &&
      (newAnnotation ?? oldAnnotation) === oldAnnotation;
    if (before.storageClassName === undefined && maySetClass) delete munged.storageClassName;
    if (
      (newAnnotation ?? "") !== (oldAnnotation ?? "") &&
      !(before.storageClassName === undefined && movesToField)
    )
      errors.push(invalid(`metadata.annotations.${classKey}`, newAnnotation ?? "", "field is immutable"));
    const newSize = object.spec.resources?.requests?.["storage"] ?? "0";
    const oldSize = before.resources?.requests?.["storage"];
    const hasRequests =
      munged.resources?.requests !== undefined || isExplicitlyEmpty(munged.resources, "requests");
    if (
      old.status?.phase === "Bound" &&
      munged.resources !== undefined &&
      hasRequests &&
      oldSize !== undefined
    )
      munged.resources.requests = { ...munged.resources.requests, storage: oldSize };
    if (old.status?.phase === "Bound")
      Object.assign(munged, { volumeAttributesClassName: before.volumeAttributesClassName });
    if (!deepEqual(munged, before))
      errors.push(
        forbidden(
          "spec",
          `spec is immutable after creation except resources.requests and volumeAttributesClassName for bound claims\n${goDiff("PersistentVolumeClaimSpec", before, munged)}`,
        ),
      );
    const capacity = old.status?.capacity?.["storage"] ?? "0";
    if (compareQuantities(newSize, oldSize ?? "0") < 0 && compareQuantities(newSize, capacity) <= 0)
      errors.push(forbidden("spec.resources.requests.storage", "field can not be less than status.capacity"));
    if (object.spec.volumeMode !== before.volumeMode)
      errors.push(invalid("volumeMode", object.spec.volumeMode, "field is immutable"));
    return [...errors, ...attributesClassErrors(object, old)];
  },
  warnings: ({ metadata, spec }) => [
    ...storageAnnotationWarnings(metadata, [classKey]),
    ...claimSpecWarnings(spec, "spec"),
  ],
  subresources: { status: statusSubresource<ClaimObject>({ validateUpdate: validateStatus }) },
  columns: [
    nameColumn,
    text("Status", fieldOf("core.v1.PersistentVolumeClaimStatus", "phase"), ({ metadata, status }) =>
      metadata.deletionTimestamp === undefined ? (status?.phase ?? "") : "Terminating",
    ),
    text(
      "Volume",
      fieldOf("core.v1.PersistentVolumeClaimSpec", "volumeName"),
      ({ spec }) => spec.volumeName ?? "",
    ),
    text("Capacity", fieldOf("core.v1.PersistentVolumeClaimStatus", "capacity"), ({ spec, status }) =>
      spec.volumeName ? String(status?.capacity?.["storage"] ?? "0") : "",
    ),
    text("Access Modes", fieldOf("core.v1.PersistentVolumeClaimStatus", "accessModes"), ({ spec, status }) =>
      spec.volumeName ? formatAccessModes(status?.accessModes) : "",
    ),
    text(
      "StorageClass",
      "The StorageClass that the PVC requests.",
      ({ metadata, spec }) =>
        metadata.annotations?.["volume.beta.kubernetes.io/storage-class"] ?? spec.storageClassName ?? "",
    ),
    text("VolumeAttributesClass", "The VolumeAttributesClass that the PVC requests.", ({ spec }) =>
      orUnset(spec.volumeAttributesClassName),
    ),
    ageColumn,
    wide(
      "VolumeMode",
      fieldOf("core.v1.PersistentVolumeClaimSpec", "volumeMode"),
      ({ spec }) => spec.volumeMode ?? "<unset>",
    ),
  ],
  resetFields: ["status"],
});

/** The class may be unset only while no class has been applied to the volume. */
function attributesClassErrors({ spec }: ClaimObject, old: ClaimObject): FieldError[] {
  const name = spec.volumeAttributesClassName;
  if (name || name === old.spec.volumeAttributesClassName) return [];
  if (old.status?.currentVolumeAttributesClassName === undefined) return [];
  const rule = `update to ${name === undefined ? "nil" : "empty string"} is forbidden when status.currentVolumeAttributesClassName is not nil`;
  return [forbidden("spec.volumeAttributesClassName", rule)];
}

/** Cross-namespace data sources are behind a feature gate. */
function dropCrossNamespaceSource(spec: PersistentVolumeClaimSpec, old?: PersistentVolumeClaimSpec): void {
  if (spec.dataSourceRef?.namespace && old?.dataSourceRef === undefined)
    dropGated("CrossNamespaceVolumeDataSource", spec);
}

/** Fills in dataSource from dataSourceRef, or the reverse. */
function syncDataSources(spec: PersistentVolumeClaimSpec): void {
  if (spec.dataSource !== undefined) spec.dataSourceRef ??= copyOf(spec.dataSource);
  else if (spec.dataSourceRef !== undefined) {
    const { kind, name, apiGroup } = spec.dataSourceRef;
    spec.dataSource = { kind, name, ...(apiGroup === undefined ? {} : { apiGroup }) };
  }
}

/** Drops a dataSource that is neither a PVC nor a VolumeSnapshot. Other kinds must use dataSourceRef. */
function dropUnsupportedDataSource(spec: PersistentVolumeClaimSpec): void {
  const source = spec.dataSource;
  if (source === undefined || spec.dataSourceRef !== undefined) return;
  const group = source.apiGroup ?? "";
  const isClaim = source.kind === "PersistentVolumeClaim" && group === "";
  const isSnapshot = source.kind === "VolumeSnapshot" && group === "snapshot.storage.k8s.io";
  if (!isClaim && !isSnapshot) delete spec.dataSource;
}

const resizeStates = [
  "ControllerResizeInProgress",
  "ControllerResizeInfeasible",
  "NodeResizeInProgress",
  "NodeResizeInfeasible",
  "NodeResizePending",
];

function validateStatus({ status }: ClaimObject): FieldError[] {
  const errors = sortedEntries(status?.capacity).flatMap(([name, value]) =>
    basicQuantityErrors(value, `status.capacity[${name}]`),
  );
  const states = status?.allocatedResourceStatuses;
  for (const [name, state] of sortedEntries(states)) {
    errors.push(...resourceKeyErrors(name, "status.allocatedResourceStatuses"));
    if (!resizeStates.includes(state))
      errors.push(notSupported("status.allocatedResourceStatuses", name, resizeStates));
  }
  for (const [name, value] of sortedEntries(status?.allocatedResources)) {
    const keyErrors = resourceKeyErrors(name, "status.allocatedResources");
    errors.push(
      ...(keyErrors.length > 0
        ? keyErrors
        : basicQuantityErrors(value, `status.allocatedResources[${name}]`)),
    );
  }
  return errors;
}

/** "storage" is the only native resource that a PVC can have. */
function resourceKeyErrors(name: string, path: string): FieldError[] {
  const errors = qualifiedNameErrors(name).map((each) => invalid(path, name, each));
  const isNative = !name.includes("/") || name.includes("kubernetes.io/");
  return errors.length === 0 && isNative && name !== "storage"
    ? [notSupported(path, name, ["storage"])]
    : errors;
}
