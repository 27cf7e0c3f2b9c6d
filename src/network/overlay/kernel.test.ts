/** Runs programs that change real devices and routes, each in a private network namespace. */
import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { test } from "node:test";
import { fileURLToPath } from "node:url";
import { needs } from "#lib/testing/needs.test-support.ts";

const skip = spawnSync("unshare", ["--net", "true"]).status !== 0 && needs.root;

function runIsolated(program: string): void {
  const argv = ["--net", process.execPath, fileURLToPath(program)];
  const { status, stderr } = spawnSync("unshare", argv, { encoding: "utf8" });
  assert.equal(status, 0, stderr);
}

test("diversions and chosen ranges agree with `ip route get` on generated tables", { skip }, () =>
  runIsolated(import.meta.resolve("./kernel-oracle.test-support.ts")),
);

test(
  "whatever is removed from the pod network is restored, and an idle check starts no process",
  { skip },
  () => runIsolated(import.meta.resolve("./keep-links.test-support.ts")),
);
