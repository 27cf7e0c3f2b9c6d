/**
 * Validates object metadata for all kinds (k8s.io/apimachinery, api/validation): names, labels, annotations,
 * finalizers, owner references and immutable fields.
 */
import { isExplicitlyEmpty } from "./decode.ts";
import { deepEqual } from "./equality.ts";
import { type FieldError, forbidden, invalid, required, tightened, tooLong } from "./field-error.ts";
import { goPrinted, goPrintedList } from "./go/go-print.ts";
import type { KindDefinition, Subresource } from "./kind.ts";
import {
  dnsLabelErrors,
  dnsSubdomainErrors,
  labelValueErrors,
  nameRule,
  pathSegmentErrors,
  qualifiedNameErrors,
} from "./names.ts";
import type { KubeObject, ObjectMeta, OwnerReference } from "./object.ts";
import { goQuote } from "./go/strconv.ts";

const annotationsLimitBytes = 256 * 1024;
const standardFinalizers = ["kubernetes", "orphan", "foregroundDeletion"];

type NamedKind = Pick<KindDefinition, "namespaced" | "validateName" | "looseFinalizers"> & {
  group?: string;
  kind?: string;
};

/** Groups whose kinds upstream validates without the rule that finalizers are qualified. */
const looseFinalizerGroups = [
  "admissionregistration.k8s.io",
  "apiextensions.k8s.io",
  "apiregistration.k8s.io",
  "coordination.k8s.io",
  "policy",
];

/** Validates a new object. The common metadata rules run last, and only if the kind's own validation passes. */
export function creationErrors(object: KubeObject, kind: KindDefinition): FieldError[] {
  const isChecked = kind.metadataChecks?.length !== 0;
  const errors = [...(isChecked ? validateMetadata(object, kind) : []), ...(kind.validate?.(object) ?? [])];
  return errors.length > 0 ? errors : validateMetadata(object, commonRules(kind));
}

/** Validates the metadata of a new object. Pass `path` to validate the metadata of a template. */
export function validateMetadata(object: KubeObject, kind: NamedKind, path = "metadata"): FieldError[] {
  const { metadata } = object;
  const errors = nameErrors(object, kind.validateName ?? nameRule(dnsSubdomainErrors), path);
  const namespace = metadata.namespace ?? "";
  if (kind.namespaced) {
    if (namespace === "") errors.push(required(`${path}.namespace`));
    else
      errors.push(...dnsLabelErrors(namespace).map((each) => invalid(`${path}.namespace`, namespace, each)));
  } else if (namespace !== "") errors.push(forbidden(`${path}.namespace`, "not allowed on this type"));
  if ((metadata.generation ?? 0) < 0)
    errors.push(invalid(`${path}.generation`, metadata.generation, "must be greater than or equal to 0"));
  return [
    ...errors,
    ...mutableFieldErrors(metadata, path),
    ...validateFinalizers(metadata.finalizers ?? [], `${path}.finalizers`),
    ...managedFieldsErrors(metadata, path),
    ...finalizerDomainErrors(metadata, kind, path),
  ];
}

/** Returns the minimal rules that apply to all kinds. */
function commonRules({ namespaced }: NamedKind): NamedKind {
  return { namespaced, validateName: pathSegmentErrors, looseFinalizers: true };
}

function nameErrors(
  object: KubeObject,
  check: NonNullable<KindDefinition["validateName"]>,
  path: string,
): FieldError[] {
  const { name = "", generateName = "" } = object.metadata;
  const prefixErrors = generateName === "" ? [] : check(generateName, true, object);
  return [
    ...prefixErrors.map((each) => invalid(`${path}.generateName`, generateName, each)),
    ...(name === ""
      ? [required(`${path}.name`, "name or generateName is required")]
      : check(name, false, object).map((each) => invalid(`${path}.name`, name, each))),
  ];
}

/** Most kinds require a finalizer to be either a standard Kubernetes finalizer or qualified by a domain. */
function finalizerDomainErrors({ finalizers = [] }: ObjectMeta, kind: NamedKind, path: string): FieldError[] {
  const loose =
    kind.looseFinalizers === true ||
    looseFinalizerGroups.includes(kind.group ?? "") ||
    (kind.group === "" && kind.kind === "Event");
  return loose
    ? []
    : finalizers.flatMap((each, index) => standardFinalizerErrors(each, `${path}.finalizers[${index}]`));
}

/** Validates the metadata of an update. Errors are repeated exactly as often as upstream repeats them. */
export function validateMetadataUpdate(
  object: KubeObject,
  old: KubeObject,
  kind: NamedKind & Pick<KindDefinition, "metadataChecks">,
  subresource: Pick<Subresource, "metadataChecks"> | undefined,
): FieldError[] {
  const checks =
    subresource === undefined
      ? (kind.metadataChecks ?? ["ValidateObjectMetaUpdate", "ValidateObjectMeta"])
      : (subresource.metadataChecks ?? ["ValidateObjectMetaUpdate"]);
  return [
    ...validateMetadata(object, commonRules(kind)),
    ...metadataChangeErrors(object, old, commonRules(kind)),
    ...checks.flatMap((check) =>
      check === "ValidateObjectMeta"
        ? validateMetadata(object, kind)
        : metadataChangeErrors(object, old, kind),
    ),
  ];
}

