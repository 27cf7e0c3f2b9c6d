/**
 * Deletes objects and collections, with preconditions, graceful deletion, finalizers and propagation policies
 * (k8s.io/apiserver, pkg/registry/rest/delete.go and generic/registry/store.go).
 */
import { increment } from "#lib/base/exact-json.ts";
import type { Int64 } from "#lib/base/exact-json.ts";
import { decode } from "#kube/kinds/decode.ts";
import type { AnyKind } from "#kube/kinds/kind.ts";
import type { KubeObject } from "#kube/kinds/object.ts";
import { timestamp } from "#kube/kinds/time.ts";
import type { ApiCore, ResourceRequest } from "../api-core.ts";
import type { Entry } from "#apiserver/registry/cache/entry.ts";
import { exceedsBytes } from "#apiserver/registry/cache/evictable-entry.ts";
import type { Resource } from "#apiserver/registry/registry.ts";
import {
  badRequest,
  forbiddenError,
  notFoundError,
  qualifiedResourceName,
  requestTimedOut,
  successStatus,
} from "#lib/base/status.ts";
import type { WriteControl } from "#apiserver/registry/object-store.ts";
import { parseBody } from "#apiserver/codec/body.ts";
import type { HandlerResult } from "#apiserver/codec/handler-result.ts";
import { readListOptions } from "./list-options.ts";
import { checkDeletePreconditions, isCrd } from "./preconditions.ts";
import { maxLoadedPageBytes, readPage } from "./read.ts";
import { storageLocation } from "#apiserver/registry/stored.ts";
import { admissionContext, normalForm } from "./write.ts";
import { liveObject } from "#apiserver/registry/versions.ts";
import { checkCollectionOptions, readDeleteOptions } from "./write-options.ts";
import type { DeleteOptions } from "./write-options.ts";

/** Returns true if DELETE responds with the deleted object, and false if it responds with a Status. */
export function returnsDeletedObject({ group, plural }: AnyKind): boolean {
  return returnsObject.has(qualifiedResourceName({ group, resource: plural }));
}

const returnsObject: ReadonlySet<string> = new Set([
  "pods",
  "podtemplates",
  "resourcequotas",
  "services",
  "serviceaccounts",
  "persistentvolumes",
  "persistentvolumeclaims",
  "csidrivers.storage.k8s.io",
  "csinodes.storage.k8s.io",
  "storageclasses.storage.k8s.io",
  "volumeattachments.storage.k8s.io",
  "volumeattributesclasses.storage.k8s.io",
  "deviceclasses.resource.k8s.io",
  "devicetaintrules.resource.k8s.io",
  "resourceclaims.resource.k8s.io",
  "resourceclaimtemplates.resource.k8s.io",
  "resourceslices.resource.k8s.io",
]);

export async function deleteObject(core: ApiCore, request: ResourceRequest): Promise<HandlerResult> {
  const options = readDeleteOptions(request.http, request.query, readBody(request));
  if (options.ignoresReadError)
    return (await import("./delete-unreadable.ts")).deleteUnreadable(core, request, options);
  warnAboutOrphans(request, options);
  const { resource, info } = request;
  const rejection = resource.kind.deletion?.forbiddenReason?.(info.name);
  if (rejection !== undefined) throw forbiddenError(resource.groupResource, info.name, rejection);
  const { entry, deleted } = await deleteOne(core, request, info.name, options);
  // With the deprecated orphanDependents=false, 202 indicates that the object still exists.
  const status = !deleted && options.orphanDependents === false ? 202 : 200;
  if (!deleted || returnsDeletedObject(resource.kind)) return { type: "entry", status, resource, entry };
  const object = successStatus({
    name: entry.name,
    ...(resource.kind.group === "" ? {} : { group: resource.kind.group }),
    kind: resource.kind.plural,
    uid: entry.decode().metadata.uid ?? "",
  });
  return { type: "object", status: 200, resource: undefined, object };
}

