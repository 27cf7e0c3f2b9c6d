/** Physically deletes the rows of the `history` table that no readable revision needs, in bounded steps. */

import type { KeyIndex } from "./key-index.ts";
import type { StorePosition } from "./stored-position.ts";
import type { HistoryRow, SizedRow, Statements } from "./tables.ts";
import { firstRowSince } from "./tables.ts";

interface CompactionOptions {
  statements: Statements;
  index: KeyIndex;
  /** Throws if the row does not match its checksum. */
  verify(row: HistoryRow): void;
  onDeleted(row: DeletedRow, key: string): void;
}

type DeletedRow = SizedRow<Pick<HistoryRow, "id" | "previous" | "checksum" | "place" | "size">>;
type Candidate = Pick<HistoryRow, "id" | "key" | "revision" | "version" | "previous">;

/** Examines at most `limit` rows, and returns the progress for the next step. */
export function deleteCompactedRows(
  options: CompactionOptions,
  { compactFrom, compactRevision, compactCursor }: StorePosition,
  limit: number,
): Pick<StorePosition, "compactFrom" | "compactCursor"> {
  const { statements } = options;
  const first = compactCursor > 0 ? compactCursor + 1 : firstRowSince(statements, compactFrom);
  const rows = statements.compactCandidates.all(first, compactRevision, limit) as Candidate[];
  for (const row of rows) {
    let newer: Pick<DeletedRow, "id" | "previous"> | undefined = row;
    while (typeof newer?.previous === "number" && newer.previous < newer.id)
      newer = deleteRow(options, newer.previous, row.key);
    if (row.version === 0 && row.revision !== compactRevision) deleteTombstone(options, row);
  }
  const last = rows.at(-1);
  // The rows of the compact revision itself are kept, so the next compaction starts with them.
  if (last === undefined || rows.length < limit) return { compactFrom: compactRevision, compactCursor: -1 };
  return { compactFrom: last.revision, compactCursor: last.id };
}

function deleteTombstone(options: CompactionOptions, { id, key }: Candidate): void {
  const { statements, index } = options;
  // A flipped bit must not turn a live row into a tombstone.
  const tombstone = statements.row.get(id) as HistoryRow | undefined;
  if (tombstone !== undefined) options.verify(tombstone);
  const latest = index.latest(key);
  deleteRow(options, id, key);
  if (latest?.id !== id) return;
  statements.removeGone.run(key);
  index.replace(key, latest, undefined);
}

/** Returns undefined if the row was already deleted. The key keeps a corrupt link from deleting another key's row. */
function deleteRow(options: CompactionOptions, id: number, key: string): DeletedRow | undefined {
  const row = options.statements.deleteRow.get(id, key) as DeletedRow | undefined;
  if (row !== undefined) options.onDeleted(row, key);
  return row;
}
