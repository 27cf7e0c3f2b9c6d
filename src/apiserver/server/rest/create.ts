/**
 * Creates stored objects. The steps have upstream's order: decoding, defaulting, managed fields, mutating admission,
 * the kind's strategy, validating admission, storage.
 */
import { creationErrors } from "#kube/kinds/metadata.ts";
import type { KubeObject } from "#kube/kinds/object.ts";
import { findSchema } from "#kube/kinds/schemas.ts";
import { zeroOf } from "#kube/kinds/go/zero-values.ts";
import { goIntegerProblem } from "#kube/kinds/go/strconv.ts";
import type { ApiCore, ResourceRequest } from "../api-core.ts";
import { updateManagedFields } from "#kube/patch/apply/managed-fields.ts";
import type { Entry } from "#apiserver/registry/cache/entry.ts";
import { cloneJson } from "#lib/base/json.ts";
import { ReservationTaken } from "#apiserver/registry/object-store.ts";
import { forbiddenError, generatedNameConflict, unclassifiedError } from "#lib/base/status.ts";
import { decodeObject, expectedKind } from "#apiserver/codec/body.ts";
import type { HandlerResult } from "#apiserver/codec/handler-result.ts";
import { wipeSystemFields } from "./object-meta.ts";
import { storageLocation } from "#apiserver/registry/stored.ts";
import { storedObject, versionsOf } from "#apiserver/registry/versions.ts";
import { managerOf, readWriteOptions, optionsForAdmission } from "./write-options.ts";
import type { WriteOptions } from "./write-options.ts";
import { newUid } from "#lib/base/uid.ts";
import { randomSuffix } from "#apiserver/registry/generated.ts";
import {
  admissionContext,
  checkNames,
  dedupeOwners,
  ensureNamespace,
  normalForm,
  retryWithoutManagedFields,
  strategyContext,
  throwIfInvalid,
  addKindWarnings,
  roundTripped,
} from "./write.ts";
import { obeysQuota } from "./datastore-quota.ts";
import { copyOf } from "#kube/kinds/equality.ts";

const maxAttempts = 8;
const maxNamePrefixLength = 58;

export async function createObject(core: ApiCore, request: ResourceRequest): Promise<HandlerResult> {
  const { resource } = request;
  const options = readWriteOptions("CreateOptions", request.http, request.query);
  const object = decodeObject(
    request.http,
    expectedKind(resource),
    options.fieldValidation,
    request.warnings,
  );
  request.audit?.recordRequestObject(object);
  const entry = await storeNew(core, request, object, options);
  return { type: "entry", status: 201, resource, entry };
}

/** Creates a decoded object. Used for POST, and for a PUT or an apply of an object that does not exist. */
export async function storeNew(
  core: ApiCore,
  request: ResourceRequest,
  object: KubeObject,
  options: WriteOptions,
  manager?: { track: boolean },
): Promise<Entry> {
  const { resource } = request;
  resource.kind.applyDefaults?.(object);
  ensureNamespace(request, object);
  if (resource.terminating)
    throw forbiddenError(
      resource.groupResource,
      object.metadata.name ?? "",
      "create not allowed while custom resource definition is terminating",
    );
  wipeSystemFields(object);
  const hasName = object.metadata.name !== undefined;
  for (let attempt = 1; ; attempt++) {
    const candidate = hasName ? object : copyOf(object);
    try {
      return await storeCandidate(core, request, candidate, options, manager?.track ?? true);
    } catch (error) {
      const isNameTaken = (error as { reason?: string }).reason === "AlreadyExists";
      if (hasName || !isNameTaken || candidate.metadata.generateName === undefined) throw error;
      if (attempt === maxAttempts) {
        throw generatedNameConflict(resource.groupResource, candidate.metadata.name ?? "");
      }
    }
  }
}

