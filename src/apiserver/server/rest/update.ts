/** Updates stored objects and their subresources. The steps have the same order as in `create.ts`. */
import { StatusError } from "#lib/base/errors.ts";
import { invalidError, ratcheted } from "#kube/kinds/field-error.ts";
import type { Subresource } from "#kube/kinds/kind.ts";
import { validateMetadataUpdate } from "#kube/kinds/metadata.ts";
import type { KubeObject } from "#kube/kinds/object.ts";
import { findSchema } from "#kube/kinds/schemas.ts";
import { preserveEquivalentValues } from "#kube/kinds/equivalent-values.ts";
import { goIntegerProblem } from "#kube/kinds/go/strconv.ts";
import type { ApiCore, ResourceRequest } from "../api-core.ts";
import { keepTimesIfUnchanged, updateManagedFields } from "#kube/patch/apply/managed-fields.ts";
import { attributesOf, requirePermission } from "#apiserver/auth/authorizer.ts";
import type { Entry } from "#apiserver/registry/cache/entry.ts";
import type { Resource } from "#apiserver/registry/registry.ts";
import type { UpdateDecision } from "#apiserver/registry/object-store.ts";
import { conflictError, modifiedMessage, unclassifiedError } from "#lib/base/status.ts";
import { decodeObject, expectedKind } from "#apiserver/codec/body.ts";
import type { ExpectedKind } from "#apiserver/codec/body.ts";
import type { HandlerResult } from "#apiserver/codec/handler-result.ts";
import { checkUpdatePreconditions } from "./preconditions.ts";
import { keepSystemFields } from "./object-meta.ts";
import { storageLocation } from "#apiserver/registry/stored.ts";
import { liveObject, storedObject, versionsOf } from "#apiserver/registry/versions.ts";
import { managerOf, readWriteOptions, optionsForAdmission } from "./write-options.ts";
import type { WriteOptions } from "./write-options.ts";
import {
  admissionContext,
  checkNames,
  dedupeOwners,
  ensureNamespace,
  normalForm,
  resetFieldsOf,
  roundTripped,
  retryWithoutManagedFields,
  strategyContext,
  throwIfInvalid,
  addKindWarnings,
} from "./write.ts";
import { storeNew } from "./create.ts";
import { obeysQuota } from "./datastore-quota.ts";

/** Limits the retries of a request that races with creations and deletions of its object. */
const maxRaceAttempts = 32;

export async function updateObject(core: ApiCore, request: ResourceRequest): Promise<HandlerResult> {
  const { resource } = request;
  const options = readWriteOptions("UpdateOptions", request.http, request.query);
  const decodeBody = (warnings: string[]): KubeObject => {
    const decoded = decodeObject(request.http, expectedKind(resource), options.fieldValidation, warnings);
    resource.kind.applyDefaults?.(decoded);
    return decoded;
  };
  let first: KubeObject | undefined = decodeBody(request.warnings);
  request.audit?.recordRequestObject(first);
  checkNames(request, first);
  const decodeAgain = (): KubeObject => {
    const decoded = decodeBody([]);
    checkNames(request, decoded);
    return decoded;
  };
  return applyUpdate(core, request, options, {
    mayCreate: request.info.subresource === "" && resource.kind.createOnUpdate === true,
    uid: first.metadata.uid,
    produce: () => {
      const submitted = first ?? decodeAgain();
      first = undefined;
      return submitted;
    },
  });
}

export interface UpdateSource {
  mayCreate: boolean;
  /** If set, the object must exist and have this UID. */
  uid?: string | undefined;
  /**
   * Computes the new object from the stored one, which is undefined on create. It must not mutate `live` or share data
   * with it. Called once per attempt.
   */
  produce(live: KubeObject | undefined): KubeObject | Promise<KubeObject>;
  /** Whether to update managedFields. Default: true. Server-side apply sets false, because it updates them itself. */
  updatesManagedFields?: boolean;
  /** Set if the subresource has its own kind. Admission then sees that view instead of the object. */
  view?: SubresourceView;
}

/** The view of an object that a subresource, such as scale, exposes. */
export interface SubresourceView {
  bodyKind: ExpectedKind;
  fromObject(object: KubeObject): KubeObject;
  /** Copies changes that admission made to the view back into the object. */
  copyBack(object: KubeObject, view: KubeObject): void;
}

/**
 * Runs a PUT, PATCH or apply on an object or a subresource. If the request may create the object, it is retried when
 * another client creates or deletes the object concurrently.
 */
