import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { mkdtempDisposableSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { buffer } from "node:stream/consumers";
import { test } from "node:test";
import { findExecutable } from "#lib/host/paths.ts";
import { readDisk } from "./archives.ts";

test("a disk is read completely by a dd that, like uutils', resumes a short write only with fullblock", async () => {
  using directory = mkdtempDisposableSync(join(tmpdir(), "trivet-archives-"));
  const [disk, content] = [join(directory.path, "disk"), randomBytes(300_000)];
  writeFileSync(disk, content);
  const dd = `${findExecutable("dd")} "$@"`;
  const script = `#!/bin/sh\ncase "$*" in *fullblock*) exec ${dd} ;; esac\n${dd} | head -c 65536\n`;
  writeFileSync(join(directory.path, "dd"), script, { mode: 0o755 });
  process.env["PATH"] = `${directory.path}:${process.env["PATH"]}`;
  assert.ok(content.equals(await buffer(readDisk(disk))));
});
