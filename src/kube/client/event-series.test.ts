import assert from "node:assert/strict";
import { test } from "node:test";
import type { Clock } from "#lib/base/ports.ts";
import { silentLogger } from "#lib/testing/silent-logger.test-support.ts";
import { SeriesRecorder } from "./event-series.ts";
import type { EventDetails } from "./event-series.ts";
import { TestApi } from "#apiserver/server/test-api.test-support.ts";

const failed: EventDetails = {
  regarding: { apiVersion: "v1", kind: "Pod", name: "web", namespace: "default", uid: "web" },
  type: "Warning",
  action: "Scheduling",
  reason: "FailedScheduling",
  note: "0/1 nodes are available",
};

test("a repeated event becomes a series, which is written when it begins and ends", async () => {
  let nowMs = Date.parse("2026-01-01T00:00:00Z");
  let fireTimer = (): void => undefined;
  const clock: Clock = {
    nowMs: () => nowMs,
    monotonicMs: () => nowMs,
    setTimer(_delayMs, callback) {
      fireTimer = callback;
      return { cancel: () => undefined };
    },
  };
  const { client } = new TestApi();
  const recorder = new SeriesRecorder({
    client,
    clock,
    logger: silentLogger,
    controller: "default-scheduler",
    instance: "default-scheduler-a",
    fieldManager: "kube-scheduler",
  });
  const series = async (): Promise<unknown[]> => {
    await recorder.flush();
    const { items } = await client.list({ group: "events.k8s.io", version: "v1", plural: "events" });
    return items.map((each) => each["series"]);
  };
  recorder.record(failed);
  assert.deepEqual(await series(), [undefined]);
  for (let times = 2; times <= 5; times++) {
    nowMs += 1000;
    recorder.record({ ...failed, note: "a different note is still the same event" });
    assert.deepEqual(await series(), [{ count: 2, lastObservedTime: "2026-01-01T00:00:01.000000Z" }]);
  }
  nowMs += 360_000;
  fireTimer();
  assert.deepEqual(await series(), [{ count: 5, lastObservedTime: "2026-01-01T00:00:04.000000Z" }]);
  recorder.record(failed);
  assert.equal((await series()).length, 2);
});
