import assert from "node:assert/strict";
import { readdirSync, statSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { temporaryDirectory } from "#lib/testing/temporary-directory.test-support.ts";
import { createAuthorities } from "./authorities.ts";
import { ensureEtcdPki } from "./etcd-pki.ts";

test("a restart replaces no file, because each flush blocks the main thread", async (t) => {
  const directory = temporaryDirectory(t);
  const authorities = await createAuthorities();
  const start = async () => {
    await ensureEtcdPki({ directory, hosts: ["127.0.0.1"] }, authorities, Date.now());
    return readdirSync(directory).map((name) => [name, statSync(join(directory, name)).ino]);
  };
  const first = await start();
  assert.deepEqual(await start(), first);
});
