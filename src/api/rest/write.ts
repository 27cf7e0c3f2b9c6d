/**
 * Create and update of stored objects, in upstream's order: decode, defaults, field ownership, mutating
 * admission, the kind's strategy, validating admission, store.
 */
import { StatusError } from "#base/errors.ts";
import { normalizeObject } from "#kinds/decode.ts";
import type { FieldError } from "#kinds/field-error.ts";
import { invalidError, ratcheted } from "#kinds/field-error.ts";
import type { StrategyContext, Subresource } from "#kinds/kind.ts";
import { copyOf } from "#kinds/equality.ts";
import { creationErrors, dedupeOwnerReferences, validateMetadataUpdate } from "#kinds/metadata.ts";
import type { KubeObject } from "#kinds/object.ts";
import { schemaNameOfKind } from "#kinds/protobuf.ts";
import { findSchema } from "#kinds/schemas.ts";
import { keepSpellings } from "#kinds/spellings.ts";
import { goIntegerProblem } from "#kinds/go/go-integer.ts";
import { zeroOf } from "#kinds/go/zero-values.ts";
import type { ApiCore, ResourceRequest } from "../api-core.ts";
import { keepTimesIfUnchanged, updateManagedFields } from "#patch/apply/managed-fields.ts";
import { attributesOf, requirePermission } from "#auth/authorizer.ts";
import type { Entry } from "#resources/cache/entry.ts";
import { cloneJson } from "#base/json.ts";
import type { Resource } from "#resources/registry.ts";
import { ReservationTaken } from "#resources/object-store.ts";
import type { UpdateDecision } from "#resources/object-store.ts";
import {
  badRequest,
  conflictError,
  definitionTerminating,
  generatedNameConflict,
  modifiedMessage,
  unclassifiedError,
} from "#base/status.ts";
import { decodeObject, expectedKind } from "#wire/body.ts";
import type { ExpectedKind } from "#wire/body.ts";
import type { Answer } from "#wire/answer.ts";
import { checkWritten } from "./preconditions.ts";
import { keepSystemFields, wipeSystemFields } from "./object-meta.ts";
import { placeOf } from "#resources/stored.ts";
import { liveObject, storedObject, versionsOf } from "#resources/versions.ts";
import { managerOf, readWriteOptions, sentOptions } from "./write-options.ts";
import type { WriteOptions } from "./write-options.ts";
import { newUid } from "#base/uid.ts";
import { randomSuffix } from "#resources/generated.ts";

const generateAttempts = 8;
/** How often others may create or delete an object under one request. */
const overtakenMax = 32;
const maxGeneratedBase = 58;

export async function createObject(core: ApiCore, request: ResourceRequest): Promise<Answer> {
  const { resource } = request;
  if (resource.terminating) throw definitionTerminating(resource.groupResource);
  const options = readWriteOptions("CreateOptions", request.http, request.query);
  const object = decodeObject(
    request.http,
    expectedKind(resource),
    options.fieldValidation,
    request.warnings,
  );
  request.audit?.received(object);
  const entry = await storeNew(core, request, object, options);
  return { type: "entry", status: 201, resource, entry };
}

