import assert from "node:assert/strict";
import { readdir, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { test } from "node:test";
import { temporaryDirectory } from "#lib/testing/temporary-directory.test-support.ts";
import type { RuntimeImage } from "../cri/messages.ts";
import { PullRecords } from "./pull-records.ts";
import type { PullRecordsOptions } from "./pull-records.ts";

test("an image with a damaged record is pulled again, which repairs the record", async (t) => {
  const directory = temporaryDirectory(t);
  const [name, id] = ["r.example/app:1", "sha256:1"];
  const records = new PullRecords({
    directory,
    settings: () => ({}) as ReturnType<PullRecordsOptions["settings"]>,
    isEnabledByDefault: async () => true,
    imageIds: async () => [id],
  });
  const image = { id, repoTags: [name], repoDigests: [] } as unknown as RuntimeImage;
  const admits = () => records.admits(name, image, async () => ["login"]);
  const pull = () => records.recordPull(name, async () => ({ id, proofs: ["login"] }));
  await pull();
  for (const file of await readdir(join(directory, "pulled")))
    await writeFile(join(directory, "pulled", file), "");
  assert.equal(await admits(), false);
  await pull();
  assert.equal(await admits(), true);
});
