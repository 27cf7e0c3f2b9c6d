import assert from "node:assert/strict";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join, posix } from "node:path";
import { after, test } from "node:test";
import type { HttpRequest } from "#lib/base/http.ts";
import { StaticFiles } from "./files.ts";
import { compileForBrowser, readSources } from "./compile.ts";

const directory = mkdtempSync(join(tmpdir(), "trivet-dashboard-"));
after(() => rmSync(directory, { recursive: true }));
const files = new StaticFiles(directory);
const page = await files.page(["https://192.0.2.2:16443"]);
const html = String(page.body as Buffer);
const referenced = [...html.matchAll(/(?:src|href)="([^"]+)"/g)].map(([, name]) => name!);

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
  assert.doesNotMatch(String(await read(referenced.at(-1)!)), /codemirror|xterm|uplot|lib_yaml/);
});

test("types leave no gaps, and strings keep their spaces", () => {
  const text = 'const a: "é…😀" = f<T>(b as B, "  ,  ");';
  assert.match(compileForBrowser([{ name: "a", text, hasTypes: true }]), /= f\(b, " {2}, {2}"\);$/);
});

test("every module that the page can reach is served", async () => {
  const found = new Set(referenced.filter((name) => name.endsWith(".js")));
  for (const name of found)
    for (const [, path] of String(await read(name)).matchAll(
      /(?:^(?:import|export|\}).*\bfrom ?|\bimport\()["']([^"']+)["']/gm,
    )) {
      assert.match(path!, /^\./, name);
      found.add(posix.join(name, "..", path!));
    }
  for (const library of ["@xterm/xterm", "uplot", "@lezer/lr", "yaml/browser"])
    assert.ok([...found].join().includes(library), library);
});

test("files that are not part of the page are not served", async () => {
  const [version] = referenced[0]!.split("/");
  for (const name of [
    "../../etc/a.js",
    `${version}/../${referenced[0]}`,
    `${version}/style.css/a.js`,
    `${version}/src/dashboard/dashboard.js`,
  ])
    await assert.rejects(read(name), /no such file/, name);
});

test("the page imports neither Node's modules nor Valibot, even through other packages", () => {
  // readSources throws if a module imports one of Node's.
  const modules = [...readSources().values()].flat();
  assert.ok(modules.some(({ name }) => name.startsWith("src/ops/")));
  const offenders = modules.filter(({ text }) => /lib\/valibot\/|getBuiltinModule/.test(text));
  assert.deepEqual(
    offenders.map(({ name }) => name),
    [],
  );
});
