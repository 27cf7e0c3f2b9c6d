/**
 * Lets Trivet's TypeScript run where npm has installed it: below node_modules, Node strips no types by itself. The
 * launcher has it loaded first into every thread and process. What is stripped is kept in the compile cache, so that a
 * node never loads the parser (`warm-up.ts`).
 */
const { createHash, randomUUID } = require("node:crypto");
const { mkdirSync, readFileSync, renameSync, writeFileSync } = require("node:fs");
const { registerHooks, stripTypeScriptTypes } = require("node:module");
const { join } = require("node:path");
const { pathToFileURL } = require("node:url");

const sources = pathToFileURL(join(__dirname, "../")).href;
const cache = join(__dirname, "../../node_modules/.cache/trivet/stripped");

// An older Node inherits this file when it runs a plugin of kubectl.
registerHooks?.({
  load(url, context, next) {
    if (!url.startsWith(sources) || !url.endsWith(".ts")) return next(url, context);
    return { format: "module", source: stripped(readFileSync(new URL(url))), shortCircuit: true };
  },
});

function stripped(source) {
  const path = join(cache, createHash("sha256").update(source).digest("hex"));
  try {
    return readFileSync(path, "utf8");
  } catch {
    return keep(path, stripTypeScriptTypes(source.toString()));
  }
}

function keep(path, code) {
  try {
    const temporary = join(cache, randomUUID());
    mkdirSync(cache, { recursive: true });
    writeFileSync(temporary, code, { flush: true });
    renameSync(temporary, path);
  } catch {
    // An installation that can't be written works without the cache.
  }
  return code;
}
