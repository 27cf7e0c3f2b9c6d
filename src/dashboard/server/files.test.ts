import assert from "node:assert/strict";
import { cpSync, mkdirSync, mkdtempDisposableSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import type { HttpRequest } from "#lib/base/http.ts";
import { temporaryDirectory } from "#lib/testing/temporary-directory.test-support.ts";
import { StaticFiles } from "./files.ts";
import { compilePage } from "./compile.ts";

const directory = temporaryDirectory();
const files = new StaticFiles(directory);
const page = await files.page(["https://192.0.2.2:16443"]);
const html = String(page.body as Buffer);
const referenced = [...html.matchAll(/(?:src|href)="([^"]+)"/g)].map(([, name]) => name!);
const [version] = referenced[0]!.split("/");
const parts = ["editor", "plot", "terminal"];
const script = async (name: string): Promise<string> => String(await read(`${version}/${name}.js`));

async function read(name: string, headers = {}): Promise<Buffer> {
  return (await files.file(name, { headers } as HttpRequest)).body as Buffer;
}

test("the page has no inline content, and its policy allows no source outside the cluster", () => {
  assert.doesNotMatch(html, /<style|\bstyle=|\bon\w+=|<script(?![^>]* src=)/);
  const policy = String(page.headers["content-security-policy"]);
  assert.match(
    policy,
    /^default-src 'none'; script-src 'self' https:\/\/192\.0\.2\.2:16443\/trivet\/dashboard\/;/,
  );
  assert.doesNotMatch(policy, /unsafe|\*|data:/);
});

test("the initial load has few, small files, and none of the large libraries", async () => {
  const gzipped = await Promise.all(referenced.map((name) => read(name, { "accept-encoding": "gzip" })));
  assert.ok(Buffer.concat(gzipped).length < 60_000 && referenced.length <= 3);
  assert.doesNotMatch(String(await read(referenced.at(-1)!)), /codemirror|xterm|uplot|node_modules\/yaml/);
});

test("the deferred views share the page's modules, and each part stands alone", async () => {
  const importsOf = async (name: string) =>
    [...(await script(name)).matchAll(/^import\b.*"(.+)";$/gm)].map(([, path]) => path);
  assert.deepEqual(await importsOf("later"), ["./main.js"]);
  for (const name of ["main", ...parts]) assert.deepEqual(await importsOf(name), [], name);
  assert.match(await script("main"), /import\("\.\/later\.js"\)/);
  for (const name of ["terminal", "plot"]) assert.ok((await read(`${version}/${name}.css`)).length > 0);
});

test("files that are not part of the page are not served", async () => {
  for (const name of [
    "../../etc/a.js",
    `${version}/../${referenced[0]}`,
    `${version}/style.css/a.js`,
    `${version}/src/dashboard/dashboard.js`,
  ])
    await assert.rejects(read(name), /no such file/, name);
});

test("the page contains neither Node's modules nor Valibot, even through other packages", async () => {
  assert.match(await script("main"), /^\/\/ src\/ops\//m);
  for (const name of ["main", "later", ...parts])
    assert.doesNotMatch(await script(name), /node_modules\/valibot|getBuiltinModule/, name);
});

test("an import of one of Node's modules fails the compilation", async () => {
  using tree = mkdtempDisposableSync(join(tmpdir(), "trivet-page-"));
  const copy = join(tree.path, "src/dashboard/page");
  cpSync(join(import.meta.dirname, "../page"), copy, { recursive: true });
  symlinkSync(join(import.meta.dirname, "../../../node_modules"), join(tree.path, "node_modules"));
  writeFileSync(join(copy, "main.ts"), 'import { hostname } from "node:os";\nhostname();');
  await assert.rejects(compilePage(tree.path, ".ts", join(tree.path, "out")), /node:os/);
});

test("the files of a bundle are served without compiling them again", async () => {
  using bundle = mkdtempDisposableSync(join(tmpdir(), "trivet-page-"));
  mkdirSync(join(bundle.path, "0123456789abcdef"));
  assert.equal(await new StaticFiles(bundle.path, true).version(), "0123456789abcdef");
});