export async function deleteCollection(core: ApiCore, request: ResourceRequest): Promise<HandlerResult> {
  const listOptions = readListOptions(request.resource, request.query, false);
  // The query's resourceVersion applies to the list. It is not a precondition.
  const query = new URLSearchParams(request.query);
  query.delete("resourceVersion");
  const options = readDeleteOptions(request.http, query, readBody(request));
  checkCollectionOptions(options);
  warnAboutOrphans(request, options);
  const page = await readPage(core, request, listOptions);
  // A larger response is read from the datastore's history after the deletions.
  const isLarge = exceedsBytes(page.entries, maxLoadedPageBytes);
  const list = isLarge ? page : { ...page, entries: await page.load(page.entries) };
  const deadlineMs = request.deadlineMs ?? Infinity;
  for (const entry of list.entries) {
    // A caller that has left usually retries, and the two requests would compete for every object.
    if (request.http.signal.aborted || core.clock.monotonicMs() >= deadlineMs) throw requestTimedOut();
    try {
      await deleteOne(core, { ...request, namespace: entry.namespace }, entry.name, options);
    } catch (error) {
      if ((error as { reason?: string }).reason !== "NotFound") throw error;
    }
  }
  // The response lists the objects as they were before deletion.
  return { type: "list", resource: request.resource, list };
}

/** Warns that deleting a Job orphans its pods, unless the client has set a propagation policy. */
function warnAboutOrphans({ resource, warnings }: ResourceRequest, options: DeleteOptions): void {
  const { group, plural } = resource.kind;
  if (group !== "batch" || plural !== "jobs") return;
  if (options.propagationPolicy !== undefined || options.orphanDependents !== undefined) return;
  warnings.push(
    "child pods are preserved by default when jobs are deleted; set propagationPolicy=Background to remove them or set propagationPolicy=Orphan to suppress this warning",
  );
}

function readBody(request: ResourceRequest): Record<string, unknown> | undefined {
  const { http } = request;
  if (http.body.byteLength === 0) return undefined;
  const { value: fields, type, numbers } = parseBody(http, badRequest);
  const { kind } = type;
  if (kind !== "" && kind !== "DeleteOptions") {
    throw badRequest(
      `no kind "${kind}" is registered for version "${(fields["apiVersion"] as string | undefined) ?? ""}" in scheme "pkg/apis/meta/internalversion/scheme/register.go:27"`,
    );
  }
  const decoded = decode("io.k8s.apimachinery.pkg.apis.meta.v1.DeleteOptions", fields, numbers);
  const problem = decoded.errors[0];
  if (problem !== undefined) throw badRequest(problem);
  request.audit?.recordDeleteOptions(decoded.object);
  return decoded.object;
}

/** Deletes an object or marks it for deletion. `deleted` is true if the object has been removed. */
export async function deleteOne(
  core: ApiCore,
  request: ResourceRequest,
  name: string,
  options: DeleteOptions & {
    /** Skips admission. An eviction sets this, because it has already been admitted. */
    isAdmitted?: boolean;
  },
): Promise<{ entry: Entry; deleted: boolean }> {
  const { resource } = request;
  const location = storageLocation(resource, request.namespace, name);
  const control = {
    dryRun: options.dryRun,
    fenceTerm: options.fenceTerm,
    authorRecorder: request.authorRecorder,
  };
  const admission = {
    ...admissionContext(request),
    operation: "DELETE" as const,
    subresource: "",
    name,
    nameSource: request.info.verb === "deletecollection" ? ("collection" as const) : undefined,
    object: undefined,
    dryRun: options.dryRun,
    options: deleteOptionsForAdmission(options),
  };
  let finishNow = false;
  const result = await core.store.update(location, control, async (current) => {
    finishNow = false;
    if (current === undefined) throw notFoundError(resource.groupResource, name);
    checkDeletePreconditions(resource, current, options);
    const old = await liveObject(resource, current);
    if (options.isAdmitted !== true) {
      await core.admission.admit({ ...admission, old });
      await core.admission.validate({ ...admission, old });
    }
    const plan = planDeletion(core, resource, structuredClone(current.object), options);
    if (plan.type === "delete") {
      return { type: "delete", object: current.object, companions: resource.companions?.(undefined, old) };
    }
    finishNow = plan.thenDelete;
    return { type: "put", object: normalForm(resource, plan.object) };
  });
  if (result.deleted) return { entry: atDeletionRevision(result), deleted: true };
  if (!finishNow) return { entry: result.entry, deleted: false };
  if (options.dryRun) return { entry: result.entry, deleted: true };
  return { entry: await removeNow(core, location, result.entry, control), deleted: true };
}

