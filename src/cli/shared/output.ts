/** Formats results for a terminal. Performs no I/O. */
import { escapeControls } from "#lib/base/control-characters.ts";

export function json(value: unknown): string {
  return JSON.stringify(value, undefined, 2);
}

/** Aligns the columns on the left. Lines have no trailing spaces, and each row is one line. */
export function table(header: string[], cells: string[][], gap = "  "): string {
  const rows = cells.map((row) => row.map(oneLine));
  const widths = header.map((title, column) =>
    Math.max(title.length, ...rows.map((row) => (row[column] ?? "").length)),
  );
  return [header, ...rows]
    .map((row) =>
      row
        .map((cell, column) => cell.padEnd(widths[column] ?? 0))
        .join(gap)
        .trimEnd(),
    )
    .join("\n");
}

/** Joins lines, and escapes the line breaks within each, so that untrusted text cannot forge a line. */
export function printable(lines: readonly string[]): string {
  return lines.map(oneLine).join("\n");
}

function oneLine(text: string): string {
  return escapeControls(text).replaceAll("\n", "\\n");
}
