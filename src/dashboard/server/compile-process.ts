/**
 * Compiles the dashboard's browser code into gzipped files under the given directory, and prints their version. The
 * version is a content hash. It names their folder, is part of their URLs, and is the same on all nodes of one release.
 *
 * `files.ts` runs this as a separate process, because a process cannot unload Node's TypeScript parser.
 */
import { createHash } from "node:crypto";
import { existsSync, mkdirSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { gzipSync } from "node:zlib";
import { compileForBrowser, readSources } from "./compile.ts";

const directory = process.argv[2]!;
const files = readSources();
const version = createHash("sha256")
  .update(JSON.stringify([...files]))
  .digest("hex")
  .slice(0, 16);
if (!existsSync(join(directory, version))) {
  rmSync(directory, { recursive: true, force: true });
  for (const [name, source] of files) {
    const path = join(directory, "new", name);
    mkdirSync(dirname(path), { recursive: true });
    writeFileSync(path, gzipSync(compileForBrowser(source)), { flush: true });
  }
  renameSync(join(directory, "new"), join(directory, version));
}
console.log(version);
