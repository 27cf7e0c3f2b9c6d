/**
 * Bundles the code of a running node. Each module has a fixed cost, and V8 keeps its text with all comments, so the
 * bundle saves a node 20 MB. Commands and helper processes are short-lived, and run from the source.
 *
 *   node build.ts DIRECTORY
 */
import { copyFileSync, mkdirSync, writeFileSync } from "node:fs";
import { SourceMap } from "node:module";
import type { SourceMapPayload, SourceMapping } from "node:module";
import { extname, join, relative, resolve } from "node:path";
import { rolldown } from "rolldown";
import * as filter from "rolldown/filter";
import type { OutputChunk, Plugin } from "rolldown";
import { compilePage } from "#dashboard/server/compile.ts";
import type { SourcePositions } from "./runtime.ts";

export interface BundleOptions {
  /** A checkout, or the tree of a package. */
  tree: string;
  /** That of the tree's modules. */
  extension: string;
  directory: string;
}

const entryPoints = { trivet: "src/main/trivet", thread: "src/datastore/replica/thread" };

export async function buildBundle(options: BundleOptions): Promise<void> {
  await bundleNode(options);
  await compilePage(options.tree, options.extension, join(options.directory, "dashboard"));
}

export async function bundleNode(options: BundleOptions): Promise<void> {
  await bundle(options, entryPoints);
}

/** A checkout omits this bundle, because each change of the source would take longer to reach a node. */
export async function bundleTestCluster(options: BundleOptions): Promise<void> {
  await bundle(options, { "test-cluster": "src/test-cluster/process-main" });
}

async function bundle(options: BundleOptions, entries: Record<string, string>): Promise<void> {
  const { tree, extension, directory } = options;
  mkdirSync(directory, { recursive: true });
  // Each thread has its own heap, so a shared chunk would only add code that one of them never runs.
  for (const [name, path] of Object.entries(entries)) {
    await using build = await rolldown({
      cwd: tree,
      input: { [name]: path + extension },
      platform: "node",
      tsconfig: false,
      preserveEntrySignatures: false,
      // The bundle runs only `trivet serve`.
      external: [`#cli/program${extension}`],
      checks: { pluginTimings: false },
      experimental: { attachDebugInfo: "none" },
      plugins: [ownModules(options, path)],
    });
    const { output } = await build.generate({
      dir: tree,
      entryFileNames: "[name].mjs",
      chunkFileNames: "[hash].mjs",
      comments: false,
      minify: {
        // With one statement per line, a table of lines can locate it.
        compress: { sequences: false, joinVars: false },
        // A single other character would double the memory of a chunk's text.
        codegen: { removeWhitespace: false, asciiOnly: true },
        mangle: { keepNames: true },
      },
      sourcemap: "hidden",
      sourcemapExcludeSources: true,
    });
    for (const chunk of output) if (chunk.type === "chunk") writeChunk(directory, chunk);
  }
}

/** Connects Trivet's modules to `runtime.ts`. */
function ownModules({ tree, extension, directory }: BundleOptions, entryPoint: string): Plugin {
  const runtime = join(tree, `src/main/bundle/runtime${extension}`);
  // The second import stays even if the first is unused.
  const imports = `import * as __bundle from ${JSON.stringify(runtime)}; import ${JSON.stringify(runtime)};`;
  const withRuntime = (code: string): string => `${code}\n${imports}`;
  const pathOf = (id: string): string | undefined =>
    id.startsWith(`${tree}/src/`) && id !== runtime ? relative(tree, id) : undefined;
  const isEntryPoint = new RegExp(`/${entryPoint}\\.`);
  return {
    name: "own-modules",
    // As a literal, JSON would be in memory three times: as text, as a template and as objects.
    load: {
      filter: { id: /\.json$/ },
      handler(id) {
        const name = pathOf(id)?.replaceAll("/", "-");
        if (name === undefined) return null;
        copyFileSync(id, join(directory, name));
        return { code: withRuntime(`export default __bundle.readJson("${name}");`), moduleType: "js" };
      },
    },
    transform: {
      filter: [filter.include(filter.or(filter.code("import.meta"), filter.id(isEntryPoint)))],
      handler(source, id) {
        const path = pathOf(id);
        if (path === undefined) return null;
        const code = source
          .replace(`new URL("./thread${extension}", import.meta.url)`, "__bundle.threadUrl")
          .replaceAll("import.meta.main", "false")
          .replaceAll("import.meta", `__bundle.importMetaOf("${path}")`);
        // No line has moved, so the change needs no source map.
        return { code: withRuntime(code), map: null };
      },
    },
  };
}

/** Writes the code without indentation, and the source position of each of its lines. */
function writeChunk(directory: string, { fileName, code, map }: OutputChunk): void {
  const sourceMap = map && new SourceMap(JSON.parse(map.toString()) as SourceMapPayload);
  const positions: SourcePositions = { sources: map?.sources.map(String) ?? [], lines: [] };
  const texts = code.split("\n");
  const importCount = texts.findIndex((text) => !text.startsWith("import "));
  const lines = texts.map((text, line) => {
    const indentation = text.search(/[^\t]|$/);
    const found: Partial<SourceMapping> = sourceMap?.findEntry(line, indentation) ?? {};
    const { generatedLine, generatedColumn, originalSource = "", originalLine = 0 } = found;
    positions.lines.push([positions.sources.indexOf(originalSource), originalLine + 1]);
    if (line < importCount) return withoutBuiltinImport(text);
    // Tabs in a template literal must stay. No mapping starts right after them, but one can start before them.
    return generatedLine === line && generatedColumn === indentation ? text.slice(indentation) : text;
  });
  writeFileSync(join(directory, fileName), lines.join("\n"));
  writeFileSync(join(directory, `${fileName}.json`), JSON.stringify(positions));
}

/**
 * An ES import of a built-in module evaluates all of its lazy exports, such as the ZIP reader of node:zlib. Chunks import
 * each other without cycles, so no code runs before these constants are set.
 */
function withoutBuiltinImport(line: string): string {
  const [, whole, names, module] =
    /^import (?:\* as )?(?:([\w$]+),? )?(?:\{ (.*) \} )?from ("node:[\w/]+");$/.exec(line) ?? [];
  if (module === undefined) return line;
  const targets = [whole, names && `{${names.replaceAll(" as ", ":")}}`].filter(Boolean);
  return `const ${targets.map((target) => `${target}=process.getBuiltinModule(${module})`).join()};`;
}

if (import.meta.main)
  await buildBundle({
    tree: resolve(import.meta.dirname, "../../.."),
    extension: extname(import.meta.filename),
    directory: process.argv[2]!,
  });
