/**
 * Scans the SQLite key-value store for corruption that no read has met yet. It verifies each row's checksum and the link
 * to its previous version, and then that the index still leads to the latest row of every key.
 */

import type { FatalError } from "#lib/base/errors.ts";
import { asCorruption } from "./corruption.ts";
import type { HistoryRow, Statements } from "./tables.ts";

export interface ScrubLimits {
  rows: number;
  /** The approximate number of bytes to read. At least one row is read. */
  bytes: number;
}

export interface ScrubStep {
  /** The number of rows checked. */
  rows: number;
  /** The size of their values. */
  bytes: number;
  errors: FatalError[];
}

/** The checks throw if they find corruption. */
interface ScrubChecks {
  row(row: HistoryRow): void;
  /** See `KeyIndex.verifyBlock`. */
  block(key: string): string | undefined;
}

const noRows = { rows: [], bytes: 0, isLast: true };

/** Makes one pass. The store may change between the steps. */
export function* scrubStore(
  statements: Statements,
  checks: ScrubChecks,
  limits: ScrubLimits,
): Generator<ScrubStep, void> {
  for (let after = 0; ;) {
    const errors: FatalError[] = [];
    // If SQLite cannot read a page, the remaining rows are unreachable.
    const { rows, bytes, isLast } = attempt(errors, () => readRows(statements, after, limits)) ?? noRows;
    for (const row of rows) {
      attempt(errors, () => checks.row(row));
      after = Math.max(after + 1, row.id);
    }
    yield { rows: rows.length, bytes, errors };
    if (isLast) break;
  }
  for (let key: string | undefined = ""; key !== undefined;) {
    const errors: FatalError[] = [];
    const start: string = key;
    key = attempt(errors, () => checks.block(start));
    yield { rows: 0, bytes: 0, errors };
  }
}

/** The checks use the same statement, so they cannot run during the iteration. */
function readRows(
  statements: Statements,
  after: number,
  limits: ScrubLimits,
): { rows: HistoryRow[]; bytes: number; isLast: boolean } {
  const rows: HistoryRow[] = [];
  let bytes = 0;
  for (const row of statements.rowsAfter.iterate(after) as Iterable<HistoryRow>) {
    rows.push(row);
    // The row is not verified yet, so its columns may hold anything.
    bytes += Math.max(Number(row.size ?? row.value?.length), 0) || 0;
    if (rows.length >= limits.rows || bytes >= limits.bytes) return { rows, bytes, isLast: false };
  }
  return { rows, bytes, isLast: true };
}

function attempt<T>(errors: FatalError[], check: () => T): T | undefined {
  try {
    return check();
  } catch (error) {
    const corruption = asCorruption(error);
    if (corruption === undefined) throw error;
    errors.push(corruption);
    return undefined;
  }
}