export async function applyUpdate(
  core: ApiCore,
  request: ResourceRequest,
  options: WriteOptions,
  source: UpdateSource,
): Promise<HandlerResult> {
  const { resource, info } = request;
  const location = storageLocation(resource, request.namespace, info.name);
  const warningsBefore = request.warnings.length;
  let exists = (core.store.cached(location) ?? (await core.store.readNewest(location))) !== undefined;
  for (let attempt = 1; ; attempt++) {
    const isCreate: boolean = !exists && source.mayCreate;
    if (isCreate) checkUid(request, source.uid, undefined, options.dryRun);
    try {
      const entry = await (isCreate ? createByUpdate : updateStored)(core, request, options, source);
      return { type: "entry", status: isCreate ? 201 : 200, resource, entry };
    } catch (error) {
      const isClientError = error instanceof StatusError && error.code < 500;
      if (!source.mayCreate || !isClientError || attempt === maxRaceAttempts) throw error;
      exists = (await core.store.readNewest(location)) !== undefined;
      // A lost race can also surface as an IP, port or quota error, because the winner has allocated them.
      const lostRace = isCreate
        ? exists || error.reason === "AlreadyExists"
        : error.reason === "NotFound" && error.details?.name === info.name;
      if (!lostRace) throw error;
      request.warnings.length = warningsBefore;
    }
  }
}

async function createByUpdate(
  core: ApiCore,
  request: ResourceRequest,
  options: WriteOptions,
  source: UpdateSource,
): Promise<Entry> {
  const object = await source.produce(undefined);
  // Permission to update or patch does not imply permission to create.
  await requirePermission(core.authorizer, { ...attributesOf(request.user, request.info), verb: "create" });
  object.metadata.name ??= request.info.name;
  delete object.metadata.resourceVersion;
  return storeNew(core, request, object, options, { track: source.updatesManagedFields ?? true });
}

async function updateStored(
  core: ApiCore,
  request: ResourceRequest,
  options: WriteOptions,
  source: UpdateSource,
): Promise<Entry> {
  const { resource, info } = request;
  const location = storageLocation(resource, request.namespace, info.name);
  const control = {
    dryRun: options.dryRun,
    fenceTerm: options.fenceTerm,
    authorRecorder: request.authorRecorder,
    obeysQuota: obeysQuota(request, { verb: "update", name: info.name, fenceTerm: options.fenceTerm }),
  };
  const warningsBefore = request.warnings.length;
  const write = (dropsManagedFields: boolean) =>
    core.store.update(location, control, async (current) => {
      request.warnings.length = warningsBefore;
      if (current === undefined) throw new Error("unreachable: an update without a current state");
      const stored = await liveObject(resource, current);
      const live = (info.subresource === "" ? resource.kind.withNewDefaults?.(stored) : undefined) ?? stored;
      checkUid(request, source.uid, live, options.dryRun);
      const object = await source.produce(live);
      const decision = await decideUpdate(core, request, options, live, object, source);
      if (dropsManagedFields) delete decision.object.metadata.managedFields;
      return decision;
    });
  return (await retryWithoutManagedFields(source.updatesManagedFields === false, write)).entry;
}

async function decideUpdate(
  core: ApiCore,
  request: ResourceRequest,
  options: WriteOptions,
  live: KubeObject,
  object: KubeObject,
  { updatesManagedFields = true, view }: UpdateSource,
): Promise<UpdateDecision> {
  const { resource, info } = request;
  const { kind } = resource;
  const subresource = info.subresource === "" ? undefined : kind.subresources?.[info.subresource];
  checkResourceVersion(request, object, live);
  if (!resource.custom && info.subresource !== "status")
    preserveEquivalentValues(object, live, findSchema(kind.schemaName));
  const submittedVersion = object.metadata.resourceVersion ?? "";
  Object.assign(object, roundTripped(resource, object));
  if (updatesManagedFields) {
    updateManagedFields({
      live,
      updated: object,
      manager: managerOf(options, request.http),
      subresource: info.subresource,
      apiVersion: resource.groupVersion,
      schema: resource.schema ?? findSchema(kind.schemaName),
      now: request.now,
      versions: versionsOf(core.registry, resource),
      resetFields: resetFieldsOf(resource, info.subresource),
    });
  }
  const admission = {
    ...admissionContext(request),
    operation: "UPDATE" as const,
    verb: info.verb,
    subresource: info.subresource,
    name: info.name,
    subresourceKind: view?.bodyKind,
    object: view?.fromObject(object) ?? object,
    old: view?.fromObject(live) ?? live,
    dryRun: options.dryRun,
    options: optionsForAdmission("UpdateOptions", options),
  };
  if (info.verb !== "patch") dedupeOwners(request, object, false);
  await core.admission.admit(admission);
  dedupeOwners(request, object, true);
  view?.copyBack(object, admission.object);
  // Mutating admission may have changed either field.
  checkResourceVersion(request, object, live);
  ensureNamespace(request, object);
  object.metadata.resourceVersion = live.metadata.resourceVersion ?? "";
  prepareUpdate(core, request, object, live, subresource, submittedVersion, options);
  const writer = await core.admission.validate({ ...admission, object: view?.fromObject(object) ?? object });
  // Upstream drops selfLink in the storage layer, which a dry run does not reach.
  if (!options.dryRun) delete object.metadata.selfLink;
  const isDelete = shouldDelete(resource, object, live);
  const companions = resource.companions?.(isDelete ? undefined : object, live, options.dryRun);
  const normalized = normalForm(resource, object);
  // The response to a dry run keeps selfLink.
  if (!options.dryRun) delete normalized.metadata.selfLink;
  keepTimesIfUnchanged(normalized, live);
  const stored = await storedObject(resource, normalized);
  return { type: isDelete ? "delete" : "put", object: stored, companions, writer };
}