/** Checks the immutable fields, and validates the mutable metadata as on creation. */
export function metadataChangeErrors(object: KubeObject, old: KubeObject, kind: NamedKind): FieldError[] {
  const path = "metadata";
  const current = object.metadata;
  const before = old.metadata;
  const errors: FieldError[] = [];
  if (before.deletionTimestamp !== undefined) {
    const added = (current.finalizers ?? []).filter((each) => !(before.finalizers ?? []).includes(each));
    if (added.length > 0)
      errors.push(
        forbidden(
          `${path}.finalizers`,
          `no new finalizers can be added if the object is being deleted, found new finalizers []string{${added.sort().map(goQuote).join(", ")}}`,
        ),
      );
  }
  if ((current.generation ?? 0) < (before.generation ?? 0))
    errors.push(invalid(`${path}.generation`, current.generation ?? 0, "must not be decremented"));
  for (const field of [
    "name",
    "namespace",
    "uid",
    "creationTimestamp",
    "deletionTimestamp",
    "deletionGracePeriodSeconds",
  ] as const)
    if (!deepEqual(current[field], before[field]))
      errors.push(
        invalid(
          `${path}.${field}`,
          field === "name" ? (current.name ?? "") : current[field],
          "field is immutable",
        ),
      );
  return [
    ...errors,
    ...mutableFieldErrors(current, path),
    ...managedFieldsErrors(current, path),
    ...finalizerDomainErrors(current, kind, path),
  ];
}

function mutableFieldErrors(
  { labels, annotations, ownerReferences = [] }: ObjectMeta,
  path: string,
): FieldError[] {
  return [
    ...validateLabels(labels, `${path}.labels`),
    ...validateAnnotations(annotations, `${path}.annotations`),
    ...validateOwnerReferences(ownerReferences, `${path}.ownerReferences`),
  ];
}

/** Field tracking has already discarded entries that are malformed in any other way. */
function managedFieldsErrors({ managedFields = [] }: ObjectMeta, path: string): FieldError[] {
  const errors: FieldError[] = [];
  for (const [index, { manager = "", subresource = "" }] of managedFields.entries()) {
    const itemPath = `${path}.managedFields[${index}]`;
    errors.push(...fieldManagerErrors(manager, `${itemPath}.manager`));
    if (byteLength(subresource) > 256) errors.push(tooLong(`${itemPath}.subresource`, 256));
  }
  return tightened(errors);
}

export const maxFieldManagerBytes = 128;

/** Matches the characters for which Go's unicode.IsPrint is false. */
export const unprintable = /[^\p{L}\p{M}\p{N}\p{P}\p{S} ]/gu;

export function fieldManagerErrors(manager: string, path: string): FieldError[] {
  const errors = byteLength(manager) > maxFieldManagerBytes ? [tooLong(path, maxFieldManagerBytes)] : [];
  if (/^[ -~]*$/.test(manager)) return errors;
  // Each error quotes the name, so the part beyond the limit is not examined.
  const name = manager.slice(0, maxFieldManagerBytes);
  for (const { 0: character, index } of name.matchAll(unprintable)) {
    const code = (character.codePointAt(0) ?? 0).toString(16).toUpperCase().padStart(4, "0");
    const position = byteLength(name.slice(0, index));
    errors.push(invalid(path, name, `invalid character U+${code} (at position ${position})`));
  }
  return errors;
}

/** Removes owner references that repeat an earlier one in every field. Returns upstream's warning if there were any. */
export function dedupeOwnerReferences(object: KubeObject, isAfterAdmission: boolean): string | undefined {
  const references = object.metadata.ownerReferences;
  if (references === undefined || references.length < 2) return undefined;
  const kept = new Map<string, OwnerReference>();
  const repeated: string[] = [];
  for (const each of references) {
    const key = JSON.stringify(each, Object.keys(each).sort());
    if (kept.has(key)) repeated.push(each.uid);
    else kept.set(key, each);
  }
  if (repeated.length === 0) return undefined;
  object.metadata.ownerReferences = [...kept.values()];
  return `.metadata.ownerReferences contains duplicate entries${isAfterAdmission ? " after mutating admission happens" : ""}; API server dedups owner references in 1.20+, and may reject such requests as early as 1.24; please fix your requests; duplicate UID(s) observed: ${repeated.join(", ")}`;
}

/** The metadata fields that a PVC or ResourceClaim template may set. */
const allowedTemplateFields = ["labels", "annotations", "creationTimestamp"];

