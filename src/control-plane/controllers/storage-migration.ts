/**
 * Runs StorageVersionMigrations, one at a time for each resource. A migration sends an empty patch to every object, and
 * the API server stores the object again if its version or its encryption key is outdated.
 *
 * A CRD's `storedVersions` are trimmed only by the plan that has just patched the last object, and only if the CRD's
 * spec has not changed since the migration began. No stored condition counts as evidence, so a new leader starts from
 * the first object. `apiserver/server/custom/storage-guard.ts` keeps other writers from storing the old version.
 */
import { errorMessage, hasReason, StatusError } from "#lib/base/errors.ts";
import type { KubeObject } from "#kube/kinds/object.ts";
import { apiServices, customResourceDefinitions, storageVersionMigrations } from "#kube/kinds/resources.ts";
import type {
  CustomResourceDefinition,
  StorageVersionMigration as Migration,
} from "#kube/kinds/resources.ts";
import { parseTimeMs } from "#kube/kinds/time.ts";
import { findCondition, setCondition } from "./conditions.ts";
import type { Condition } from "./conditions.ts";
import { discover, find, listPage, on, requeueAfter, retryAfter, updateStatus } from "./controller.ts";
import type { Controller, DiscoveredResource, Plan, View } from "./controller.ts";
import { equal } from "./equality.ts";

const controllerName = "storage-version-migrator-controller";
const pageSize = 200;
/** A CRD that is created together with its migration needs some time to be served. */
const discoveryGraceMs = 60_000;
const discoveryIntervalMs = 2000;
const requiredVerbs = ["update", "patch", "list"];
/** A validation error can quote a whole object, and a condition's message is limited to 32 KiB. */
const maxErrorLength = 4000;
const runningMessage = "The migration is running";
const crdCondition = "StorageMigrating";

/** The progress of a migration under this leader. It holds at most one page of names. */
interface Pass {
  uid: string;
  /** The objects of the current page that are not done yet. */
  pending: { namespace: string | undefined; name: string }[];
  /** The token of the next page: empty before the first page, and undefined after the last. */
  next: string | undefined;
  done: number;
  total: number;
}

/** The queue key is the target as "PLURAL.GROUP", which is also the name of its CRD. */
export function storageMigrationController(): Controller {
  const passes = new Map<string, Pass>();
  return {
    name: controllerName,
    triggers: [
      // A new message alone does not trigger, or each reported error would skip the backoff.
      on(
        storageVersionMigrations,
        (migration) => [targetOf(migration)],
        (migration, old) =>
          !migration || !old || trueConditions(migration).join() !== trueConditions(old).join(),
      ),
    ],
    // Finds a CRD whose migration was deleted while there was no leader. A trigger would delay each new leader until all
    // CRDs are cached.
    allResources: {
      keys: ({ kind }, object, old) =>
        kind === customResourceDefinitions.kind && old === undefined && object && isMarked(object)
          ? [object.metadata.name ?? ""]
          : [],
    },
    writes: [storageVersionMigrations, customResourceDefinitions],
    backoff: { backoffFirstMs: 500, backoffLimitMs: 120_000 },
    *plan(view, key, nowMs) {
      const migrations = view.list(storageVersionMigrations).filter((each) => targetOf(each) === key);
      const closing = migrations.find((each) => isFinished(each) && has(each, "Running"));
      const [next] = migrations.filter((each) => !isFinished(each)).sort(byTurn);
      if (closing !== undefined || next === undefined) {
        passes.delete(key);
        return yield* close(view, key, closing, nowMs);
      }
      if (passes.get(key)?.uid !== next.metadata.uid)
        passes.set(key, { uid: next.metadata.uid, pending: [], next: "", done: 0, total: 0 });
      yield* advance(view, next, passes.get(key)!, nowMs);
    },
  };
}

