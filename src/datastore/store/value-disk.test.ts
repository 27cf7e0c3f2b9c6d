import assert from "node:assert/strict";
import fs, { mkdtempSync, readlinkSync, realpathSync, rmSync } from "node:fs";
import { open } from "node:fs/promises";
import type { FileHandle } from "node:fs/promises";
import { syncBuiltinESMExports } from "node:module";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { promisify } from "node:util";
import { FileValueDisk } from "./value-disk.ts";

for (const method of ["flush", "flushNow"] as const) {
  test(`the first ${method} of a new file also flushes its directories`, async (t) => {
    const parent = realpathSync(mkdtempSync(join(tmpdir(), "trivet-value-disk-")));
    const directory = join(parent, "values");
    const disk = new FileValueDisk(directory);
    const flushed: string[] = [];
    const record = (descriptor: number) => void flushed.push(readlinkSync(`/proc/self/fd/${descriptor}`));
    await using handle = await open(parent);
    t.mock.method(Object.getPrototypeOf(handle) as FileHandle, "sync", async function (this: FileHandle) {
      record(this.fd);
    });
    t.mock.method(fs, "fsyncSync", record);
    syncBuiltinESMExports();
    t.after(() => {
      t.mock.restoreAll();
      syncBuiltinESMExports();
      disk.close();
      rmSync(parent, { recursive: true });
    });
    for (const offset of [0, 1]) {
      disk.write(1, offset, [new Uint8Array(1)]);
      if (method === "flushNow") disk.flushNow([1]);
      else await promisify(disk.flush.bind(disk))([1]);
      assert.deepEqual(flushed, [directory, parent]);
    }
  });
}