/** Validates the metadata of a PVC or ResourceClaim template. The claims are named after their pods. */
export function templateMetadataErrors(metadata: ObjectMeta | undefined, path: string): FieldError[] {
  return [
    ...validateAnnotations(metadata?.annotations, `${path}.annotations`),
    ...validateLabels(metadata?.labels, `${path}.labels`),
    ...[
      ...Object.keys(metadata ?? {}).filter((field) => !allowedTemplateFields.includes(field)),
      ...["ownerReferences", "finalizers", "managedFields"].filter((field) =>
        isExplicitlyEmpty(metadata, field),
      ),
    ].map((field) => forbidden(`${path}.${field === "uid" ? "uID" : field}`, "cannot be set")),
  ];
}

export function validateLabels(labels: Record<string, string> | undefined, path: string): FieldError[] {
  const errors: FieldError[] = [];
  for (const [key, value] of sortedEntries(labels)) {
    errors.push(...qualifiedNameErrors(key).map((each) => invalid(path, key, each)));
    errors.push(...labelValueErrors(value).map((each) => invalid(path, value, each)));
  }
  return errors;
}

export function validateAnnotations(
  annotations: Record<string, string> | undefined,
  path: string,
): FieldError[] {
  const errors: FieldError[] = [];
  let sizeBytes = 0;
  for (const [key, value] of sortedEntries(annotations)) {
    errors.push(...qualifiedNameErrors(key.toLowerCase()).map((each) => invalid(path, key, each)));
    sizeBytes += byteLength(key) + byteLength(value);
  }
  if (sizeBytes > annotationsLimitBytes) errors.push(tooLong(path, annotationsLimitBytes));
  return errors;
}

const nonAscii = /[\u0080-\uffff]/;

/** Returns the length of a string in UTF-8 bytes. */
export function byteLength(text: string): number {
  if (!nonAscii.test(text)) return text.length;
  let length = 0;
  for (let index = 0; index < text.length; index += 1) {
    const code = text.charCodeAt(index);
    if (code < 0x80) length += 1;
    else if (code < 0x800) length += 2;
    else if (code >= 0xd800 && code < 0xdc00) {
      length += 4;
      index += 1;
    } else length += 3;
  }
  return length;
}

export function sortedEntries<T>(map: Readonly<Record<string, T>> | undefined): [string, T][] {
  return Object.entries(map ?? {}).sort(([a], [b]) => (a < b ? -1 : a > b ? 1 : 0));
}

function validateOwnerReferences(references: readonly OwnerReference[], path: string): FieldError[] {
  const errors: FieldError[] = [];
  let controller: OwnerReference | undefined;
  for (const each of references) {
    const [version = "", group = "", ...extra] = (each.apiVersion ?? "").split("/").toReversed();
    if (version === "" || extra.length > 0)
      errors.push(
        ...tightened([invalid(`${path}.apiVersion`, each.apiVersion ?? "", "version must not be empty")]),
      );
    if (!each.kind) errors.push(invalid(`${path}.kind`, "", "must not be empty"));
    if (!each.name) errors.push(invalid(`${path}.name`, "", "must not be empty"));
    if (!each.uid) errors.push(invalid(`${path}.uid`, "", "must not be empty"));
    if (group === "" && version === "v1" && each.kind === "Event")
      errors.push(
        invalid(path, goPrinted("OwnerReference", each), "/v1, Kind=Event is disallowed from being an owner"),
      );
    if (each.controller !== true) continue;
    if (controller !== undefined) {
      errors.push(
        invalid(
          path,
          goPrintedList("OwnerReference", references),
          `Only one reference can have Controller set to true. Found "true" in references for ${controller.kind}/${controller.name} and ${each.kind}/${each.name}`,
        ),
      );
    } else controller = each;
  }
  return errors;
}

function validateFinalizers(finalizers: readonly string[], path: string): FieldError[] {
  const errors = finalizers.flatMap((each) =>
    qualifiedNameErrors(each).map((text) => invalid(path, each, text)),
  );
  if (finalizers.includes("foregroundDeletion") && finalizers.includes("orphan"))
    errors.push(invalid(path, finalizers, "finalizer orphan and foregroundDeletion cannot be both set"));
  return errors;
}

/** Finalizer names without a domain are reserved for Kubernetes. */
export function standardFinalizerErrors(name: string, path: string): FieldError[] {
  return name.includes("/") || standardFinalizers.includes(name)
    ? []
    : [invalid(path, name, "name is neither a standard finalizer name nor is it fully qualified")];
}

/** Returns a copy with the annotations replaced, preserving the field order. An empty map removes the field. */
export function withAnnotations(metadata: ObjectMeta, annotations: Record<string, string>): ObjectMeta {
  if (Object.keys(annotations).length > 0) return { ...metadata, annotations };
  const { annotations: _annotations, ...rest } = metadata;
  return rest;
}
