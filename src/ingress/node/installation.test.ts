/** Tests a node on a distribution whose packages lack nginx's Lua module, such as Ubuntu 22.04. */
import assert from "node:assert/strict";
import { mkdirSync, mkdtempDisposableSync, readFileSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { createNginxInstaller } from "./installation.ts";

test("a failed download names nginx, its version and a remedy, and is repeated at growing intervals", async (t) => {
  using scratch = mkdtempDisposableSync(join(tmpdir(), "trivet-proxy-"));
  const [dir, log] = [join(scratch.path, "ingress"), join(scratch.path, "apt.log")];
  mkdirSync(dir);
  writeFileSync(
    join(scratch.path, "apt-get"),
    `#!/bin/sh\necho "$*" >>${log}\necho "E: Unable to locate package libnginx-mod-stream-js" >&2\nexit 100\n`,
    { mode: 0o755 },
  );
  const path = process.env["PATH"];
  t.after(() => void (process.env["PATH"] = path));
  process.env["PATH"] = scratch.path;
  let nowMs = 0;
  const roots = { host: scratch.path, bundled: scratch.path };
  const install = createNginxInstaller(
    dir,
    new AbortController().signal,
    { monotonicMs: () => nowMs },
    roots,
  );
  const updatesAt = async (timeMs: number): Promise<number> => {
    nowMs = timeMs;
    await assert.rejects(
      install(),
      /Unable to locate package.*nginx 1\.22 or later with the Lua.*runtime\/nginx.*\/usr\/local\/lib\/trivet-nginx/,
    );
    return readFileSync(log, "utf8").split(" update\n").length - 1;
  };
  const counts = [];
  for (const timeMs of [0, 1_000, 5_000, 10_000, 15_000]) counts.push(await updatesAt(timeMs));
  assert.deepEqual(counts, [1, 1, 2, 2, 3]);
});
