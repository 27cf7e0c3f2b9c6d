/** Filters and sorts table rows. Pure. */
import type { ObjectMeta } from "#kube/kinds/object.ts";
import { quantityValue } from "#kube/kinds/quantity.ts";

interface FilterableRow {
  metadata: ObjectMeta;
  cells: readonly unknown[];
}

const collator = new Intl.Collator("en", { numeric: true });
const unitSeconds: Readonly<Record<string, number>> = { s: 1, m: 60, h: 3600, d: 86_400, y: 31_536_000 };
const searchTexts = new WeakMap<FilterableRow, string>();

/**
 * Every word of the filter must match. `key=value` and `key!=value` test a label. Any other word must be a substring of
 * the name, a cell or a label.
 */
export function createRowMatcher(filter: string): (row: FilterableRow) => boolean {
  const tests = filter
    .split(/[\s,]+/)
    .filter(Boolean)
    .map((word) => {
      const [, key, operator, value] = /^([^=!]+)(!?=)=?(.+)$/.exec(word) ?? [];
      const lower = word.toLowerCase();
      return key === undefined
        ? (row: FilterableRow) => searchTextOf(row).includes(lower)
        : (row: FilterableRow) => (row.metadata.labels?.[key] === value) === (operator === "=");
    });
  return (row) => tests.every((test) => test(row));
}

function searchTextOf(row: FilterableRow): string {
  let text = searchTexts.get(row);
  if (text === undefined) {
    const { namespace, name, labels = {} } = row.metadata;
    const labelTexts = Object.entries(labels).map(([key, value]) => `${key}=${value}`);
    text = [`${namespace ?? ""}/${name}`, ...row.cells.map(cellText), ...labelTexts].join(" ").toLowerCase();
    searchTexts.set(row, text);
  }
  return text;
}

export function cellText(cell: unknown): string {
  return typeof cell === "string" ? cell : cell === null || cell === undefined ? "" : JSON.stringify(cell);
}

/** Parses a kubectl duration such as "3d4h". Returns undefined for any other text. */
export function durationMs(text: string): number | undefined {
  if (!/^(\d+[smhdy]){1,2}$/.test(text)) return undefined;
  return [...text.matchAll(/(\d+)(\w)/g)].reduce(
    (sum, [, count, unit]) => sum + 1000 * Number(count) * unitSeconds[unit!]!,
    0,
  );
}

/**
 * Sorts in natural order: numbers within strings and sizes such as "10Gi" are compared numerically. Ties are broken by
 * key.
 */
export function sortedBy<T>(
  rows: readonly T[],
  valueOf: (row: T) => string | number,
  keyOf: (row: T) => string,
  isDescending: boolean,
): T[] {
  const compare = (a: string | number, b: string | number) =>
    a === b
      ? 0
      : typeof a === "number" && typeof b === "number"
        ? a - b
        : collator.compare(String(a), String(b));
  return rows
    .map((row) => ({ row, value: sizeOf(valueOf(row)) }))
    .sort(
      (a, b) => (isDescending ? -1 : 1) * compare(a.value, b.value) || compare(keyOf(a.row), keyOf(b.row)),
    )
    .map(({ row }) => row);
}

function sizeOf(value: string | number): string | number {
  return typeof value === "string" && /^\d+(\.\d+)?([KMGTP]i|[kMGTP])$/.test(value)
    ? quantityValue(value)
    : value;
}

/**
 * Returns `rows` in their previous order, followed by the new rows. Nearly sorted input can then be sorted in one pass.
 */
export function inPreviousOrder<T>(previous: readonly T[], rows: readonly T[]): T[] {
  const added = new Set(rows);
  return [...previous.filter((row) => added.delete(row)), ...added];
}