async function storeCandidate(
  core: ApiCore,
  request: ResourceRequest,
  object: KubeObject,
  options: WriteOptions,
  track: boolean,
): Promise<Entry> {
  const { resource } = request;
  const { metadata } = object;
  metadata.uid = newUid(core.random);
  metadata.creationTimestamp = request.now;
  if (track) {
    // Round-trip annotations for status fields count as managed fields. They are added to a copy, because create drops
    // the status.
    const updated = { ...object, metadata: roundTripped(resource, object).metadata };
    updateManagedFields({
      live: undefined,
      updated,
      blank: resource.custom ? undefined : zeroOf(resource.kind.schemaName),
      manager: managerOf(options, request.http),
      apiVersion: resource.groupVersion,
      schema: resource.schema ?? findSchema(resource.kind.schemaName),
      now: request.now,
      versions: versionsOf(core.registry, resource),
      resetFields: resource.kind.resetFields,
    });
    if (updated.metadata.managedFields === undefined) delete metadata.managedFields;
    else metadata.managedFields = updated.metadata.managedFields;
  }
  const admission = {
    ...admissionContext(request),
    operation: "CREATE" as const,
    verb: request.info.verb,
    subresource: "",
    name: metadata.name ?? "",
    nameSource: metadata.name ? undefined : ("generated" as const),
    object,
    old: undefined,
    dryRun: options.dryRun,
    options: optionsForAdmission("CreateOptions", options),
  };
  if (request.info.verb !== "patch") dedupeOwners(request, object, false);
  await core.admission.admit(admission);
  dedupeOwners(request, object, true);
  // Mutating admission may have replaced the metadata, including the name and the namespace.
  ensureNamespace(request, object);
  const name = assignName(core, request, object);
  if (request.info.verb !== "create") checkNames(request, object);
  prepareCreate(core, request, object, options);
  const writer = await core.admission.validate({ ...admission, name });
  const location = storageLocation(resource, request.namespace, name);
  const { dryRun, fenceTerm } = options;
  if (!dryRun) {
    const { resourceVersion = "0" } = object.metadata;
    if (goIntegerProblem(resourceVersion, "Uint") === undefined && Number(resourceVersion) !== 0)
      throw unclassifiedError("resourceVersion should not be set on objects to be created");
    delete object.metadata.resourceVersion;
  }
  for (let attempt = 1; ; attempt++) {
    const candidate = resource.companions === undefined ? object : cloneJson(object);
    const companions = resource.companions?.(candidate, undefined, options.dryRun);
    const normalized = normalForm(resource, candidate);
    const stored = await storedObject(resource, normalized);
    try {
      const control = {
        dryRun,
        fenceTerm,
        authorRecorder: request.authorRecorder,
        companions,
        writer,
        obeysQuota: obeysQuota(request, { verb: "create", name: location.name, fenceTerm }),
      };
      return await retryWithoutManagedFields(!track, (dropsManagedFields) => {
        if (dropsManagedFields) delete stored.metadata.managedFields;
        return core.store.create(location, stored, control);
      });
    } catch (error) {
      if (!(error instanceof ReservationTaken) || attempt === maxAttempts) throw error;
    }
  }
}

/** Returns the object's name, after generating one if necessary. Empty if the object has no prefix either. */
function assignName(core: ApiCore, { resource }: ResourceRequest, { metadata }: KubeObject): string {
  const { generateName = "" } = metadata;
  if (generateName !== "")
    metadata.name ??= resource.kind.namesHaveNoSuffix
      ? generateName
      : generateName.slice(0, maxNamePrefixLength) + randomSuffix(core.random);
  return metadata.name ?? "";
}

/** Runs the kind's create strategy. Throws Invalid with all validation errors. */
function prepareCreate(
  core: ApiCore,
  request: ResourceRequest,
  object: KubeObject,
  options: WriteOptions,
): void {
  const { kind } = request.resource;
  kind.dropDisabledFields?.(object);
  kind.prepareCreate?.(object, strategyContext(core, request));
  throwIfInvalid(request.resource, object, undefined, creationErrors(object, kind), options);
  addKindWarnings(request, object, undefined, options);
  kind.canonicalize?.(object);
}
