/** Combines the tables of several runs of a benchmark. */
import { median } from "./table.ts";
import type { Table } from "./table.ts";

/** A hyphen within a name or a range is not a sign. */
const numberPattern = /(?:(?<!\w)-)?\d+(?:,\d{3})*(?:\.\d+)?/g;

/** Takes each run's tables, in the order of printing. Returns them with the median of each number in each cell. */
export function medianTables(runs: readonly (readonly Table[])[]): Table[] {
  return (runs[0] ?? []).map(({ title, header, rows }, table) => ({
    title: `${title}: medians of ${runs.length} runs`,
    header,
    rows: rows.map((cells, row) =>
      cells.map((_, column) => medianCell(runs.map((run) => run[table]?.rows[row]?.[column] ?? "missing"))),
    ),
  }));
}

/** Lists all cells if they differ in more than their numbers, for example in a unit. */
function medianCell(cells: readonly string[]): string {
  if (new Set(cells).size === 1) return cells[0]!;
  if (new Set(cells.map((cell) => cell.replaceAll(numberPattern, "0"))).size > 1) return cells.join("; ");
  const numbers = cells.map((cell) => cell.replaceAll(/(?<=\d),(?=\d{3})/g, "").match(numberPattern) ?? []);
  let position = 0;
  return cells[0]!.replaceAll(numberPattern, (first) => {
    const index = position++;
    return median(numbers.map((each) => Number(each[index]))).toFixed(first.split(".")[1]?.length ?? 0);
  });
}