/** Migrates at most one page, so that the migrations of other resources proceed too. */
function* advance(view: View, migration: Migration, pass: Pass, nowMs: number): Plan {
  const report = (...conditions: Condition[]): Plan => setStatus(view, migration, conditions, nowMs);
  const hasCheckpoint = Boolean(migration.status?.resourceVersion);
  const target = yield* findTarget(migration);
  if (!hasCheckpoint) yield* markCrd(migration, nowMs);
  if (!has(migration, "Running")) yield* report(running());
  if (target === undefined) {
    const ageMs = nowMs - (parseTimeMs(migration.metadata.creationTimestamp) ?? nowMs);
    if (ageMs < discoveryGraceMs) return yield* requeueAfter(discoveryIntervalMs);
    const lost = "migration encountered unhandled error: unable to obtain GVR from discovery";
    return yield* report(failed(hasCheckpoint ? lost : "resource does not exist in discovery"));
  }
  const described = `${target.group}/${target.version}, Resource=${target.plural}`;
  if (!requiredVerbs.every((verb) => target.verbs.includes(verb)))
    return yield* report(
      failed(`resource "${described}" does not support discovery operations: [${requiredVerbs.join(" ")}]`),
    );
  if (!hasCheckpoint) {
    const { resourceVersion } = yield* listPage(target, { limit: 1, isMetadataOnly: true });
    const problem = `is not valid: resource version is not well formed: ${resourceVersion}`;
    if (!/^[1-9]\d*$/.test(resourceVersion))
      return yield* report(failed(`latest resourceVersion for ${described} ${problem}`));
    // This write follows the CRD's mark and precedes the first page, which the storage guard relies on. The value is
    // only information: after a restore, it belongs to another history.
    yield* setStatus(view, migration, [], nowMs, resourceVersion);
  }

  const remaining = (): string => `${pass.total - pass.done}/${pass.total}`;
  const progress = (): string => `, ${remaining()} objects not yet migrated`;
  try {
    if (pass.pending.length === 0 && pass.next !== undefined) yield* readPage(target, pass);
    for (; pass.pending.length > 0; pass.pending.shift(), pass.done++) {
      if (current(view, migration) === undefined) return;
      yield* rewrite(target, pass.pending[0]!);
    }
  } catch (error) {
    const cause = errorMessage(error).slice(0, maxErrorLength);
    if (pass.pending.length > 0 && isPermanent(error))
      return yield* report(
        running(progress()),
        failed(`${remaining()} not yet migrated. migration encountered unhandled error: ${cause}`),
      );
    yield* report(running(`${progress()}; transient error: ${cause}`));
    const delaySeconds = error instanceof StatusError ? error.details?.retryAfterSeconds : undefined;
    if (delaySeconds === undefined) throw error;
    return yield* retryAfter(delaySeconds * 1000);
  }
  if (pass.next !== undefined) {
    yield* report(running(progress()));
    return yield* requeueAfter(0);
  }
  const crd = yield* findMarkedCrd(targetOf(migration));
  if (current(view, migration) === undefined) return;
  if (crd !== undefined)
    yield* setCrdStatus(crd, "False", yield* concludeSuccess(crd, migration, target), nowMs);
  yield* report(running(pass.done === 0 ? "" : `, ${pass.done} objects verified migrated`), {
    type: "Succeeded",
    status: "True",
    reason: "StorageVersionMigrationSucceeded",
    message: "Migration completed",
  });
}

/** Throws while the target may belong to an aggregated API server that is unavailable. */
function* findTarget({ spec: { resource } }: Migration): Plan<DiscoveredResource | undefined> {
  const { resources, failures } = yield* discover();
  const target = resources.find(
    ({ group, plural }) => group === resource.group && plural === resource.resource,
  );
  const failure = Object.entries(failures).find(([name]) => name.startsWith(`${resource.group}/`));
  if (target === undefined && failure !== undefined)
    throw new StatusError("ServiceUnavailable", `failed to discover ${failure.join(": ")}`);
  return target;
}

function* readPage(target: DiscoveredResource, pass: Pass): Plan {
  try {
    const request = { limit: pageSize, continue: pass.next ?? "", isMetadataOnly: true } as const;
    const { items, next, remaining } = yield* listPage(target, request);
    const pending = items.map(({ metadata: { namespace, name = "" } }) => ({ namespace, name }));
    Object.assign(pass, { pending, next, total: pass.done + items.length + remaining });
  } catch (error) {
    // The list's revision was compacted. The next pass is faster, because the objects that are done need no write.
    if (hasReason(error, "Expired")) Object.assign(pass, { next: "", done: 0 });
    throw error;
  }
}

/** The patch has no precondition, so success means that the object's latest state is stored in the current form. */
function* rewrite(resource: DiscoveredResource, { namespace, name }: Pass["pending"][number]): Plan {
  try {
    yield {
      type: "patch",
      resource,
      namespace,
      name,
      patchType: "merge",
      patch: {},
      fieldManager: controllerName,
    };
  } catch (error) {
    // A 404 that does not name the object means that the version is no longer served.
    if (!(error instanceof StatusError && error.code === 404 && error.details?.name === name)) throw error;
  }
}

function isPermanent(error: unknown): boolean {
  return error instanceof StatusError && error.code < 500 && ![404, 408, 409, 429].includes(error.code);
}

