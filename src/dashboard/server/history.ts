/**
 * The server side of the dashboard's History page. It lists changes and restores objects from the undo journal,
 * Trivet's record of earlier object versions.
 *
 * A user sees an object's history only if they can currently list its kind in its namespace, and restores are written
 * with their permissions. This runs in a child process, because a journal can be large.
 */
import { ignoreReasons, StatusError } from "#lib/base/errors.ts";
import type { Clock } from "#lib/base/ports.ts";
import type { Client } from "#kube/client/types.ts";
import type { KubeObject } from "#kube/kinds/object.ts";
import { executePlan } from "#ops/undo/execute.ts";
import type { Journal } from "#ops/undo/journal/read.ts";
import { describeDifference } from "#ops/undo/object-changes.ts";
import { forEachConcurrently, ObjectClient } from "#ops/undo/object-client.ts";
import { Catalog } from "#ops/undo/plan/catalog.ts";
import { guardStep } from "#ops/undo/plan/data-guard.ts";
import { crdType, idOf, titleOf, typeOf } from "#ops/undo/plan/identity.ts";
import { isTrackedName, requiresExplicitName } from "#ops/undo/plan/tracked.ts";
import { planRollback } from "#ops/undo/plan/rollback.ts";
import type { Step } from "#ops/undo/plan/step.ts";
import { NotInHistoryError } from "#ops/undo/plan/step.ts";
import type { Change } from "#ops/undo/plan/timeline.ts";
import { completeChanges, keptVersions } from "#ops/undo/plan/timeline.ts";
import { describeGaps, summarize } from "#ops/undo/report.ts";
import { gatherPlanInputs } from "#ops/undo/plan-inputs.ts";
import { withVolumeData } from "#ops/undo/volume-trash.ts";
import { localVolumeTrash } from "#storage/local/trash.ts";
import type { ChangeHistory, HistoryChange, HistoryObject } from "../protocol.ts";
import { isAllowed } from "./http.ts";

export interface Viewer {
  /** Has the user's permissions. */
  client: Client;
  journal: Journal;
  /** All CRDs. They map a kind to the resource name that RBAC rules use. */
  definitions: KubeObject[];
}

const maxChanges = 500;
const maxLines = 30;
const writeTimeoutMs = 20_000;
/** Hidden from diffs, because the Deployment controller changes this annotation, not a user. */
const revisionAnnotationPrefix = "metadata.annotations.deployment.kubernetes.io/revision:";

export async function readHistory(viewer: Viewer, scope: Partial<HistoryObject>): Promise<ChangeHistory> {
  const { client, journal } = viewer;
  const catalog = catalogOf(viewer);
  const inScope = completeChanges(journal.changes.filter((change) => isInScope(change, scope)));
  const all = await filterReadable(viewer, catalog, inScope);
  const shown = all.slice(-maxChanges);
  const objects = new ObjectClient(client, catalog);
  const changes: HistoryChange[] = [];
  await forEachConcurrently(
    [...Map.groupBy(shown, ({ identity }) => idOf(identity)).values()],
    async (objectChanges) => {
      const last = objectChanges.at(-1)!;
      const live =
        last.type === "deleted"
          ? undefined
          : await objects.find(last.identity).catch(ignoreReasons("Forbidden"));
      const latest = live ?? last.before();
      if (scope.name === undefined && latest !== undefined && requiresExplicitName(latest)) return;
      for (const [index, change] of objectChanges.entries())
        changes.push(
          describeChange(change, change === last ? live : objectChanges[index + 1]!.before(), live),
        );
    },
  );
  return {
    startMs: shown.length < all.length ? shown[0]!.timeMs : journal.start.timeMs,
    changes: changes.toSorted((a, b) => a.revision - b.revision),
    notes: describeGaps(journal),
  };
}

/**
 * Restores an object to its state at a revision, with the objects that were deleted along with it. Resolves with the
 * lines of a report.
 */
export async function restoreObject(
  viewer: Viewer,
  object: HistoryObject,
  revision: number,
  clock: Clock,
): Promise<string[]> {
  const changes = await filterReadable(viewer, catalogOf(viewer), viewer.journal.changes);
  if (!changes.some((change) => isInScope(change, object) && change.revision > revision))
    throw new StatusError(
      "NotFound",
      `no later change to ${object.name} was found in the history that you can access`,
    );
  const history = { journal: { ...viewer.journal, changes }, readNewChanges: async () => [] };
  const flags = object.namespace === "" ? {} : { namespace: object.namespace };
  const found = await gatherPlanInputs(
    withForbiddenListsEmpty(viewer, object.namespace),
    history,
    [object.type, object.name],
    flags,
  );
  const request = {
    selection: found.selection,
    at: revision,
    upTo: viewer.journal.end.revision,
    prune: false,
  };
  try {
    const trash = localVolumeTrash(viewer.client);
    const planned = await withVolumeData(trash, found.timeline, planRollback(found.timeline, request).steps);
    const steps = planned.map((step) => guardStep(found, step));
    const notes = steps.flatMap((step) => step.notes.map((note) => `${titleOf(step.object)}: ${note}`));
    const note = (step: Step, text: string) => void notes.push(`${titleOf(step.object)}: ${text}`);
    const failures = await executePlan(
      { ...found, trash, clock, timeoutMs: writeTimeoutMs, note, onWait: () => undefined },
      steps,
    );
    const reasons = [...failures].map(([step, reason]) => `${titleOf(step.object)}: ${reason}`);
    if (reasons.length > 0) throw new StatusError("Conflict", reasons.slice(0, maxLines).join("\n"));
    return [summarize(steps, "done") || "The object is already in that state.", ...notes.slice(0, maxLines)];
  } catch (cause) {
    throw cause instanceof NotInHistoryError ? new StatusError("NotFound", cause.message, { cause }) : cause;
  }
}

