import assert from "node:assert/strict";
import { mkdirSync, mkdtempDisposableSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { readDropIns, startWithValidDropIns } from "./drop-ins.ts";

const files = (...paths: string[]) => paths.map((path) => ({ path, text: "" }));

test("drop-ins are read in order, and an unreadable one does not hide the others", async () => {
  using directory = mkdtempDisposableSync(join(tmpdir(), "trivet-drop-ins-"));
  const at = (name: string) => join(directory.path, name);
  for (const name of ["2.toml", "2.toml.bak"]) writeFileSync(at(name), "\uFEFFa = 1");
  mkdirSync(at("1.toml"));
  assert.deepEqual(await readDropIns(directory.path), [
    { path: at("1.toml"), readError: "not a regular file of at most 1 MiB" },
    { path: at("2.toml"), text: "a = 1" },
  ]);
  assert.deepEqual(await readDropIns(at("absent")), []);
});

for (const names of ["", "ab", "X", "Xa", "aX", "aXbX"])
  test(`containerd ends up running with the valid files of "${names}"`, async () => {
    let running: string | undefined;
    const errors = await startWithValidDropIns(files(...names.split("")), (dropIns) => {
      const tried = dropIns.map(({ path }) => path).join("");
      running = tried.includes("X") ? undefined : tried;
      return running === undefined ? Promise.reject(new Error("invalid")) : Promise.resolve();
    });
    assert.equal(running, names.replaceAll("X", ""));
    assert.deepEqual(
      errors,
      Array.from(names.matchAll(/X/g), () => "X: invalid"),
    );
  });

test("a failure that also occurs without drop-ins is not blamed on them", async () => {
  await assert.rejects(
    startWithValidDropIns(files("a"), () => Promise.reject(new Error("no space"))),
    /no space/,
  );
});
