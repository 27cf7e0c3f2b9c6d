/**
 * Lets Trivet's TypeScript run from an npm installation, because Node does not strip types under node_modules. The
 * launcher preloads this file into every thread and process. Stripped sources are cached, because loading the parser is
 * slow.
 */
const { createHash, randomUUID } = require("node:crypto");
const { mkdirSync, readFileSync, renameSync, writeFileSync } = require("node:fs");
const { registerHooks, stripTypeScriptTypes } = require("node:module");
const { join } = require("node:path");
const { pathToFileURL } = require("node:url");

const sources = pathToFileURL(join(__dirname, "../")).href;
const cache = join(__dirname, "../../node_modules/.cache/trivet/stripped");

// A kubectl plugin may inherit this preload and run on an older Node, which has no registerHooks.
registerHooks?.({
  load(url, context, next) {
    if (!url.startsWith(sources) || !url.endsWith(".ts")) return next(url, context);
    return { format: "module", source: stripTypes(readFileSync(new URL(url))), shortCircuit: true };
  },
});

function stripTypes(source) {
  const path = join(cache, createHash("sha256").update(source).digest("hex"));
  try {
    return readFileSync(path, "utf8");
  } catch {
    return writeCache(path, stripTypeScriptTypes(source.toString()));
  }
}

function writeCache(path, code) {
  try {
    const temporary = join(cache, randomUUID());
    mkdirSync(cache, { recursive: true });
    writeFileSync(temporary, code, { flush: true });
    renameSync(temporary, path);
  } catch {
    // A read-only installation works without the cache.
  }
  return code;
}