function catalogOf({ journal, definitions }: Viewer): Catalog {
  const crdChanges = journal.changes.filter(({ identity }) => typeOf(identity) === crdType);
  return new Catalog([...keptVersions(crdChanges), ...definitions]);
}

function isInScope({ identity }: Change, { type, namespace, name }: Partial<HistoryObject>): boolean {
  const { name: objectName, namespace: objectNamespace = "" } = identity.metadata;
  if (name !== undefined)
    return typeOf(identity) === type && objectName === name && objectNamespace === (namespace ?? "");
  return !namespace || namespace === (typeOf(identity) === "Namespace" ? objectName : objectNamespace);
}

async function filterReadable(
  { client, journal }: Viewer,
  catalog: Catalog,
  changes: readonly Change[],
): Promise<Change[]> {
  const entries = new Map(catalog.entries.map((entry) => [entry.type, entry]));
  const namespaceCreations = new Map(
    journal.changes
      .filter(({ type, identity }) => type === "created" && typeOf(identity) === "Namespace")
      .map(({ identity, revision }) => [identity.metadata.name, revision]),
  );
  const accessCache = new Map<string, boolean>();
  async function canList(type: string, namespace: string): Promise<boolean> {
    const [key, entry] = [`${type}/${namespace}`, entries.get(type)];
    if (entry !== undefined && !accessCache.has(key))
      accessCache.set(
        key,
        await isAllowed(client, { verb: "list", group: entry.group, resource: entry.plural, namespace }),
      );
    return accessCache.get(key) === true;
  }
  const visible: Change[] = [];
  for (const change of changes) {
    const [type, { namespace }] = [typeOf(change.identity), change.identity.metadata];
    // An earlier namespace with the same name may have belonged to a different tenant.
    const isInCurrentNamespace =
      namespace !== undefined && change.revision > (namespaceCreations.get(namespace) ?? 0);
    if (!isTrackedName(change.identity)) continue;
    if ((await canList(type, "")) || (isInCurrentNamespace && (await canList(type, namespace))))
      visible.push(change);
  }
  return visible;
}

/**
 * Wraps the client for rollback planning, which lists every kind. Kinds that the user cannot list appear empty, as they
 * do in the filtered journal.
 */
function withForbiddenListsEmpty({ client, definitions }: Viewer, namespace: string): Client {
  const list: Client["list"] = async (resource, options) =>
    resource.plural === "customresourcedefinitions"
      ? { items: definitions as never[], resourceVersion: "" }
      : ((await client.list(resource, options).catch(ignoreReasons("Forbidden"))) ??
        (await client
          .list(resource, { ...options, namespace })
          .catch(ignoreReasons("Forbidden", "NotFound"))) ?? {
          items: [],
          resourceVersion: "",
        });
  return { ...client, list };
}

function describeChange(
  change: Change,
  after: KubeObject | undefined,
  live: KubeObject | undefined,
): HistoryChange {
  const { type: action, revision, timeMs, identity } = change;
  const { namespace = "", name = "" } = identity.metadata;
  const before = change.before();
  const exists = action !== "deleted" && after !== undefined;
  return {
    type: typeOf(identity),
    namespace,
    name,
    revision,
    timeMs,
    action,
    manager: exists ? managerOf(before, after) : "",
    lines: diffLines(before, exists ? after : undefined),
    linesUntilNow: diffLines(before, live),
  };
}

function diffLines(before: KubeObject | undefined, after: KubeObject | undefined): string[] {
  if (before === undefined || after === undefined) return [];
  const content = ({ status: _status, metadata, ...rest }: KubeObject): KubeObject => {
    const { uid: _uid, creationTimestamp: _created, ...stable } = metadata;
    return { ...rest, metadata: stable };
  };
  const lines = describeDifference(content(before), content(after)).filter(
    (line) => !line.startsWith(revisionAnnotationPrefix),
  );
  return lines.length > maxLines
    ? [...lines.slice(0, maxLines), `and ${lines.length - maxLines} more`]
    : lines;
}

/**
 * Returns the field manager that made a change: the one whose entry gained fields or has a new time. The entry of a
 * manager that only lost fields also changes, but gets shorter.
 */
function managerOf(before: KubeObject | undefined, after: KubeObject): string {
  const entriesOf = (object: KubeObject | undefined) =>
    (object?.metadata.managedFields ?? []).filter(({ subresource }) => subresource !== "status");
  const earlier = new Map(entriesOf(before).map((entry) => [entry.manager, entry]));
  const writers = entriesOf(after).filter((entry) => {
    const old = earlier.get(entry.manager);
    return (
      old === undefined ||
      old.time !== entry.time ||
      JSON.stringify(old).length < JSON.stringify(entry).length
    );
  });
  const candidates = writers.length > 0 ? writers : entriesOf(after);
  return candidates.toSorted((a, b) => (a.time ?? "").localeCompare(b.time ?? "")).at(-1)?.manager ?? "";
}
