import assert from "node:assert/strict";
import { chmodSync, mkdirSync, symlinkSync, writeFileSync } from "node:fs";
import { join, relative } from "node:path";
import { test } from "node:test";
import { temporaryDirectory } from "#lib/testing/temporary-directory.test-support.ts";
import { scanFolder } from "./scan.ts";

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
