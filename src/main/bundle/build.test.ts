import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { cpSync, mkdirSync, mkdtempDisposableSync, readFileSync, globSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { test } from "node:test";
import { bundleNode } from "./build.ts";

const sources = {
  "main/trivet.ts": `
    import { Worker } from "node:worker_threads";
    import { threadUrl } from "../datastore/replica/start.ts";
    import data from "../data.json" with { type: "json" };

    // A comment, which the bundle drops.
    console.log(import.meta.dirname, import.meta.main, data.text, \`a
\tb
import { c } from "node:os";
\${process.argv.length}
\`);
    new Worker(threadUrl);`,
  "data.json": '{ "text": "é" }',
  "datastore/replica/start.ts": 'export const threadUrl = new URL("./thread.ts", import.meta.url);',
  "datastore/replica/thread.ts": '(await import("./lazy.ts")).failLoudly();',
  "datastore/replica/lazy.ts": `type Unused = string;

    export function failLoudly(): never {
      throw new Error("a bug");
    }`,
};

test("bundled modules find their files and their thread, and a stack names the source's lines", async () => {
  using directory = mkdtempDisposableSync(join(tmpdir(), "trivet [bundle] "));
  const tree = directory.path;
  for (const [path, text] of Object.entries(sources)) {
    mkdirSync(dirname(join(tree, "src", path)), { recursive: true });
    writeFileSync(join(tree, "src", path), text);
  }
  cpSync(join(import.meta.dirname, "runtime.ts"), join(tree, "src/main/bundle/runtime.ts"));
  await bundleNode({ tree, extension: ".ts", directory: join(tree, "bundle") });

  const { stdout, stderr } = spawnSync(process.execPath, [join(tree, "bundle/trivet.mjs")], {
    env: { TRIVET_ROOT: tree },
    encoding: "utf8",
  });
  assert.equal(stdout, `${tree}/src/main false é a\n\tb\nimport { c } from "node:os";\n2\n\n`);
  assert.ok(stderr.includes(`failLoudly (${tree}/src/datastore/replica/lazy.ts:4)`), stderr);
  for (const file of globSync("*.mjs", { cwd: join(tree, "bundle") }))
    assert.doesNotMatch(readFileSync(join(tree, "bundle", file), "utf8"), /\/\/ /);
});
