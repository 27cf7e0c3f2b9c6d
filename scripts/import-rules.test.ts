/** Checks that the import tables are complete and acyclic, and that the linter enforces them: a wrong pattern fails silently. */
import assert from "node:assert/strict";
import { cpSync, globSync, mkdtempDisposableSync, readFileSync, symlinkSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { writeFileAtomicSync } from "#lib/host/files.ts";
import { execute } from "#lib/host/subprocess.ts";
import { modules, packages, pureFolders } from "./import-rules.ts";

const root = join(import.meta.dirname, "..");
const sources = globSync("**/*.ts", { cwd: join(root, "src") }).filter(
  (file) => !/\.test(-support)?\.ts$/.test(file),
);
const contains = (folder: string, path: string) => `${path}/`.startsWith(`${folder}/`);

test("every source file belongs to a documented module", () => {
  assert.deepEqual(
    sources.filter((file) => !modules.some(({ name }) => contains(name, file))),
    [],
  );
});

test("a module imports only earlier modules that its package may import, and a pure module only pure ones", () => {
  for (const [index, module] of modules.entries()) {
    const parent = packages.find(({ name }) => contains(name, module.name))!;
    for (const name of module.mayImport) {
      const edge = `${module.name} imports ${name}`;
      const imported = modules.filter((each) => contains(name, each.name));
      assert.ok(imported.length > 0 && imported.every((each) => modules.indexOf(each) < index), edge);
      assert.ok(!module.isPure || imported.every(({ isPure }) => isPure), edge);
      assert.ok(
        [parent.name, ...parent.mayImport].some((allowed) => contains(allowed, name)),
        edge,
      );
    }
  }
});

test("the linter finds a deliberate violation of each rule", async () => {
  const importing = (name: string, from: string) => [
    `import { ${name} } from "${from}";\nexport const y = ${name};`,
    "no-restricted-imports",
  ];
  const violations = {
    "kube/kinds/upward": importing("x", "#apiserver/server/x.ts"),
    "kube/kinds/sibling": importing("x", "#kube/client/x.ts"),
    "kube/kinds/relative": importing("x", "../client/x.ts"),
    "kube/kinds/core/relative": importing("x", "../../client/x.ts"),
    "datastore/raft/impure": importing("readFileSync", "node:fs"),
    "datastore/raft/timer": ["setTimeout(() => undefined, 1);", "no-restricted-globals"],
    "cli/subprocess": importing("execFile", "node:child_process"),
    "cli/https": importing("request", "node:https"),
    "cli/http": importing("nodeHttp", "#lib/http/builtin.ts"),
    "lib/http/eager": importing("createServer", "node:http"),
    "cli/builtin": ['process.getBuiltinModule("node:http");', "no-restricted-properties"],
    "cli/fetch": ["export const y = fetch;", "no-restricted-globals"],
    "../scripts/upward": importing("x", "../e2e/harness/x.ts"),
    "main/a": ['import type { B } from "./b.ts";\nexport type A = B[];', "no-cycle"],
    "main/b": ['import type { A } from "./a.ts";\nexport type B = A[];', "no-cycle"],
    "main/floating": ["export async function f(): Promise<void> { f(); }", "no-floating-promises"],
    "main/long": [`export function f(): void {${"\nconsole.log();".repeat(100)}}`, "max-lines-per-function"],
  };
  using directory = mkdtempDisposableSync(join(tmpdir(), "trivet-lint-"));
  const settings = [
    "oxlint.config.ts",
    "scripts/import-rules.ts",
    "ARCHITECTURE.md",
    "src/*/README.md",
    "{tsconfig,package}.json",
  ];
  for (const file of globSync(settings, { cwd: root })) cpSync(join(root, file), join(directory.path, file));
  symlinkSync(join(root, "node_modules"), join(directory.path, "node_modules"));
  for (const [name, [text]] of Object.entries(violations))
    writeFileAtomicSync(join(directory.path, `src/${name}.ts`), text!);
  const oxlint = [join(root, "node_modules/.bin/oxlint"), "--type-aware", "--format=unix", "src", "scripts"];
  const { stdout } = await execute(process.execPath, oxlint, { cwd: directory.path });
  for (const [name, [, rule]] of Object.entries(violations))
    assert.match(stdout, new RegExp(`^${join("src", name)}\\.ts:.*${rule}`, "m"));
});

test("pure code has no promises, clocks or randomness", () => {
  for (const folder of pureFolders) {
    const files = sources.filter((file) => contains(folder, file));
    assert.notEqual(files.length, 0, folder);
    for (const file of files) {
      // These interfaces and the memory backend return promises because their callers wait; they do no I/O.
      const isPort = /^lib\/(base\/http|backend\/(backend|leases|pages|memory-backend))/.test(file);
      const text = readFileSync(join(root, "src", file), "utf8").replace(/\/\*[^]*?\*\/|\/\/.*/g, "");
      assert.ok(
        !/\bDate\.now\(|\bnew Date\(\)|\bMath\.random\(/.test(text),
        `${file} uses a clock or randomness`,
      );
      assert.ok(isPort || !/\basync\s+[\w#(]|\bawait\s|\bPromise[.<(]/.test(text), `${file} uses promises`);
    }
  }
});
