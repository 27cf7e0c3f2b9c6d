import assert from "node:assert/strict";
import { spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { test } from "node:test";
import type { TestContext } from "node:test";
import { proxyUid } from "#kube/contracts/policy-aliases.ts";
import { needs } from "#lib/testing/needs.test-support.ts";
import { temporaryDirectory } from "#lib/testing/temporary-directory.test-support.ts";
import { findNginxMaster } from "./processes.ts";

const skip = spawnSync("unshare", ["--mount", "true"]).status !== 0 && needs.root;

/** Starts a process with the title and user of the master, after `setUp` has run in a mount namespace of its own. */
async function startMaster(t: TestContext, dir: string, setUp: string): Promise<number> {
  const title = `exec -a "nginx: master process" bash --norc -c "echo; read"`;
  const script = `${setUp}; cd "$0"; exec setpriv --reuid ${proxyUid} bash --norc -c '${title}'`;
  const child = spawn("unshare", ["--mount", "sh", "-ec", script, dir], { detached: true });
  t.after(() => child.kill("SIGKILL"));
  await once(child.stdout, "data");
  return child.pid!;
}

test("a container with the master's title, user and path is not taken for it", { skip }, async (t) => {
  const dir = temporaryDirectory(t);
  await startMaster(t, dir, 'mount -t tmpfs tmpfs "$0"');
  assert.equal(findNginxMaster(dir), undefined);
  const master = await startMaster(t, dir, "true");
  assert.equal(findNginxMaster(dir), master);
});
