/**
 * A Node.js module hook that speeds up startup by resolving imports between Trivet's source files without file system
 * access. Node.js would look up the package.json and real path of each file, which takes a third of the load time. The
 * `trivet` shell script preloads this file into every thread.
 */
import { readFileSync } from "node:fs";
import { registerHooks } from "node:module";

const sourceRoot = new URL("../", import.meta.url).href;
/** Release packages contain JavaScript, and Git clones contain TypeScript. */
const extension = import.meta.url.slice(-3);
const format = extension === ".js" ? "module" : "module-typescript";
/** Below node_modules, the hook in `strip-types.cjs` must load the TypeScript files. */
const readsSources = extension === ".js" || !sourceRoot.includes("/node_modules/");

registerHooks({
  resolve(specifier, context, next) {
    const { parentURL } = context;
    const isTrivetSource =
      /^[#.]/.test(specifier) && specifier.endsWith(extension) && parentURL?.startsWith(sourceRoot);
    if (!isTrivetSource) return next(specifier, context);
    const url = specifier.startsWith("#")
      ? sourceRoot + specifier.slice(1)
      : new URL(specifier, parentURL).href;
    return { url, format, shortCircuit: true };
  },
  // Node.js would read each file into a buffer and decode that, which is slower.
  load(url, context, next) {
    if (!readsSources || context.format !== format || !url.startsWith(sourceRoot)) return next(url, context);
    return { format, source: readFileSync(new URL(url), "utf8"), shortCircuit: true };
  },
});