/** Creates an object that is already decoded: from a POST, a PUT to a missing name, or an apply. */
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
  wipeSystemFields(object);
  const generateName = object.metadata.name === undefined ? object.metadata.generateName : undefined;
  for (let attempt = 1; ; attempt++) {
    const candidate = generateName === undefined ? object : cloneJson(object);
    if (generateName !== undefined && generateName !== "") {
      candidate.metadata.name = resource.kind.namesHaveNoSuffix
        ? generateName
        : generateName.slice(0, maxGeneratedBase) + randomSuffix(core.random);
    }
    try {
      return await storeCandidate(
        core,
        request,
        candidate,
        options,
        manager?.track ?? true,
        generateName !== undefined,
      );
    } catch (error) {
      const isTaken = (error as { reason?: string }).reason === "AlreadyExists";
      if (generateName === undefined || !isTaken) throw error;
      if (attempt === generateAttempts) {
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
  nameIsGenerated: boolean,
): Promise<Entry> {
  const { resource } = request;
  const { metadata } = object;
  metadata.uid = newUid(core.random);
  metadata.creationTimestamp = request.now;
  if (track) {
    // The annotations that stand for a status are owned, and go with the status.
    const updated = { ...object, metadata: withVersionAnnotations(resource, object) };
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
    if (updated.metadata.managedFields !== undefined) metadata.managedFields = updated.metadata.managedFields;
  }
  const admission = {
    operation: "CREATE" as const,
    resource,
    subresource: "",
    namespace: request.namespace,
    name: metadata.name ?? "",
    object,
    old: undefined,
    user: request.user,
    dryRun: options.dryRun,
    options: sentOptions("CreateOptions", options),
    warnings: request.warnings,
    audit: request.audit,
    now: request.now,
  };
  // Upstream makes up the name only after this: what is refused here is called by the name's beginning.
  await core.admission.admit({
    ...admission,
    nameIsGenerated,
    name: nameIsGenerated ? (metadata.generateName ?? "") : admission.name,
  });
  // A policy or a webhook may have named another.
  ensureNamespace(request, object);
  prepareCreate(core, request, object, options);
  const writer = await core.admission.validate(admission);
  const place = placeOf(resource, request.namespace, metadata.name ?? "");
  const control = { dryRun: options.dryRun, fenceTerm: options.fenceTerm, witness: request.audit };
  if ((metadata.resourceVersion ?? "") !== "" && !options.dryRun)
    throw unclassifiedError("resourceVersion should not be set on objects to be created");
  for (let attempt = 1; ; attempt++) {
    const candidate = resource.companions === undefined ? object : cloneJson(object);
    const companions = resource.companions?.(candidate, undefined, options.dryRun);
    const normal = normalForm(resource, candidate);
    const stored = await storedObject(resource, normal);
    try {
      return await core.store.create(place, stored, { ...control, companions, writer });
    } catch (error) {
      if (!(error instanceof ReservationTaken) || attempt === generateAttempts) throw error;
    }
  }
}

/** The kind's strategy for a new object. Throws Invalid with everything that is wrong. */
function prepareCreate(
  core: ApiCore,
  request: ResourceRequest,
  object: KubeObject,
  options: WriteOptions,
): void {
  const { kind } = request.resource;
  kind.dropDisabledFields?.(object);
  kind.prepareCreate?.(object, strategyContext(core, request));
  const duplicates = dedupeOwnerReferences(object);
  if (duplicates !== undefined) request.warnings.push(duplicates);
  throwIfInvalid(request.resource, object, undefined, creationErrors(object, kind), options);
  warnOf(request, object, undefined, options);
  kind.canonicalize?.(object);
}

export async function updateObject(core: ApiCore, request: ResourceRequest): Promise<Answer> {
  const { resource } = request;
  const options = readWriteOptions("UpdateOptions", request.http, request.query);
  const decodeBody = (warnings: string[]): KubeObject => {
    const decoded = decodeObject(request.http, expectedKind(resource), options.fieldValidation, warnings);
    resource.kind.applyDefaults?.(decoded);
    return decoded;
  };
  let first: KubeObject | undefined = decodeBody(request.warnings);
  request.audit?.received(first);
  checkNames(request, first);
  const again = (): KubeObject => {
    const decoded = decodeBody([]);
    checkNames(request, decoded);
    return decoded;
  };
  return applyUpdate(core, request, options, {
    mayCreate: request.info.subresource === "" && resource.kind.createOnUpdate === true,
    uid: first.metadata.uid,
    produce: () => {
      const given = first ?? again();
      first = undefined;
      return given;
    },
  });
}

export interface UpdateSource {
  mayCreate: boolean;
  /** The object must be this one, and so must be there. */
  uid?: string | undefined;
  /**
   * The new object, made from the stored one (undefined when there is none): shares nothing with it, and leaves it as it
   * is. Called once per attempt.
   */
  produce(live: KubeObject | undefined): KubeObject | Promise<KubeObject>;
  /** Server-side apply has already tracked ownership. Default true. */
  tracks?: boolean;
  /** Where clients see something else than the object: that is what admission is about. */
  shown?: ShownForm;
}

/** The form in which a subresource (scale) shows an object. */
export interface ShownForm {
  speaks: ExpectedKind;
  of(object: KubeObject): KubeObject;
  /** Puts what admission has changed into the object. */
  keep(object: KubeObject, shown: KubeObject): void;
}

/**
 * Runs an update (PUT, PATCH, apply) of an object or of one of its subresources. One that may create begins anew when
 * somebody else has created or deleted the object meanwhile.
 */
export async function applyUpdate(
  core: ApiCore,
  request: ResourceRequest,
  options: WriteOptions,
  source: UpdateSource,
): Promise<Answer> {
  const { resource, info } = request;
  const place = placeOf(resource, request.namespace, info.name);
  const warningsBefore = request.warnings.length;
  let exists = (core.store.cached(place) ?? (await core.store.readNewest(place))) !== undefined;
  for (let attempt = 1; ; attempt++) {
    const creates: boolean = !exists && source.mayCreate;
    if (creates) checkUid(request, source.uid, undefined, options.dryRun);
    try {
      const entry = await (creates ? createByUpdate : updateStored)(core, request, options, source);
      return { type: "entry", status: creates ? 201 : 200, resource, entry };
    } catch (error) {
      const isRefusal = error instanceof StatusError && error.code < 500;
      if (!source.mayCreate || !isRefusal || attempt === overtakenMax) throw error;
      exists = (await core.store.readNewest(place)) !== undefined;
      // The one who was faster may also have taken the address, the port or the quota.
      const isOvertaken = creates
        ? exists || error.reason === "AlreadyExists"
        : error.reason === "NotFound" && error.details?.name === info.name;
      if (!isOvertaken) throw error;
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
  // Whoever may update or patch may not for that reason create what isn't there.
  await requirePermission(core.authorizer, { ...attributesOf(request.user, request.info), verb: "create" });
  object.metadata.name ??= request.info.name;
  delete object.metadata.resourceVersion;
  return storeNew(core, request, object, options, { track: source.tracks ?? true });
}

async function updateStored(
  core: ApiCore,
  request: ResourceRequest,
  options: WriteOptions,
  source: UpdateSource,
): Promise<Entry> {
  const { resource, info } = request;
  const place = placeOf(resource, request.namespace, info.name);
  const control = { dryRun: options.dryRun, fenceTerm: options.fenceTerm, witness: request.audit };
  const warningsBefore = request.warnings.length;
  const result = await core.store.update(place, control, async (current) => {
    request.warnings.length = warningsBefore;
    if (current === undefined) throw new Error("unreachable: an update without a current state");
    const live = await liveObject(resource, current);
    checkUid(request, source.uid, live, options.dryRun);
    const object = await source.produce(live);
    return decideUpdate(core, request, options, live, object, source);
  });
  return result.entry;
}

async function decideUpdate(
  core: ApiCore,
  request: ResourceRequest,
  options: WriteOptions,
  live: KubeObject,
  object: KubeObject,
  { tracks = true, shown }: UpdateSource,
): Promise<UpdateDecision> {
  const { resource, info } = request;
  const { kind } = resource;
  const subresource = info.subresource === "" ? undefined : kind.subresources?.[info.subresource];
  checkVersion(request, object, live);
  if (!resource.custom && info.subresource !== "status")
    keepSpellings(object, live, findSchema(kind.schemaName));
  const givenVersion = object.metadata.resourceVersion ?? "";
  object.metadata.resourceVersion = live.metadata.resourceVersion ?? "";
  object.metadata = withVersionAnnotations(resource, object);
  if (tracks) {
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
    operation: "UPDATE" as const,
    verb: info.verb,
    resource,
    subresource: info.subresource,
    namespace: request.namespace,
    name: info.name,
    speaks: shown?.speaks,
    object: shown?.of(object) ?? object,
    old: shown?.of(live) ?? live,
    user: request.user,
    dryRun: options.dryRun,
    options: sentOptions("UpdateOptions", options),
    warnings: request.warnings,
    audit: request.audit,
    now: request.now,
  };
  await core.admission.admit(admission);
  shown?.keep(object, admission.object);
  prepareUpdate(core, request, object, live, subresource, givenVersion, options);
  const writer = await core.admission.validate({ ...admission, object: shown?.of(object) ?? object });
  // Storage drops this, which a dry run does not reach.
  if (!options.dryRun) delete object.metadata.selfLink;
  const isDelete = shouldDelete(resource, object, live);
  const companions = resource.companions?.(isDelete ? undefined : object, live, options.dryRun);
  const normal = normalForm(resource, object);
  // Only what is stored loses it: a dry run shows it.
  if (!options.dryRun) delete normal.metadata.selfLink;
  keepTimesIfUnchanged(normal, live);
  const stored = await storedObject(resource, normal);
  return { type: isDelete ? "delete" : "put", object: stored, companions, writer };
}

/** The metadata, with annotations for what the object's version alone can't say. Its writer owns them. */
function withVersionAnnotations({ kind, conversion }: Resource, object: KubeObject): KubeObject["metadata"] {
  if (conversion === undefined || kind.versionAnnotations === undefined) return object.metadata;
  const { annotations } = conversion.fromStorage(conversion.toStorage(structuredClone(object))).metadata;
  return annotations === undefined ? object.metadata : { ...object.metadata, annotations };
}

/** The kind's strategy for a changed object. Throws Invalid with everything that is wrong. */
function prepareUpdate(
  core: ApiCore,
  request: ResourceRequest,
  object: KubeObject,
  live: KubeObject,
  subresource: Subresource | undefined,
  givenVersion: string,
  options: WriteOptions,
): void {
  const { kind } = request.resource;
  keepSystemFields(object, live);
  const context = strategyContext(core, request);
  kind.dropDisabledFields?.(object);
  if (subresource?.prepareUpdate !== undefined) subresource.prepareUpdate(object, live, context);
  else kind.prepareUpdate?.(object, live, context);
  const duplicates = dedupeOwnerReferences(object);
  if (duplicates !== undefined) request.warnings.push(duplicates);
  const isScale = request.info.subresource === "scale";
  if (kind.unconditionalUpdate === false && ["", "0"].includes(givenVersion) && !isScale) {
    // Upstream's storage says this, and so names the resource, not the kind.
    throw invalidError({ group: kind.group, kind: kind.plural, name: object.metadata.name ?? "" }, [
      {
        reason: "FieldValueInvalid",
        field: "metadata.resourceVersion",
        message: "Invalid value: 0: must be specified for an update",
      },
    ]);
  }
  const errors = validateMetadataUpdate(object, live, kind, subresource);
  const validate = (each: KubeObject) =>
    (subresource ?? kind).validateUpdate?.(each, live, context.warn) ?? [];
  errors.push(...ratcheted(validate, object, live));
  throwIfInvalid(request.resource, object, live, errors, options);
  if (subresource === undefined) warnOf(request, object, live, options);
  else request.warnings.push(...(subresource.warnings?.(object) ?? []));
  kind.canonicalize?.(object);
}

/** The object, of whatever version, as upstream's types write it: what is unset left out. */
export function normalForm({ custom, kind }: Resource, object: KubeObject): KubeObject {
  if (custom) return object;
  const schemaName = schemaNameOfKind(object.apiVersion ?? "", object.kind ?? "") ?? kind.schemaName;
  return normalizeObject(schemaName, object);
}

/** What a writer of this endpoint never owns: the status on the resource itself, the spec on its status. */
export function resetFieldsOf(resource: Resource, subresource: string): readonly string[] | undefined {
  if (subresource === "") return resource.kind.resetFields;
  const given = resource.kind.subresources?.[subresource]?.resetFields;
  return given ?? (subresource === "status" ? ["spec"] : undefined);
}

function throwIfInvalid(
  resource: Resource,
  object: KubeObject,
  live: KubeObject | undefined,
  errors: readonly FieldError[],
  { dryRun }: WriteOptions,
): void {
  if (errors.length === 0) return;
  // Upstream allocates before it validates: what is wrong with addresses and ports is then all it says.
  resource.companions?.(copyOf(object), live, dryRun);
  const group = resource.kind.internalGroup ?? resource.kind.group;
  throw invalidError({ group, kind: resource.kind.kind, name: object.metadata.name ?? "" }, errors);
}

function warnOf(
  { resource, warnings }: ResourceRequest,
  object: KubeObject,
  live: KubeObject | undefined,
  { dryRun }: WriteOptions,
): void {
  const found = resource.kind.warnings?.(object, live) ?? [];
  // As with errors: who is refused an address or a port is told nothing else.
  if (found.length > 0) resource.companions?.(copyOf(object), live, dryRun);
  warnings.push(...found);
}

/** A deletion that waited for finalizers takes place with the update that removes the last one. */
function shouldDelete(resource: Resource, object: KubeObject, live: KubeObject): boolean {
  if (live.metadata.deletionTimestamp === undefined) return false;
  if ((object.metadata.finalizers ?? []).length > 0) return false;
  if ((live.metadata.deletionGracePeriodSeconds ?? 0) !== 0) return false;
  if (resource.kind.group === "" && resource.kind.plural === "namespaces") {
    return ((object["spec"] as { finalizers?: string[] } | undefined)?.finalizers ?? []).length === 0;
  }
  return true;
}

function checkVersion(request: ResourceRequest, object: KubeObject, live: KubeObject): void {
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
  checkWritten(placeOf(resource, namespace, info.name), { uid }, live, dryRun);
}

export function checkNames(request: ResourceRequest, object: KubeObject): void {
  const name = object.metadata.name ?? "";
  const urlName = request.info.name;
  ensureNamespace(request, object);
  if (name === "") {
    throw badRequest(
      `the name of the object (${urlName} based on URL) was undeterminable: name must be provided`,
    );
  }
  if (name !== urlName) {
    throw badRequest(`the name of the object (${name}) does not match the name on the URL (${urlName})`);
  }
}

export function ensureNamespace(request: ResourceRequest, object: KubeObject): void {
  const given = object.metadata.namespace ?? "";
  if (given === request.namespace) return;
  if (given === "") {
    object.metadata.namespace = request.namespace;
    return;
  }
  if (!request.resource.kind.namespaced) {
    delete object.metadata.namespace;
    return;
  }
  throw badRequest("the namespace of the provided object does not match the namespace sent on the request");
}

function strategyContext(core: ApiCore, request: ResourceRequest): StrategyContext {
  return {
    now: request.now,
    newUid: () => newUid(core.random),
    warn: (text) => request.warnings.push(text),
    user: request.user,
    namespace: request.namespace === "" ? undefined : request.namespace,
  };
}