/** Runs the kind's update strategy. Throws Invalid with all validation errors. */
function prepareUpdate(
  core: ApiCore,
  request: ResourceRequest,
  object: KubeObject,
  live: KubeObject,
  subresource: Subresource | undefined,
  submittedVersion: string,
  options: WriteOptions,
): void {
  const { kind } = request.resource;
  keepSystemFields(object, live);
  const context = strategyContext(core, request);
  kind.dropDisabledFields?.(object);
  if (subresource?.prepareUpdate !== undefined) subresource.prepareUpdate(object, live, context);
  else kind.prepareUpdate?.(object, live, context);
  const isScale = request.info.subresource === "scale";
  if (kind.unconditionalUpdate === false && ["", "0"].includes(submittedVersion) && !isScale) {
    // Upstream raises this error in the storage layer, so it names the resource instead of the kind.
    throw invalidError({ group: kind.group, kind: kind.plural, name: object.metadata.name ?? "" }, [
      {
        reason: "FieldValueInvalid",
        field: "metadata.resourceVersion",
        message: "Invalid value: 0: must be specified for an update",
      },
    ]);
  }
  const errors = ratcheted((each) => validateMetadataUpdate(each, live, kind, subresource), object, live);
  const validate = (each: KubeObject) =>
    (subresource ?? kind).validateUpdate?.(each, live, context.warn) ?? [];
  errors.push(...ratcheted(validate, object, live));
  throwIfInvalid(request.resource, object, live, errors, options);
  if (subresource === undefined) addKindWarnings(request, object, live, options);
  else request.warnings.push(...(subresource.warnings?.(object) ?? []));
  // A subresource's write must not add the defaults of the request's version to the rest of a custom resource.
  if (subresource === undefined || !request.resource.custom) kind.canonicalize?.(object);
}

/** Returns true if the update removes the last finalizer of an object that is due for deletion. */
function shouldDelete(resource: Resource, object: KubeObject, live: KubeObject): boolean {
  if (live.metadata.deletionTimestamp === undefined) return false;
  if ((object.metadata.finalizers ?? []).length > 0) return false;
  if ((live.metadata.deletionGracePeriodSeconds ?? 0) !== 0) return false;
  if (resource.kind.group === "" && resource.kind.plural === "namespaces") {
    return ((object["spec"] as { finalizers?: string[] } | undefined)?.finalizers ?? []).length === 0;
  }
  return true;
}

function checkResourceVersion(request: ResourceRequest, object: KubeObject, live: KubeObject): void {
  const { resource, info } = request;
  const version = object.metadata.resourceVersion ?? "";
  if (version === "" || version === "0") return;
  const problem = goIntegerProblem(version, "Uint");
  if (problem !== undefined) throw unclassifiedError(problem);
  if (version !== live.metadata.resourceVersion) {
    throw conflictError(resource.groupResource, info.name, modifiedMessage);
  }
}

function checkUid(
  { resource, namespace, info }: ResourceRequest,
  uid: string | undefined,
  live: KubeObject | undefined,
  dryRun: boolean,
): void {
  checkUpdatePreconditions(storageLocation(resource, namespace, info.name), { uid }, live, dryRun);
}
