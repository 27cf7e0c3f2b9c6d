import assert from "node:assert/strict";
import { mkdir, mkdtemp, readFile, readdir, readlink, rm, stat, symlink } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { createFifo, createEscapeFixture } from "#lib/host/escape-fixture.test-support.ts";
import { writeFilesAtomically } from "./atomic-writer.ts";

const filesOf = (files: Record<string, string>) =>
  new Map(Object.entries(files).map(([path, text]) => [path, { data: Buffer.from(text), mode: 0o640 }]));

test("an update swaps all files atomically and removes the old generation", async () => {
  const dir = await mkdtemp(join(tmpdir(), "atomic-"));
  assert.equal(await writeFilesAtomically(dir, filesOf({ a: "1", "deep/b": "2" }), undefined), true);
  assert.equal(await readFile(join(dir, "deep/b"), "utf8"), "2");
  assert.equal((await stat(join(dir, "a"))).mode & 0o777, 0o640);
  const first = await readlink(join(dir, "..data"));
  assert.equal(await writeFilesAtomically(dir, filesOf({ a: "1", "deep/b": "2" }), undefined), false);
  assert.equal(await readlink(join(dir, "..data")), first);
  assert.equal(await writeFilesAtomically(dir, filesOf({ a: "3", c: "4" }), undefined), true);
  assert.equal(await readFile(join(dir, "a"), "utf8"), "3");
  const names = (await readdir(dir)).filter((name) => !name.startsWith("..2"));
  assert.deepEqual(names.sort(), ["..data", "a", "c"]);
  assert.equal((await readdir(dir)).length, 4);
  await rm(dir, { recursive: true });
});

const blockers: Record<string, (path: string, outside: string) => unknown> = {
  "a relative link": (path) => symlink("../outside", path),
  "an absolute link": (path, outside) => symlink(outside, path),
  "a FIFO": createFifo,
  "a directory": (path) => mkdir(join(path, "full"), { recursive: true }),
};

for (const [kind, create] of Object.entries(blockers))
  test(`${kind} at one of the writer's paths is replaced, not followed`, async (t) => {
    const { inside, outside } = await createEscapeFixture(t);
    await writeFilesAtomically(inside, filesOf({ precious: "first" }), undefined);
    for (const entry of ["..data", "..data_tmp", "GENERATION", "GENERATION/precious"]) {
      const path = join(inside, entry.replace("GENERATION", await readlink(join(inside, "..data"))));
      await rm(path, { recursive: true, force: true });
      await create(path, outside);
      await writeFilesAtomically(inside, filesOf({ precious: entry }), undefined);
      assert.equal(await readFile(join(inside, "precious"), "utf8"), entry);
      assert.equal((await readdir(inside)).length, 3);
    }
  });

test("keeps mount points, and completes an interrupted write", async (t) => {
  const { inside } = await createEscapeFixture(t);
  const files = filesOf({ "deep/a": "1" });
  await writeFilesAtomically(inside, files, undefined);
  for (const name of ["point", "deep/point", "..2026_01_01_00_00_00_000_1"]) await mkdir(join(inside, name));
  await rm(join(inside, "deep"));
  assert.equal(await writeFilesAtomically(inside, files, undefined), false);
  assert.deepEqual((await readdir(inside)).sort(), [
    await readlink(join(inside, "..data")),
    "..data",
    "deep",
    "point",
  ]);
});

test("file modes ignore the umask, and a stricter mode triggers a rewrite", async (t) => {
  const { inside } = await createEscapeFixture(t);
  const umask = process.umask(0o077);
  t.after(() => process.umask(umask));
  const modesAfter = async (mode: number, group?: number) => {
    await writeFilesAtomically(inside, new Map([["deep/a", { data: Buffer.from("1"), mode }]]), group);
    return Promise.all(
      [".", "..data", "deep", "deep/a"].map(async (path) => (await stat(join(inside, path))).mode & 0o7777),
    );
  };
  assert.deepEqual(await modesAfter(0o644), [0o755, 0o755, 0o755, 0o644]);
  assert.deepEqual(await modesAfter(0o600), [0o755, 0o755, 0o755, 0o600]);
  assert.deepEqual(await modesAfter(0o600, process.getgid!()), [0o2755, 0o2755, 0o2755, 0o640]);
});
