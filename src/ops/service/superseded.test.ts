import assert from "node:assert/strict";
import { mkdtempDisposableSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { startNode } from "./process-control.ts";
import { markSuperseded, requireNotSuperseded } from "./superseded.ts";

test("a superseded node does not start", async () => {
  using directory = mkdtempDisposableSync(join(tmpdir(), "superseded-"));
  requireNotSuperseded(directory.path);
  markSuperseded(directory.path);
  await assert.rejects(
    startNode(directory.path, "trivet", () => assert.fail("started")),
    /was aborted/,
  );
});