/** Releases the CRD, and then ends the turn of a finished migration. Without one, the running migration was deleted. */
function* close(view: View, key: string, migration: Migration | undefined, nowMs: number): Plan {
  const [reason, message] =
    migration !== undefined && has(migration, "Failed")
      ? ["MigrationFailed", "The migration has failed"]
      : ["MigrationStopped", "The migration was stopped before it finished"];
  const crd = yield* findMarkedCrd(key);
  if (crd !== undefined) yield* setCrdStatus(crd, "False", { reason, message }, nowMs);
  const ended = {
    type: "Running",
    status: "False",
    reason: "MigrationCompleted",
    message: "Migration completed",
  };
  if (migration !== undefined) yield* setStatus(view, migration, [ended], nowMs);
}

interface Conclusion {
  reason: string;
  message: string;
  storedVersions?: string[];
}

function* concludeSuccess(
  { metadata, spec, status }: CustomResourceDefinition,
  migration: Migration,
  { group, version }: DiscoveredResource,
): Plan<Conclusion> {
  const reason = "MigrationSucceeded";
  const untrimmed = "The migration has succeeded but the stored versions have not been updated";
  const mark = findCondition(status?.conditions, crdCondition);
  if (mark?.message !== markMessage(migration) || mark.observedGeneration !== metadata.generation)
    return { reason, message: `${untrimmed} due to a generation mismatch` };
  if ((yield* find(apiServices, undefined, `${version}.${group}`))?.spec.service !== undefined)
    return { reason, message: `${untrimmed}, because an aggregated API server serves the resource` };
  return {
    reason,
    message: "The migration has succeeded and the stored versions have been updated",
    storedVersions: spec.versions.filter((each) => each.storage).map((each) => each.name),
  };
}

function* markCrd(migration: Migration, nowMs: number): Plan {
  const crd = yield* find(customResourceDefinitions, undefined, targetOf(migration));
  if (crd === undefined) return;
  yield* setCrdStatus(crd, "True", { reason: "MigrationRunning", message: markMessage(migration) }, nowMs);
}

function* findMarkedCrd(key: string): Plan<CustomResourceDefinition | undefined> {
  const crd = yield* find(customResourceDefinitions, undefined, key);
  return crd !== undefined && isMarked(crd) ? crd : undefined;
}

/** Fails with Conflict if the CRD has changed since it was read. */
function* setCrdStatus(
  crd: CustomResourceDefinition,
  status: "True" | "False",
  { reason, message, ...trimmed }: Conclusion,
  nowMs: number,
): Plan {
  const observedGeneration = Number(crd.metadata.generation);
  const condition = { type: crdCondition, status, reason, message, observedGeneration };
  const conditions = setCondition(crd.status?.conditions, condition, nowMs);
  yield* updateStatus(customResourceDefinitions, {
    ...crd,
    status: { ...crd.status, ...trimmed, conditions },
  });
}

/** Writes on top of the latest cached state, and never to another migration of the same name. */
function* setStatus(
  view: View,
  migration: Migration,
  changes: readonly Condition[],
  nowMs: number,
  resourceVersion?: string,
): Plan {
  const latest = current(view, migration);
  if (latest === undefined) return;
  let conditions = latest.status?.conditions ?? [];
  for (const each of changes) conditions = setCondition(conditions, each, nowMs);
  const status = { ...latest.status, conditions, ...(resourceVersion && { resourceVersion }) };
  if (!equal(status, latest.status)) yield* updateStatus(storageVersionMigrations, { ...latest, status });
}

function current(view: View, { metadata }: Migration): Migration | undefined {
  const latest = view.get(storageVersionMigrations, undefined, metadata.name);
  return latest?.metadata.uid === metadata.uid ? latest : undefined;
}

/** A running migration keeps its turn. The oldest is next. */
function byTurn(left: Migration, right: Migration): number {
  const rank = (each: Migration): string =>
    `${has(each, "Running") ? 0 : 1} ${each.metadata.creationTimestamp} ${each.metadata.name}`;
  return rank(left) < rank(right) ? -1 : 1;
}

function running(detail = ""): Condition {
  return { type: "Running", status: "True", reason: "MigrationRunning", message: runningMessage + detail };
}

function failed(message: string): Condition {
  return { type: "Failed", status: "True", reason: "StorageVersionMigrationFailed", message };
}

function markMessage({ metadata }: Migration): string {
  return `Migration ${metadata.name} is running`;
}

function targetOf({ spec: { resource } }: Migration): string {
  return resource.group === "" ? resource.resource : `${resource.resource}.${resource.group}`;
}

function isFinished(migration: Migration): boolean {
  return has(migration, "Succeeded") || has(migration, "Failed");
}

function isMarked(crd: KubeObject): boolean {
  return has(crd, crdCondition);
}

function has(object: KubeObject, type: string): boolean {
  return trueConditions(object).includes(type);
}

function trueConditions({ status }: KubeObject): string[] {
  const conditions = (status as { conditions?: Condition[] | null } | undefined)?.conditions ?? [];
  return conditions.filter((each) => each.status === "True").map(({ type }) => type);
}
