/**
 * The server side of the dashboard's History page. It lists changes from the undo journal, Trivet's record of earlier
 * object versions.
 *
 * A user sees an object's history only if they can currently list its kind in its namespace. This runs in a child
 * process, because a journal can be large.
 */
import { ignoreReasons } from "#lib/base/errors.ts";
import type { Client } from "#kube/client/types.ts";
import { escapeFieldValue } from "#kube/kinds/field-selector.ts";
import type { KubeObject } from "#kube/kinds/object.ts";
import type { Journal } from "#ops/undo/journal/read.ts";
import { describeDifference } from "#ops/undo/object-changes.ts";
import { forEachConcurrently } from "#ops/undo/object-client.ts";
import { Catalog } from "#ops/undo/plan/catalog.ts";
import { crdType, idOf, typeOf } from "#ops/undo/plan/identity.ts";
import { isTrackedName, requiresExplicitName } from "#ops/undo/plan/tracked.ts";
import type { Change } from "#ops/undo/plan/timeline.ts";
import { completeChanges, keptVersions } from "#ops/undo/plan/timeline.ts";
import { describeGaps } from "#ops/undo/report.ts";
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
/** Hidden from diffs, because the Deployment controller changes this annotation, not a user. */
const revisionAnnotationPrefix = "metadata.annotations.deployment.kubernetes.io/revision:";

export async function readHistory(viewer: Viewer, scope: Partial<HistoryObject>): Promise<ChangeHistory> {
  const { client, journal } = viewer;
  const catalog = catalogOf(viewer);
  const inScope = completeChanges(journal.changes.filter((change) => isInScope(change, scope)));
  const all = await filterReadable(viewer, catalog, inScope);
  const shown = all.slice(-maxChanges);
  const changes: HistoryChange[] = [];
  await forEachConcurrently(
    [...Map.groupBy(shown, ({ identity }) => idOf(identity)).values()],
    async (objectChanges) => {
      const last = objectChanges.at(-1)!;
      const live = last.type === "deleted" ? undefined : await findLive(client, catalog, last.identity);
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

/** Returns the changes, which must be from the viewer's journal or later, that the user may see. */
export function readableChanges(viewer: Viewer, changes: readonly Change[]): Promise<Change[]> {
  return filterReadable(viewer, catalogOf(viewer), changes);
}

/** Lists the object by name, because the history requires only the permission to list. */
async function findLive(
  client: Client,
  catalog: Catalog,
  identity: KubeObject,
): Promise<KubeObject | undefined> {
  const { namespace, name = "" } = identity.metadata;
  const options = {
    fieldSelector: `metadata.name=${escapeFieldValue(name)}`,
    ...(namespace && { namespace }),
  };
  return (await client.list(catalog.resourceOf(identity), options).catch(ignoreReasons("NotFound")))
    ?.items[0];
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
