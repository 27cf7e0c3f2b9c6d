import assert from "node:assert/strict";
import { test } from "node:test";
import { waitForRollout } from "./restart.ts";
import type { Progress } from "./rollout.ts";

const done: Progress = { kind: "done" };
const waiting: Progress = { kind: "waiting", reason: "a pod is not ready" };

/** The last observation repeats. */
function observing(...all: Progress[]): () => Promise<Progress> {
  return async () => (all.length > 1 ? all.shift()! : all[0]!);
}

test("a pod that is ready only for moments does not complete a rollout", async () => {
  const crashed: Progress = { kind: "failed", reason: "a pod keeps exiting" };
  await assert.rejects(waitForRollout(observing(done, waiting, done, crashed), Infinity, 1), /keeps exiting/);
  await waitForRollout(observing(done, waiting, done), Infinity, 1);
});

test("a timeout says what is missing", () =>
  assert.rejects(waitForRollout(observing(waiting), 0, 1), /after 0 s, a pod is not ready/));
