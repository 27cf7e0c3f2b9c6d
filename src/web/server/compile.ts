/**
 * Turns the page's source into what a browser gets: each module that the entry reaches, without its types and with
 * relative paths for what it imports. Nothing is bundled or minified, so the browser's debugger shows the source.
 */
import { readdirSync, readFileSync } from "node:fs";
import { findPackageJSON, stripTypeScriptTypes } from "node:module";
import { dirname, join, relative } from "node:path";

export interface Sources {
  /** By the name under which it is served. */
  files: Map<string, { text: string; hasTypes: boolean }>;
  /** The modules of the first view, the entry first. */
  first: string[];
}

type Exports = string | { [condition: string]: Exports | undefined };

const root = join(import.meta.dirname, "../../..");
const page = join(import.meta.dirname, "../page");
const entry = join(page, "main.ts");
const librarySheets = {
  "terminal.css": "@xterm/xterm/css/xterm.css",
  "plot.css": "uplot/dist/uPlot.min.css",
};

/** A statement begins a line or, in minified code, follows another. Comments' lines begin with slashes or stars. */
const staticImport =
  /((?:^|(?<=[;}]))(?:import(?! type\b)|export(?! type\b))\s*(?:[\w$\s,*{}]+?\bfrom\s*)?)(["'])([^"'\n]+)\2/gm;
/** Only Trivet's own modules have these. */
const dynamicImport = /(?<!typeof )(\bimport\()(")([^"\n]+)\2/g;

/** Quick: types are stripped apart, and only when something has changed. */
export function readSources(): Sources {
  const files: Sources["files"] = new Map();
  const [now, later] = [new Set([entry]), new Set<string>()];
  function read(path: string, found: Set<string>): void {
    const link = (into: Set<string>) => (_: string, head: string, quote: string, specifier: string) => {
      const target = resolve(specifier, path);
      into.add(target);
      return `${head}${quote}./${relative(dirname(servedName(path)), servedName(target))}${quote}`;
    };
    const linked = readFileSync(path, "utf8").replaceAll(staticImport, link(found));
    const text = isOwn(path) ? linked.replaceAll(dynamicImport, link(later)) : linked;
    files.set(servedName(path), { text, hasTypes: path.endsWith(".ts") });
  }
  for (const path of now) read(path, now);
  for (const path of later) if (!now.has(path)) read(path, later);

  const plain = (name: string, ...paths: string[]) =>
    files.set(name, { text: paths.map((path) => readFileSync(path, "utf8")).join("\n"), hasTypes: false });
  const styles = join(page, "styles");
  plain(
    "style.css",
    ...readdirSync(styles)
      .toSorted()
      .map((name) => join(styles, name)),
  );
  plain("icon.svg", join(page, "icon.svg"));
  for (const [name, specifier] of Object.entries(librarySheets)) plain(name, resolve(specifier, entry));
  return { files, first: [...now].map(servedName) };
}

export function forBrowser({ text, hasTypes }: { text: string; hasTypes: boolean }): string {
  return hasTypes ? stripTypeScriptTypes(text) : text;
}

/** Trivet itself may lie below node_modules, and its libraries beside it. */
function isOwn(path: string): boolean {
  return path.startsWith(join(root, "src/"));
}

function servedName(path: string): string {
  const name = isOwn(path) ? relative(root, path) : `lib/${path.split("/node_modules/").at(-1)}`;
  return name.replace(/\.(ts|mjs)$/, ".js");
}

/** Node's own resolution would choose a package's files for Node. */
function resolve(specifier: string, importer: string): string {
  if (specifier.startsWith(".")) return join(dirname(importer), specifier);
  if (specifier.startsWith("#")) return join(root, "src", specifier.slice(1));
  const [, name = "", rest = ""] = /^((?:@[^/]+\/)?[^/]+)(.*)$/.exec(specifier) ?? [];
  const manifestPath = findPackageJSON(name, importer) ?? "";
  const { exports, module } = JSON.parse(readFileSync(manifestPath, "utf8")) as Record<string, Exports>;
  let target = typeof exports === "object" ? (exports[`.${rest}`] ?? exports) : rest || (exports ?? module);
  while (typeof target === "object") target = target["browser"] ?? target["import"] ?? target["default"];
  if (target === undefined) throw new Error(`${specifier} has no module for browsers`);
  return join(dirname(manifestPath), target);
}
