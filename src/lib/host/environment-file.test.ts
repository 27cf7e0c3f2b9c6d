import assert from "node:assert/strict";
import { mkdtempDisposableSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { readEnvironmentFile } from "./environment-file.ts";

function read(content: string | Buffer) {
  using directory = mkdtempDisposableSync(join(tmpdir(), "trivet-environment-"));
  writeFileSync(join(directory.path, "trivet"), content);
  return readEnvironmentFile(join(directory.path, "trivet"));
}

test("line ends, byte order marks, quotes and comments do not change the values", () => {
  for (const content of [
    "A=1\rB=x, y\r",
    "# proxies\r\nA=1\r\nB=x, y",
    "\uFEFFA=1\nB=x, y\n",
    Buffer.from("\uFEFFA=1\r\nB=x, y\r\n", "utf16le"),
    `export A="1" # one\n  B = 'x, y'\nexport B\n`,
    "A=0\nA=1\t# one\nB= x, y  \n",
  ])
    assert.deepEqual(read(content), { variables: { A: "1", B: "x, y" }, errors: [] }, String(content));
  assert.deepEqual(read("A= # none\nB=#1\nC=a#b").variables, { A: "", B: "#1", C: "a#b" });
});

test("a proxy's password arrives unchanged", () => {
  for (const password of ["p#ss", "pa$word", "a/b?c@d", "100%", "grün", "it's", "a;b=c", "a\\b"]) {
    const { variables } = read(`http_proxy=http://me:${password}@proxy:3128\nhttps_proxy=$http_proxy`);
    const url = new URL(variables["https_proxy"]!);
    assert.deepEqual([decodeURIComponent(url.password), url.host], [password, "proxy:3128"]);
  }
});

test("references are expanded outside single quotes", () => {
  assert.deepEqual(read(`A=1\nB="\${A}0,$A"\nC='$A'`).variables, { A: "1", B: "10,1", C: "$A" });
});

test("shell syntax is literal in single quotes", () => {
  const { variables } = read(`A='1 B=2; \\$x'\nB="1 C=2;"\nTRIVET_CONTAINERD="host"`);
  assert.deepEqual(variables, { A: "1 B=2; \\$x", B: "1 C=2;", TRIVET_CONTAINERD: "host" });
});

test("an invalid line is reported without its value, and the others apply", () => {
  for (const line of [
    "B secret",
    'B="secret',
    "B=$secret",
    "B=$(secret)",
    "B=`secret`",
    "B=“secret”",
    "B=„secret“",
    "B=\0",
    "export B=secret D=4",
    "B=secret; export B",
    "B=secret;",
    "B=secret\\",
    'B="http://me:\\$secret@proxy"',
    "TRIVET_CONTAINERD=secret",
    "TRIVET_CONTAINERD=Host",
  ]) {
    const { variables, errors } = read(`A=1\n${line}\nC=3`);
    assert.deepEqual(variables, { A: "1", C: "3" }, line);
    assert.match(errors.join("\n"), /^[^\n]*trivet:2: (?!.*secret).*$/);
  }
});
