/** Tests which stdin FIFOs are read, with real FIFOs in containerd's layout. */
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { closeSync, constants, mkdirSync, openSync, writeSync } from "node:fs";
import type { Socket } from "node:net";
import { join } from "node:path";
import { test } from "node:test";
import { temporaryDirectory } from "#lib/testing/temporary-directory.test-support.ts";
import type { AgentContext } from "../context.ts";
import { watchForBlockedStdin } from "./blocked-stdin.ts";

test("input is discarded only for commands that have exited and closed their output", async (t) => {
  const containerdDir = temporaryDirectory(t);
  function openFifo(path: string): number {
    const descriptor = openSync(path, constants.O_RDWR | constants.O_NONBLOCK);
    t.after(() => closeSync(descriptor));
    return descriptor;
  }
  const names = ["container", "running", "with-child", "finished"];
  const inputs = names.map((name) => {
    const directory = join(containerdDir, "state/io.containerd.grpc.v1.cri/containers/container/io", name);
    mkdirSync(directory, { recursive: true });
    execFileSync("mkfifo", [`${name}-stdin`, `${name}-stdout`], { cwd: directory });
    if (name === "with-child") openFifo(join(directory, `${name}-stdout`));
    const stdin = openFifo(join(directory, `${name}-stdin`));
    while (acceptsInput(stdin));
    return stdin;
  });
  const session = { destroyed: false, bytesRead: 0, bytesWritten: 2 ** 20, isPaused: () => false };
  function hasExecExited(_: string, execId: string): boolean {
    // The watch ends after this round.
    session.destroyed = true;
    return execId !== "running";
  }
  const context = { containerdDir, runtime: { hasExecExited } } as unknown as AgentContext;
  await watchForBlockedStdin(context, "container", session as Socket);
  assert.deepEqual(
    names.filter((_, index) => acceptsInput(inputs[index]!)),
    ["finished"],
  );
});

test("nothing is discarded while another session in the container has unread output", async () => {
  let [polls, checks] = [0, 0];
  const session = (isPaused: boolean) =>
    ({
      get destroyed() {
        return polls > 6;
      },
      get bytesWritten() {
        polls++;
        return 2 ** 20;
      },
      bytesRead: 0,
      isPaused: () => isPaused,
    }) as Socket;
  // Each check fails and is logged, because the directory does not exist.
  const context = {
    containerdDir: "/nonexistent",
    logger: { debug: () => checks++ },
  } as unknown as AgentContext;
  await Promise.all([true, false].map((each) => watchForBlockedStdin(context, "container", session(each))));
  assert.equal(checks, 0);
  polls = 6;
  await watchForBlockedStdin(context, "container", session(false));
  assert.equal(checks, 1);
});

function acceptsInput(descriptor: number): boolean {
  try {
    return writeSync(descriptor, Buffer.alloc(4096)) > 0;
  } catch (error) {
    assert.equal((error as NodeJS.ErrnoException).code, "EAGAIN");
    return false;
  }
}
