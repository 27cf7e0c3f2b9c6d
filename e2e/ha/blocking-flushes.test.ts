/**
 * Tests that a replica's thread does not wait for the disk, which would cost heartbeats. Only a preloaded library sees
 * the flushes that SQLite makes.
 */
import assert from "node:assert/strict";
import { mkdtempSync, realpathSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { run } from "#lib/host/subprocess.ts";
import { needs } from "#lib/testing/needs.test-support.ts";
import { findExecutable } from "#ops/service/preflight.ts";

const skip = !findExecutable("gcc") && needs.debianPackages;
const sources = join(import.meta.dirname, "blocking-flushes");

test("a replica starts and runs without synchronous flushes", { skip }, async (t) => {
  const directory = realpathSync(mkdtempSync(join(tmpdir(), "trivet-flushes-")));
  t.after(() => rmSync(directory, { recursive: true }));
  const library = join(directory, "trace.so");
  await run("gcc", ["-shared", "-fPIC", "-o", library, join(sources, "trace.c")]);
  const env = { LD_PRELOAD: library, FLUSH_TRACE: join(directory, "trace") };
  const args = [join(sources, "replica-process.ts"), directory];
  const output = await run(process.execPath, args, { env });
  const { bootstrap, ...steps } = JSON.parse(output) as Record<string, string[]>;
  assert.ok(bootstrap?.includes("stopped/state.db-wal"), "the library sees SQLite's flushes");
  assert.deepEqual(steps, {
    "start after a stop": [],
    "start after a kill": [],
    "new log segments and value files": [],
    defragmentation: [],
    "membership change": [],
    "snapshot transfer": [],
  });
});
