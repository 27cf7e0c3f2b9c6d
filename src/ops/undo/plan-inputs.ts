/**
 * Gathers the inputs for planning `trivet undelete` and `trivet rollback`: past objects from the node's journal of
 * changes or from a backup, and live objects from the API.
 */
import { StatusError } from "#lib/base/errors.ts";
import type { Client } from "#kube/client/types.ts";
import type { KubeObject } from "#kube/kinds/object.ts";
import { customResourceDefinitions } from "#kube/kinds/resources.ts";
import type { Journal } from "./journal/read.ts";
import { forEachConcurrently, listTrackedObjects, ObjectClient } from "./object-client.ts";
import { Catalog, isBuiltIn, versionOf } from "./plan/catalog.ts";
import { DataGraph } from "./plan/data-graph.ts";
import { crdType, idOf, typeOf } from "./plan/identity.ts";
import { isTracked, isTrackedKind } from "./plan/tracked.ts";
import { formatTime } from "./plan/moment.ts";
import type { Selection, SelectionFlags } from "./plan/selection.ts";
import { parseSelection } from "./plan/selection.ts";
import type { Change } from "./plan/timeline.ts";
import { keptVersions, Timeline } from "./plan/timeline.ts";

export type HistorySource =
  | {
      journal: Journal;
      /** Returns the changes since `journal` was read. */ readNewChanges(): Promise<Change[]>;
    }
  | { backup: KubeObject[]; timeMs: number };

export interface PlanInputs {
  selection: Selection;
  timeline: Timeline;
  graph: DataGraph;
  objects: ObjectClient;
  warnings: string[];
}

export async function gatherPlanInputs(
  client: Client,
  source: HistorySource,
  args: readonly string[],
  flags: SelectionFlags,
): Promise<PlanInputs> {
  const pastObjects =
    "backup" in source
      ? source.backup
      : source.journal.changes.flatMap((each) =>
          typeOf(each.identity) === crdType ? keptVersions([each]) : each.identity,
        );
  const catalog = new Catalog([
    ...pastObjects.filter((each) => typeOf(each) === crdType),
    ...(await listTrackedObjects(client, customResourceDefinitions)),
  ]);
  const selection = parseSelection(args, flags, catalog);
  const { live: all, warnings } = await listLive(client, catalog, namespaceOf(selection), pastObjects);
  const live = all.filter(isTracked);
  const timeline =
    "backup" in source
      ? Timeline.fromBackup(source.backup, source.timeMs, live)
      : buildTimeline(source.journal.changes, live, await source.readNewChanges());
  return {
    selection,
    timeline,
    graph: new DataGraph(all),
    objects: new ObjectClient(client, catalog),
    warnings,
  };
}

/**
 * Adds the changes that happened while the live objects were being listed. A listed object that was deleted during that
 * time is marked as terminating.
 */
function buildTimeline(
  changes: readonly Change[],
  live: readonly KubeObject[],
  newChanges: readonly Change[],
): Timeline {
  const deletions = new Map(
    newChanges.filter(({ type }) => type === "deleted").map((each) => [idOf(each.identity), each]),
  );
  for (const object of live) {
    const deletion = deletions.get(idOf(object));
    if (deletion !== undefined && deletion.identity.metadata.uid === object.metadata.uid)
      object.metadata.deletionTimestamp ??= formatTime(deletion.timeMs);
  }
  return new Timeline([...changes, ...newChanges], live);
}

/** Returns the namespace if the selection is confined to one, and undefined otherwise. */
function namespaceOf({ targets, namespace }: Selection): string | undefined {
  if (targets.length === 1 && targets[0]?.kind?.type === "Namespace") return targets[0].name;
  return targets.some(({ kind }) => kind?.namespaced === false) ? undefined : namespace;
}

async function listLive(
  client: Client,
  catalog: Catalog,
  namespace: string | undefined,
  pastObjects: readonly KubeObject[],
): Promise<{ live: KubeObject[]; warnings: string[] }> {
  const storedVersions = new Map(pastObjects.map((each) => [typeOf(each), versionOf(each)]));
  const lists: KubeObject[][] = [];
  const warnings: string[] = [];
  await forEachConcurrently(catalog.entries, async ({ type, group, versions, plural, namespaced }) => {
    // List in the version that the history has, because only objects of the same version can be compared.
    const version = versions.find((each) => each === storedVersions.get(type)) ?? versions[0];
    if (version === undefined || !isTrackedKind(type)) return;
    try {
      // List Services in all namespaces, because cluster IPs and node ports are cluster-wide.
      lists.push(
        await listTrackedObjects(
          client,
          { group, version, plural },
          namespaced && type !== "Service" ? namespace : undefined,
          // Keep controller-generated objects too, to find the volumes at risk: a controlled pod may own a PVC.
          () => true,
        ),
      );
    } catch (error) {
      // Tolerate failures for custom resources, because their CRD or conversion webhook may be what is being restored.
      if (isBuiltIn(type) || !(error instanceof StatusError)) throw error;
      if (error.reason !== "NotFound") warnings.push(`failed to list ${plural}.${group}: ${error.message}`);
    }
  });
  return { live: lists.flat(), warnings };
}