/** Returns the DeleteOptions that admission webhooks receive. */
function deleteOptionsForAdmission(options: DeleteOptions): Record<string, unknown> {
  const { gracePeriodSeconds, preconditions, orphanDependents, propagationPolicy, dryRun } = options;
  const fields = { gracePeriodSeconds, preconditions, orphanDependents, propagationPolicy };
  const isSet = ([, value]: [string, unknown]) => value !== undefined;
  return {
    kind: "DeleteOptions",
    apiVersion: "meta.k8s.io/v1",
    ...Object.fromEntries(Object.entries(fields).filter(isSet)),
    ...(dryRun ? { dryRun: ["All"] } : {}),
  };
}

/**
 * Removes an object with a grace period of 0. Its deletionTimestamp has been written first, so that watchers see it.
 */
async function removeNow(
  core: ApiCore,
  location: ReturnType<typeof storageLocation>,
  marked: Entry,
  control: WriteControl,
): Promise<Entry> {
  try {
    const removed = await core.store.update(location, control, (current) => {
      if (current === undefined || current.entry.decode().metadata.uid !== marked.decode().metadata.uid) {
        throw notFoundError(location.groupResource, location.name);
      }
      return { type: "delete", object: current.object };
    });
    return marked.atRevision(removed.revision);
  } catch (error) {
    // Another client deleted the object between the two writes, which has the same result.
    if ((error as { reason?: string }).reason !== "NotFound") throw error;
    return marked;
  }
}

/** A deleted object is returned with the revision of its deletion. */
function atDeletionRevision(result: { entry: Entry; revision: number }): Entry {
  return result.revision === result.entry.revision ? result.entry : result.entry.atRevision(result.revision);
}

type DeletionPlan = { type: "delete" } | { type: "put"; object: KubeObject; thenDelete: boolean };

function planDeletion(
  core: ApiCore,
  resource: Resource,
  object: KubeObject,
  options: DeleteOptions,
): DeletionPlan {
  if (resource.kind.group === "" && resource.kind.plural === "namespaces") {
    return planNamespaceDeletion(core, resource, object, options);
  }
  const nowMs = core.clock.nowMs();
  if (object.metadata.deletionTimestamp === undefined) {
    resource.kind.deletion?.prepareDelete?.(object, timestamp(nowMs));
    // The first DELETE of a CRD only marks it, which starts the deletion of its objects.
    if (isCrd(resource)) {
      object.metadata.deletionTimestamp = timestamp(nowMs);
      return { type: "put", object, thenDelete: false };
    }
  }
  const graceful = planGrace(resource, object, options, nowMs);
  const finalizersChanged = setPropagationFinalizers(resource, object, options);
  const hasFinalizers = (object.metadata.finalizers ?? []).length > 0;
  if (graceful === "pending" && !finalizersChanged) return { type: "put", object, thenDelete: false };
  if (hasFinalizers) {
    // Finalizers apply in addition to a grace period and do not replace it.
    if (graceful === "none") markAsDeleting(object, nowMs);
    return { type: "put", object, thenDelete: false };
  }
  if (graceful === "none") return { type: "delete" };
  const period = object.metadata.deletionGracePeriodSeconds ?? 0;
  return { type: "put", object, thenDelete: period === 0 };
}

/**
 * Sets or shortens the grace period of a kind that supports graceful deletion. Returns "pending" if an earlier grace
 * period continues unchanged.
 */
