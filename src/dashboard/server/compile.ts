/**
 * Compiles the dashboard's TypeScript in `page/` for the browser. The overview is one bundle, and all other views are a
 * second one. The large libraries remain separate modules. Nothing is minified, so the browser's debugger shows the
 * source.
 */
import { readdirSync, readFileSync } from "node:fs";
import { findPackageJSON, isBuiltin, stripTypeScriptTypes } from "node:module";
import { dirname, join, relative } from "node:path";
import type { Module } from "./bundle.ts";
import { bundleModules } from "./bundle.ts";

/** The modules of one output file, before types are stripped. Several modules form a bundle. */
export type Source = (Module & { hasTypes: boolean })[];

type Exports = string | { [condition: string]: Exports | undefined };

const root = join(import.meta.dirname, "../../..");
const page = join(import.meta.dirname, "../page");
const entry = join(page, "main.ts");
const deferredEntry = join(page, "later.ts");
const mainName = "main.js";
const libraryStyleSheets = {
  "terminal.css": "@xterm/xterm/css/xterm.css",
  "plot.css": "uplot/dist/uPlot.min.css",
};

/**
 * A statement starts a line or, in minified code, follows another statement. Comment lines do not match, because they
 * start with a slash or star.
 */
const staticImport =
  /((?:^|(?<=[;}]))(?:import(?! type\b)|export(?! type\b))\s*(?:[\w$\s,*{}]+?\bfrom\s*)?)(["'])([^"'\n]+)\2/gm;
/** Only Trivet's own modules use dynamic imports. */
const dynamicImport = /(?<!typeof )(\bimport\()(")([^"\n]+)\2/g;

/**
 * Returns the sources by served file name. This is fast: types are stripped in a separate step, and only if a source
 * has changed.
 */
export function readSources(): Map<string, Source> {
  const files = new Map<string, Source>();
  const [bundled, unbundled] = [new Set<string>(), new Set<string>()];
  function withImports(path: string): Source {
    if (bundled.has(path)) return [];
    bundled.add(path);
    const dependencies: Source = [];
    const module = readModule(path, (target, isStatic) => {
      if (isStatic) dependencies.push(...withImports(target));
      else if (target !== deferredEntry) unbundled.add(target);
      return isStatic
        ? servedName(target)
        : `./${target === deferredEntry ? "later.js" : servedName(target)}`;
    });
    return [...dependencies, module];
  }
  files.set(mainName, withImports(entry));
  files.set("later.js", withImports(deferredEntry));
  for (const path of unbundled) {
    const module = readModule(path, (target) => {
      unbundled.add(target);
      return `./${relative(dirname(servedName(path)), servedName(target))}`;
    });
    files.set(module.name, [module]);
  }

  const addAsset = (name: string, ...paths: string[]) =>
    files.set(name, [
      { name, text: paths.map((path) => readFileSync(path, "utf8")).join("\n"), hasTypes: false },
    ]);
  const styles = join(page, "styles");
  addAsset(
    "style.css",
    ...readdirSync(styles)
      .toSorted()
      .map((name) => join(styles, name)),
  );
  addAsset("icon.svg", join(page, "icon.svg"));
  for (const [name, specifier] of Object.entries(libraryStyleSheets))
    addAsset(name, resolve(specifier, entry));
  return files;
}

export function compileForBrowser(source: Source): string {
  const modules = source.map(({ name, text, hasTypes }) => ({
    name,
    text: hasTypes ? stripTypes(text) : text,
  }));
  return modules.length === 1 ? modules[0]!.text : bundleModules(modules, `./${mainName}`);
}

/** Node replaces types with spaces, at the same offsets. This drops the resulting gaps and blank lines. */
function stripTypes(source: string): string {
  return stripTypeScriptTypes(source)
    .replace(/(?<=\S) +(?=[ ,;()])/g, (spaces, offset: number) =>
      source.startsWith(spaces, offset) ? spaces : "",
    )
    .replace(/^ +\n/gm, "");
}

/** Reads a module and rewrites its imports. `specifierFor` maps the path of an imported module to the new specifier. */
function readModule(
  path: string,
  specifierFor: (target: string, isStatic: boolean) => string,
): Source[number] {
  const link = (isStatic: boolean) => (_: string, head: string, quote: string, specifier: string) =>
    head + quote + specifierFor(resolve(specifier, path), isStatic) + quote;
  const linked = readFileSync(path, "utf8").replaceAll(staticImport, link(true));
  const text = isTrivetSource(path) ? linked.replaceAll(dynamicImport, link(false)) : linked;
  return { name: servedName(path), text, hasTypes: path.endsWith(".ts") };
}

/** Checks the path prefix, because Trivet itself may be installed under node_modules, next to its dependencies. */
function isTrivetSource(path: string): boolean {
  return path.startsWith(join(root, "src/"));
}

function servedName(path: string): string {
  const name = isTrivetSource(path) ? relative(root, path) : `lib/${path.split("/node_modules/").at(-1)}`;
  return name.replace(/\.(ts|mjs)$/, ".js");
}

/** Resolves an import for the browser. Node's resolver would select a package's Node build. */
function resolve(specifier: string, importer: string): string {
  if (specifier.startsWith(".")) return join(dirname(importer), specifier);
  if (specifier.startsWith("#")) return join(root, "src", specifier.slice(1));
  if (isBuiltin(specifier)) throw new Error(`${importer} is served to the browser, but imports ${specifier}`);
  const [, name = "", rest = ""] = /^((?:@[^/]+\/)?[^/]+)(.*)$/.exec(specifier) ?? [];
  const manifestPath = findPackageJSON(name, importer) ?? "";
  const { exports, module } = JSON.parse(readFileSync(manifestPath, "utf8")) as Record<string, Exports>;
  let target = typeof exports === "object" ? (exports[`.${rest}`] ?? exports) : rest || (exports ?? module);
  while (typeof target === "object") target = target["browser"] ?? target["import"] ?? target["default"];
  if (target === undefined) throw new Error(`${specifier} has no module for browsers`);
  return join(dirname(manifestPath), target);
}
