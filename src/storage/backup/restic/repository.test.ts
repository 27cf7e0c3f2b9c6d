/** Tests the output of restic 0.12, which no Debian release has. e2e/storage runs later versions. */
import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import type { TestContext } from "node:test";
import { temporaryDirectory } from "#lib/testing/temporary-directory.test-support.ts";
import { Repository } from "./repository.ts";

function repositoryWith(t: TestContext, script: string): Repository {
  const location = temporaryDirectory(t);
  const binary = join(location, "restic");
  writeFileSync(binary, `#!/bin/sh\n${script}`, { mode: 0o755 });
  return new Repository({
    binary,
    location,
    flags: [],
    env: process.env,
    report: t.mock.fn(),
    signal: undefined,
  });
}

test("progress lines around the summary are ignored", async (t) => {
  const progress = `echo '{"message_type":"status","percent_done":1}'`;
  const summary = `echo '{"message_type":"summary","data_added":7,"snapshot_id":"0123abcd"}'`;
  const repository = repositoryWith(t, ["cat >/dev/null", progress, summary, progress].join("\n"));
  const saved = await repository.save("nightly", "a.tar", ReadableStream.from([Buffer.from("data")]));
  assert.deepEqual(saved, { snapshot: "0123abcd", file: "a.tar", dataBytes: 4, addedBytes: 7 });
});

test("a repository in a newer format names the restic that can open it", async (t) => {
  const script = "echo 'Fatal: config cannot be loaded: unsupported repository version' >&2; exit 1";
  await assert.rejects(repositoryWith(t, script).snapshots(), /restic is too old .* at least 0\.14/);
});
