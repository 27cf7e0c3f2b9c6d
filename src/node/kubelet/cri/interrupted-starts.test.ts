import assert from "node:assert/strict";
import { test } from "node:test";
import { GrpcError } from "#lib/grpc/errors.ts";
import { systemClock } from "#lib/async/system-clock.ts";
import { instance, viewOf } from "../plan/pod-fixture.test-support.ts";
import { isInterrupted, undoInterruptedStartsOf } from "./interrupted-starts.ts";

test("a start is undone only if it was aborted before the command could run", () => {
  const cases = {
    "failed to create containerd task: failed to start shim: start failed: : signal: killed: unknown": true,
    "failed to create containerd task: failed to get task pid: context canceled: unknown": true,
    'failed to start containerd task "b3ef": context canceled: unknown': false,
    'failed to create containerd task: exec: "x": executable file not found in $PATH: unknown': false,
    "failed to create containerd task: failed to create shim task: context canceled": true,
    'failed to create containerd task: exec: "context canceled": executable file not found in $PATH: unknown': false,
    "failed to create containerd task: mkdir /bin/sh/start shim: signal: killed: not a directory: unknown": false,
  };
  for (const [message, expected] of Object.entries(cases)) {
    assert.equal(
      isInterrupted({ phase: "exited", reason: "StartError", message, startedAtMs: 0 }),
      expected,
      message,
    );
    assert.equal(isInterrupted({ phase: "exited", reason: "Error", message, startedAtMs: 0 }), false);
  }
});

test("a container of unknown state is undone only if it never had a status", () => {
  const unknown = (reason: string, startedAtMs: number) =>
    isInterrupted({ phase: "unknown", reason, message: "", startedAtMs });
  assert.deepEqual([unknown("Unknown", 0), unknown("Unknown", 5), unknown("", 0)], [true, false, false]);
});

test("a created container is not treated as failed while the runtime is unavailable", async () => {
  const view = () => viewOf([instance("main", { phase: "created" })]);
  for (const error of [
    new GrpcError("Unavailable", "EOF"),
    new GrpcError("Unknown", "server is not initialized yet"),
  ]) {
    const context = { cache: { view, refresh: () => Promise.reject(error) }, clock: systemClock };
    await assert.rejects(undoInterruptedStartsOf(context as never, "uid"), error);
  }
});
