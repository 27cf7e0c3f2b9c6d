import assert from "node:assert/strict";
import fs, { readlinkSync } from "node:fs";
import { syncBuiltinESMExports } from "node:module";
import { join } from "node:path";
import { test } from "node:test";
import { promisify } from "node:util";
import { temporaryDirectory } from "#lib/testing/temporary-directory.test-support.ts";
import { FileDisk } from "./disk.ts";

const directory = temporaryDirectory();

test("a disk that becomes slow blocks the thread for only one flush", async (t) => {
  let [nowMs, flushMs] = [0, 0.1];
  t.mock.method(performance, "now", () => nowMs);
  const blocking = t.mock.method(fs, "fdatasyncSync", () => void (nowMs += flushMs));
  t.mock.method(fs, "fdatasync", (_descriptor: number, done: fs.NoParamCallback) => {
    nowMs += flushMs;
    queueMicrotask(() => done(null));
  });
  syncBuiltinESMExports();
  const file = new FileDisk(directory).open("segment");
  t.after(() => {
    file.close();
    t.mock.restoreAll();
    syncBuiltinESMExports();
  });
  const countBlockingFlushes = async (eachMs: number): Promise<number> => {
    flushMs = eachMs;
    blocking.mock.resetCalls();
    for (let count = 0; count < 50; count++) await promisify(file.flush.bind(file))();
    return blocking.mock.callCount();
  };
  assert.equal(await countBlockingFlushes(0.1), 49);
  assert.equal(await countBlockingFlushes(2000), 1);
  assert.ok((await countBlockingFlushes(0.1)) > 0, "a disk that is fast again skips the thread pool");
});

test("flushes the parent directory once when it creates the log directory", (t) => {
  const flushed: string[] = [];
  const { fsyncSync } = fs;
  t.mock.method(fs, "fsyncSync", (descriptor: number) => {
    flushed.push(readlinkSync(`/proc/self/fd/${descriptor}`));
    fsyncSync(descriptor);
  });
  syncBuiltinESMExports();
  t.after(() => {
    t.mock.restoreAll();
    syncBuiltinESMExports();
  });
  const log = join(directory, "log");
  const disk = new FileDisk(log);
  assert.deepEqual(flushed, [directory]);
  disk.open("a").close();
  assert.deepEqual(new FileDisk(log).list(), ["a"]);
  assert.deepEqual(flushed, [directory]);
});
