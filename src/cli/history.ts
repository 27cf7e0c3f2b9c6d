/** `trivet history`: each version of an object that is kept, when and by whom it was made, and what it changed. */
import { allKinds } from "#kinds/all.ts";
import type { KubeObject } from "#kinds/object.ts";
import { readJournal } from "#undo/journal/read.ts";
import { journalDirectory } from "#undo/journal/segments.ts";
import { describeChanges } from "#undo/object-changes.ts";
import { formatTime } from "#undo/plan/moment.ts";
import type { Change } from "#undo/plan/timeline.ts";
import type { CommandContext } from "./context.ts";
import { askState } from "./sql.ts";
import { requireRoot } from "./system.ts";

const versionsMax = 1_000;

interface Flags {
  dataDir: string;
  namespace: string;
  format: "pretty" | "json";
}

/** An undefined object is a deletion. */
interface Row {
  revision: number;
  time: string;
  object: KubeObject | undefined;
}

export interface Version {
  revision: number;
  time: string;
  /** The field manager that wrote last; empty where nobody signed. */
  by: string;
  changes: string[];
}

export async function historyCommand(
  context: CommandContext,
  kind: string,
  name: string,
  flags: Flags,
): Promise<void> {
  requireRoot("history");
  const { rows } = await askState(context, flags.dataDir, {
    sql: `SELECT revision, time, object, key FROM versions WHERE key IN (
        SELECT key FROM versions WHERE lower(kind) = ? AND name = ? AND coalesce(namespace, ?) = ?
      ) ORDER BY key, revision`,
    parameters: [kindOf(kind), name, flags.namespace, flags.namespace],
    rowsMax: versionsMax,
  });
  const journal = await readJournal(journalDirectory(flags.dataDir));
  const changes = (journal?.changes ?? []).filter(
    ({ identity: { kind: its, metadata } }) =>
      metadata.name === name &&
      (metadata.namespace ?? flags.namespace) === flags.namespace &&
      its?.toLowerCase() === kindOf(kind),
  );
  if (rows.length === 0 && changes.length === 0)
    throw new Error(
      `nothing is known of ${kind} "${name}" (namespace ${flags.namespace}; -n names another): "trivet undo-history" says how far history reaches`,
    );
  const recent = rows.map(([revision, time, object]) => ({
    revision: Number(revision),
    time: String(time ?? ""),
    object: object === null ? undefined : (JSON.parse(String(object)) as KubeObject),
  }));
  const versions = toVersions([...olderRows(changes, recent[0]), ...recent]);
  if (flags.format === "json") context.print(JSON.stringify(versions, undefined, 2));
  else context.print(versions.map(toText).join("\n"));
}

/** The versions that only the undo journal still has. What a change made is what the next one found. */
export function olderRows(changes: readonly Change[], oldest: Row | undefined): Row[] {
  const rows = changes.map(({ type, revision, timeMs }, at) => ({
    revision,
    time: formatTime(timeMs),
    object: type === "deleted" ? undefined : (changes[at + 1]?.before() ?? oldest?.object),
  }));
  const [first] = changes;
  if (first?.before() !== undefined)
    rows.unshift({ revision: first.revision - 1, time: "", object: first.before() });
  return rows.filter(({ revision }) => revision < (oldest?.revision ?? Infinity));
}

/** What each version has changed against the one before. */
export function toVersions(rows: readonly Row[]): Version[] {
  return rows.map(({ revision, time, object }, at) => ({
    revision,
    time,
    by: object === undefined ? "" : lastManager(object),
    changes:
      object === undefined
        ? ["deleted"]
        : at === 0
          ? ["the oldest version that is kept"]
          : describeChanges(rows[at - 1]?.object, object),
  }));
}

/** The kind's name in lower case, for any name that kubectl takes; what is not known is taken for the kind of a custom resource. */
function kindOf(text: string): string {
  const wanted = text.toLowerCase();
  const found = allKinds.find(({ kind, plural, singular, shortNames = [] }) =>
    [kind.toLowerCase(), plural, singular, ...shortNames].includes(wanted),
  );
  return found?.kind.toLowerCase() ?? wanted;
}

function lastManager({ metadata }: KubeObject): string {
  const entries = metadata?.managedFields ?? [];
  return entries.toSorted((a, b) => ((a.time ?? "") < (b.time ?? "") ? 1 : -1))[0]?.manager ?? "";
}

function toText({ revision, time, by, changes }: Version): string {
  const head = [`revision ${revision}`, time, by].filter((part) => part !== "").join("  ");
  return [head, ...changes.map((change) => `    ${change}`)].join("\n");
}