function planGrace(
  resource: Resource,
  object: KubeObject,
  options: DeleteOptions,
  nowMs: number,
): "none" | "pending" | "started" {
  const { metadata } = object;
  if (metadata.deletionTimestamp !== undefined) {
    const before = metadata.deletionGracePeriodSeconds;
    if (before === undefined || before === 0) return "none";
    const requested = normalizeGracePeriod(options.gracePeriodSeconds);
    if (requested === undefined || requested >= before) return "pending";
    const dueMs = Date.parse(metadata.deletionTimestamp);
    // A capped timestamp does not tell when the deletion started.
    const startMs = dueMs === latestTimeMs ? nowMs : dueMs - Number(before) * 1000;
    const endMs = Math.min(startMs + Number(requested) * 1000, latestTimeMs);
    metadata.deletionTimestamp = timestamp(Math.max(endMs, nowMs));
    // If the shortened period has already elapsed, keep it at one second, so that the kubelet still makes the final
    // deletion.
    metadata.deletionGracePeriodSeconds = endMs < nowMs ? Math.min(Number(requested), 1) : requested;
    return "started";
  }
  const period = normalizeGracePeriod(
    resource.kind.deletion?.gracePeriodSeconds?.(object, options.gracePeriodSeconds),
  );
  if (period === undefined) return "none";
  metadata.deletionTimestamp = timestamp(Math.min(nowMs + Number(period) * 1000, latestTimeMs));
  metadata.deletionGracePeriodSeconds = period;
  if ((metadata.generation ?? 0) > 0) metadata.generation = increment(metadata.generation ?? 0);
  return "started";
}

/** RFC 3339 has no later year. */
const latestTimeMs = Date.UTC(9999, 11, 31);

/** A negative grace period becomes one second. It does not force the deletion. */
function normalizeGracePeriod(seconds: Int64 | undefined): Int64 | undefined {
  return seconds !== undefined && seconds < 0 ? 1 : seconds;
}

function markAsDeleting(object: KubeObject, nowMs: number): void {
  const { metadata } = object;
  if (metadata.deletionTimestamp === undefined && (metadata.generation ?? 0) > 0) {
    metadata.generation = increment(metadata.generation ?? 0);
  }
  if (metadata.deletionTimestamp === undefined || Date.parse(metadata.deletionTimestamp) > nowMs) {
    metadata.deletionTimestamp = timestamp(nowMs);
  }
  metadata.deletionGracePeriodSeconds = 0;
}

/** Adds or removes the garbage collector's finalizers. Returns true if the finalizers changed. */
function setPropagationFinalizers(resource: Resource, object: KubeObject, options: DeleteOptions): boolean {
  const before = object.metadata.finalizers ?? [];
  const kept = before.filter((each) => each !== "orphan" && each !== "foregroundDeletion");
  const requested = propagationFinalizer(resource, before, options);
  const after = requested === undefined ? kept : [...kept, requested];
  const isSame = after.length === before.length && after.every((each) => before.includes(each));
  if (isSame) return false;
  if (after.length === 0) delete object.metadata.finalizers;
  else object.metadata.finalizers = after;
  return true;
}

function propagationFinalizer(
  resource: Resource,
  before: readonly string[],
  options: DeleteOptions,
): "orphan" | "foregroundDeletion" | undefined {
  if (resource.kind.deletion?.defaultPropagation === "none") return undefined;
  if (options.orphanDependents !== undefined) return options.orphanDependents ? "orphan" : undefined;
  if (options.propagationPolicy !== undefined) {
    if (options.propagationPolicy === "Orphan") return "orphan";
    return options.propagationPolicy === "Foreground" ? "foregroundDeletion" : undefined;
  }
  if (before.includes("orphan")) return "orphan";
  if (before.includes("foregroundDeletion")) return "foregroundDeletion";
  return resource.kind.deletion?.defaultPropagation === "orphan" ? "orphan" : undefined;
}

/** A namespace stays Terminating until the namespace controller has emptied it and removed `spec.finalizers`. */
function planNamespaceDeletion(
  core: ApiCore,
  resource: Resource,
  object: KubeObject,
  options: DeleteOptions,
): DeletionPlan {
  const spec = object["spec"] as { finalizers?: string[] } | undefined;
  const isEmptied = (spec?.finalizers ?? []).length === 0;
  if (object.metadata.deletionTimestamp === undefined) {
    object.metadata.deletionTimestamp = timestamp(core.clock.nowMs());
    object["status"] = { ...(object["status"] as object | undefined), phase: "Terminating" };
    setPropagationFinalizers(resource, object, options);
    if (isEmptied && (object.metadata.finalizers ?? []).length === 0) return { type: "delete" };
    return { type: "put", object, thenDelete: false };
  }
  if (isEmptied && (object.metadata.finalizers ?? []).length === 0) return { type: "delete" };
  return { type: "put", object, thenDelete: false };
}
