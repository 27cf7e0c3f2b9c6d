/**
 * A script that fills the Node.js compile cache by loading every module that `trivet serve` may use, and then exits.
 * One uncached module makes Node.js load its TypeScript parser into that thread, which costs about 20 MB until the
 * process exits. So this script follows the lazy imports of each module that it loads.
 */
import { readFileSync } from "node:fs";
import { registerHooks } from "node:module";

const sources = new URL("../", import.meta.url).href;
const lazyImport = /\bimport\(\s*"([^"]+)"/g;

/** The URLs of Trivet's own modules. The loop below also visits those that it adds. */
const loaded = new Set<string>();
registerHooks({
  resolve(specifier, context, next) {
    const resolved = next(specifier, context);
    if (resolved.url.startsWith(sources)) loaded.add(resolved.url);
    return resolved;
  },
});

// The entry points of a node, of its child processes, and of its replica thread, which throws in the main thread.
await import("#cli/program.ts");
await import("./serve.ts");
await import("./dashboard-process.ts");
await import("#cluster/pki/signing.ts");
await import("#datastore/replica/thread.ts").catch(() => undefined);

for (const url of loaded) {
  // Only the commands in `cli/node` run with a node's V8 flags, for which this cache is valid.
  if (url.startsWith(`${sources}cli/`) && !url.startsWith(`${sources}cli/node/`)) continue;
  for (const [, specifier = ""] of readFileSync(new URL(url), "utf8").matchAll(lazyImport))
    await import(specifier.startsWith(".") ? new URL(specifier, url).href : specifier);
}
