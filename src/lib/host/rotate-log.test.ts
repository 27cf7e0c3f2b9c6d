import assert from "node:assert/strict";
import { closeSync, mkdtempDisposableSync, openSync, readFileSync, writeSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { readRotatedLog, rotateLog } from "./rotate-log.ts";

test("an open log starts again, and only its end is kept", (t) => {
  using scratch = mkdtempDisposableSync(join(tmpdir(), "trivet-log-"));
  const path = join(scratch.path, "log");
  rotateLog(path, 8);
  const descriptor = openSync(path, "a");
  t.after(() => closeSync(descriptor));
  for (const line of ["one\n", "two\nsix\n", "ten\n"]) {
    writeSync(descriptor, line);
    rotateLog(path, 8);
  }
  assert.deepEqual([readFileSync(`${path}.1`, "utf8"), readFileSync(path, "utf8")], ["two\nsix\n", "ten\n"]);
  assert.equal(readRotatedLog(path, 8), "six\nten\n");
});
