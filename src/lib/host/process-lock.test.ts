import assert from "node:assert/strict";
import { once } from "node:events";
import { existsSync, mkdtempDisposableSync, readdirSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { writePidFile } from "./pid-file.ts";
import { acquireProcessLock, processLockHolders, requireFreeProcessLock } from "./process-lock.ts";
import { startProcess } from "./subprocess.ts";

for (const extension of [".pid", ""])
  test(`the process in job-PID${extension} holds the lock until it exits`, async (t) => {
    using scratch = mkdtempDisposableSync(join(tmpdir(), "trivet-lock-"));
    const lock = { directory: scratch.path, name: "job", conflict: "another job is running" };
    const holder = await startProcess("sleep", ["600"]);
    t.after(() => holder.kill());
    writePidFile(join(scratch.path, `job-${holder.pid}${extension}`), holder.pid!);

    const message = `another job is running (process ${holder.pid}): wait for it to finish`;
    await assert.rejects(acquireProcessLock(lock), { message });
    assert.throws(() => requireFreeProcessLock(lock), { message });
    assert.deepEqual(readdirSync(scratch.path), [`job-${holder.pid}${extension}`]);
    assert.deepEqual(processLockHolders({ ...lock, name: "jo" }), []);

    holder.kill("SIGKILL");
    await once(holder, "exit");
    using _ = await acquireProcessLock(lock);
    assert.deepEqual(readdirSync(scratch.path), [`job-${process.pid}.pid`]);
    assert.deepEqual(processLockHolders(lock), []);
  });

test("a lock leaves nothing behind", async () => {
  using scratch = mkdtempDisposableSync(join(tmpdir(), "trivet-lock-"));
  const lock = { directory: join(scratch.path, "new"), name: "job", conflict: "" };
  requireFreeProcessLock(lock);
  assert.ok(!existsSync(lock.directory));
  (await acquireProcessLock(lock))[Symbol.dispose]();
  assert.ok(!existsSync(lock.directory));
});
