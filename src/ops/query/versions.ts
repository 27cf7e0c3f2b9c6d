/**
 * Reads the retained versions of an object for `trivet history`: when and by whom each was written, and what it
 * changed. Recent versions come from the datastore, and older ones from the undo journal, this node's log of changes.
 */
import { parseExactJson } from "#lib/base/exact-json.ts";
import type { OperationContext } from "#lib/async/progress.ts";
import type { Author } from "#apiserver/audit/authors.ts";
import type { KubeObject } from "#kube/kinds/object.ts";
import { requireNode } from "#ops/admin-client/node-access.ts";
import { describeChanges } from "#ops/undo/object-changes.ts";
import { Catalog } from "#ops/undo/plan/catalog.ts";
import { crdType, typeOf } from "#ops/undo/plan/identity.ts";
import { formatTime } from "#ops/undo/plan/moment.ts";
import type { Change } from "#ops/undo/plan/timeline.ts";
import { keptVersions } from "#ops/undo/plan/timeline.ts";
import { queryAuthors } from "./authors.ts";
import { readNodeJournal } from "./decryption-keys.ts";
import { queryLocalState } from "./state-query.ts";

const versionsMax = 1_000;

/** An undefined object is a deletion. */
interface Row {
  revision: number;
  time: string;
  object: KubeObject | undefined;
}

export interface Version {
  revision: number;
  time: string;
  /** The field manager that wrote last, or "" if the object has no managed fields. */
  by: string;
  /** Set if the audit log contains the write. */
  author?: Omit<Author, "revision">;
  changes: string[];
}

/** `unreachable` names the nodes whose audit logs could not be read. */
export async function readVersions(
  context: OperationContext,
  dataDir: string,
  { kind, name, namespace }: { kind: string; name: string; namespace: string },
): Promise<{ versions: Version[]; unreachable: string[] }> {
  requireNode(dataDir);
  const journal = (await readNodeJournal(dataDir))?.changes ?? [];
  const found = new Catalog([]).find(kind) ?? (await readCatalog(context, dataDir, journal)).find(kind);
  // An unknown name is taken for a kind. The group is ignored.
  const [kindName = ""] = (found?.type ?? kind).toLowerCase().split(".");
  const { rows } = await queryLocalState(context, dataDir, {
    sql: `SELECT revision, time, object, key FROM versions WHERE key IN (
        SELECT key FROM versions WHERE lower(kind) = ? AND name = ? AND coalesce(namespace, ?) = ?
      ) ORDER BY key DESC, revision DESC`,
    parameters: [kindName, name, namespace, namespace],
    rowsMax: versionsMax,
  });
  const changes = journal.filter(
    ({ identity: { kind: changedKind, metadata } }) =>
      metadata.name === name &&
      (metadata.namespace ?? namespace) === namespace &&
      changedKind?.toLowerCase() === kindName,
  );
  if (rows.length === 0 && changes.length === 0)
    throw new Error(
      `no history found for ${kind} "${name}" in namespace ${namespace}: select another namespace with -n, or check the retention with "trivet settings get undo-history"`,
    );
  // A compaction keeps an object's current version, but not its time.
  const journalTimes = new Map(changes.map(({ revision, timeMs }) => [revision, formatTime(timeMs)]));
  const recent = rows.toReversed().map(([revision, time, object]) => ({
    revision: Number(revision),
    time: String(time ?? journalTimes.get(Number(revision)) ?? ""),
    object: object === null ? undefined : (parseExactJson(String(object)) as KubeObject),
  }));
  const older = olderRows(changes, recent[0]);
  // For an older row without a time, the revision is only an upper bound and may belong to another object's write.
  const exact = [...older.filter(({ time }) => time !== ""), ...recent].map(({ revision }) => revision);
  const { authors, unreachable } = await queryAuthors(dataDir, exact);
  return { versions: toVersions([...older, ...recent], authors), unreachable };
}

/**
 * Returns the versions that only the undo journal still has. The result of a change is the next change's previous
 * state. They start with the last change whose previous state is thinned.
 */
export function olderRows(all: readonly Change[], oldest: Row | undefined): Row[] {
  const changes = all.slice(
    Math.max(
      all.findLastIndex(({ isThinned }) => isThinned),
      0,
    ),
  );
  const rows = changes.map(({ type, revision, timeMs }, index) => ({
    revision,
    time: formatTime(timeMs),
    object: type === "deleted" ? undefined : (changes[index + 1]?.before() ?? oldest?.object),
  }));
  const [first] = changes;
  if (!first?.isThinned && first?.before() !== undefined)
    rows.unshift({ revision: first.revision - 1, time: "", object: first.before() });
  return rows.filter(({ revision }) => revision < (oldest?.revision ?? Infinity));
}

/** Compares each version with the previous one. */
export function toVersions(rows: readonly Row[], authors: readonly Author[] = []): Version[] {
  const authorsByRevision = new Map(authors.map(({ revision, ...author }) => [revision, { author }]));
  return rows.map(({ revision, time, object }, index) => ({
    revision,
    time,
    by: object === undefined ? "" : lastManager(object),
    ...authorsByRevision.get(revision),
    changes:
      object === undefined
        ? ["deleted"]
        : index === 0
          ? ["oldest retained version"]
          : describeChanges(rows[index - 1]?.object, object),
  }));
}

/** Includes the CRDs that were deleted within the retained history. */
async function readCatalog(context: OperationContext, dataDir: string, journal: Change[]): Promise<Catalog> {
  const sql = "SELECT object FROM versions WHERE kind = 'CustomResourceDefinition' ORDER BY revision";
  const { rows } = await queryLocalState(context, dataDir, { sql, rowsMax: Infinity });
  const past = keptVersions(journal.filter(({ identity }) => typeOf(identity) === crdType));
  return new Catalog([...past, ...rows.map(([text]) => parseExactJson(String(text)) as KubeObject)]);
}

function lastManager({ metadata }: KubeObject): string {
  const entries = metadata?.managedFields ?? [];
  return entries.toSorted((a, b) => ((a.time ?? "") < (b.time ?? "") ? 1 : -1))[0]?.manager ?? "";
}
