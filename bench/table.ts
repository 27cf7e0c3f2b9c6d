/** Computes medians, and prints results as a Markdown table for docs/reference/performance.md. */
import { appendFileSync } from "node:fs";

export interface Table {
  title: string;
  header: string[];
  rows: string[][];
}

/** Names a file to which each printed table is also appended, as a line of JSON. */
export const tablesVariable = "TRIVET_BENCH_TABLES";

export function median(values: readonly number[]): number {
  const sorted = [...values].sort((a, b) => a - b);
  const middle = sorted.length >> 1;
  return sorted.length % 2 === 1
    ? (sorted[middle] ?? NaN)
    : ((sorted[middle - 1] ?? NaN) + (sorted[middle] ?? NaN)) / 2;
}

export function printTable(title: string, header: string[], rows: string[][]): void {
  const line = (cells: string[]): string => `| ${cells.join(" | ")} |`;
  console.log(`\n## ${title}\n`);
  console.log([line(header), line(header.map(() => "---")), ...rows.map(line)].join("\n"));
  const file = process.env[tablesVariable];
  if (file !== undefined) appendFileSync(file, `${JSON.stringify({ title, header, rows })}\n`);
}
