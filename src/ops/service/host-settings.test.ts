import assert from "node:assert/strict";
import { mkdtempDisposableSync, readFileSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { raiseInotifyLimits } from "./host-settings.ts";

test("inotify limits are raised, but never lowered", async () => {
  using dir = mkdtempDisposableSync(join(tmpdir(), "trivet-inotify-"));
  const [instances, watches] = [join(dir.path, "max_user_instances"), join(dir.path, "max_user_watches")];
  writeFileSync(instances, "128\n");
  writeFileSync(watches, "4194304\n");
  await raiseInotifyLimits(dir.path);
  assert.deepEqual(
    [instances, watches].map((path) => Number(readFileSync(path, "utf8"))),
    [1024, 4_194_304],
  );
});
