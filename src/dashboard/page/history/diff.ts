/** Renders the lines of an object diff, and highlights removed and added values. */
import type { View } from "../html.ts";
import { tags } from "../html.ts";

const { del, div, ins, span } = tags;
/** Matches "path: old -> new". Values are JSON, so an arrow inside a string is not the separator. */
const changedField = /^(\S+(?: \(order\))?): ("(?:[^"\\]|\\.)*"|.*?) -> (.*)$/;

export function renderDiff(lines: readonly string[]): View {
  return div(
    ".difference",
    lines.map((line) => {
      if (line.startsWith("  + ")) return div({}, ins({}, line.slice(2)));
      if (line.startsWith("  - ")) return div({}, del({}, line.slice(2)));
      const [, path, before, after] = changedField.exec(line) ?? [];
      return path === undefined
        ? div({}, line)
        : div({}, span({}, `${path}: `), del({}, before), " → ", ins({}, after));
    }),
  );
}
