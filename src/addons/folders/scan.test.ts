import assert from "node:assert/strict";
import { chmodSync, mkdirSync, symlinkSync, writeFileSync } from "node:fs";
import { open } from "node:fs/promises";
import { join, relative } from "node:path";
import { test } from "node:test";
import { temporaryDirectory } from "#lib/testing/temporary-directory.test-support.ts";
import { scanFolder, withholdOpenFiles } from "./scan.ts";

test("files that another user can write or add are reported, and not listed", async (t) => {
  const folder = temporaryDirectory(t);
  mkdirSync(join(folder, "drop"));
  for (const name of ["own.yaml", "open.yaml", "drop/added.yaml"])
    writeFileSync(join(folder, name), "", { mode: 0o644 });
  symlinkSync("open.yaml", join(folder, "link.yaml"));
  chmodSync(join(folder, "open.yaml"), 0o666);
  chmodSync(join(folder, "drop"), 0o1777);
  const scan = async (): Promise<string[][]> => {
    const { files, problems } = await scanFolder(folder);
    return [files, problems].map((each) => [...each.keys()].map((path) => relative(folder, path)));
  };
  assert.deepEqual(await scan(), [["own.yaml"], ["drop", "link.yaml", "open.yaml"]]);
  chmodSync(folder, 0o777);
  assert.deepEqual(await scan(), [[], [""]]);
});

test("a file is withheld until its writer has closed it, whoever reads it", async (t) => {
  const path = join(temporaryDirectory(t), "a.yaml");
  await using writer = await open(path, "w", 0o644);
  await using _reader = await open(path);
  await writer.write("storage: 10");
  const scan = async (): Promise<string[][]> => {
    const listing = await scanFolder(path);
    await withholdOpenFiles(listing, () => true);
    return [[...listing.files.keys()], [...listing.problems.values()]];
  };
  assert.deepEqual(await scan(), [[], ["waiting for the process that writes the file to close it"]]);
  await writer.close();
  assert.deepEqual(await scan(), [[path], []]);
});
