/** The part of the bundle that relates it to the source: the files of its modules, and positions in stack traces. */
import { readFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { pathToFileURL } from "node:url";

/** For each line of a chunk, the index of its source file and the line in that file. */
export interface SourcePositions {
  sources: string[];
  lines: [source: number, line: number][];
}

/** The launcher sets this to its own directory. */
const tree = process.env["TRIVET_ROOT"]!;
const bundleUrl = new URL(".", import.meta.url).href;

export const threadUrl = new URL("thread.mjs", bundleUrl);

/** Replaces `import.meta` in the module with this path. */
export function importMetaOf(path: string): Pick<ImportMeta, "dirname" | "url"> {
  return { dirname: dirname(join(tree, path)), url: pathToFileURL(join(tree, path)).href };
}

export function readJson(name: string): unknown {
  return JSON.parse(readFileSync(new URL(name, bundleUrl), "utf8"));
}

// V8 formats a stack only when it is read, which is rare. Node's source maps would always be in memory.
const formatStack = Error.prepareStackTrace.bind(Error);
const bundlePosition = new RegExp(String.raw`${RegExp.escape(bundleUrl)}([\w-]+\.mjs):(\d+):\d+`, "g");
Error.prepareStackTrace = (error, frames) =>
  String(formatStack(error, frames)).replaceAll(bundlePosition, (position, chunk: string, line: string) => {
    try {
      const { sources, lines } = readJson(`${chunk}.json`) as SourcePositions;
      const [source, sourceLine] = lines[Number(line) - 1]!;
      return `${join(tree, sources[source]!)}:${sourceLine}`;
    } catch {
      // The error may be that no file can be opened.
      return position;
    }
  });
