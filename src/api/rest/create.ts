/**
 * Creation of stored objects, in upstream's order: decode, defaults, field ownership, mutating admission, the kind's
 * strategy, validating admission, store.
 */
import { creationErrors, dedupeOwnerReferences } from "#kinds/metadata.ts";
import type { KubeObject } from "#kinds/object.ts";
import { findSchema } from "#kinds/schemas.ts";
import { zeroOf } from "#kinds/go/zero-values.ts";
import type { ApiCore, ResourceRequest } from "../api-core.ts";
import { updateManagedFields } from "#patch/apply/managed-fields.ts";
import type { Entry } from "#resources/cache/entry.ts";
import { cloneJson } from "#base/json.ts";
import { ReservationTaken } from "#resources/object-store.ts";
import { definitionTerminating, generatedNameConflict, unclassifiedError } from "#base/status.ts";
import { decodeObject, expectedKind } from "#wire/body.ts";
import type { Answer } from "#wire/answer.ts";
import { wipeSystemFields } from "./object-meta.ts";
import { placeOf } from "#resources/stored.ts";
import { storedObject, versionsOf } from "#resources/versions.ts";
import { managerOf, readWriteOptions, sentOptions } from "./write-options.ts";
import type { WriteOptions } from "./write-options.ts";
import { newUid } from "#base/uid.ts";
import { randomSuffix } from "#resources/generated.ts";
import {
  ensureNamespace,
  normalForm,
  strategyContext,
  throwIfInvalid,
  warnOf,
  withVersionAnnotations,
} from "./write.ts";

const generateAttempts = 8;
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
  await core.admission.admit(
    nameIsGenerated ? { ...admission, nameIsGenerated, name: metadata.generateName ?? "" } : admission,
  );
  // A policy or a webhook may have named another.
  ensureNamespace(request, object);
  prepareCreate(core, request, object, options);
  const writer = await core.admission.validate(admission);
  const place = placeOf(resource, request.namespace, metadata.name ?? "");
  const { dryRun, fenceTerm } = options;
  if ((metadata.resourceVersion ?? "") !== "" && !options.dryRun)
    throw unclassifiedError("resourceVersion should not be set on objects to be created");
  for (let attempt = 1; ; attempt++) {
    const candidate = resource.companions === undefined ? object : cloneJson(object);
    const companions = resource.companions?.(candidate, undefined, options.dryRun);
    const normal = normalForm(resource, candidate);
    const stored = await storedObject(resource, normal);
    try {
      return await core.store.create(place, stored, {
        dryRun,
        fenceTerm,
        witness: request.audit,
        companions,
        writer,
      });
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
