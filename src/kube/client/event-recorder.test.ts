import assert from "node:assert/strict";
import { test } from "node:test";
import { StatusError } from "#lib/base/errors.ts";
import type { Clock } from "#lib/base/ports.ts";
import { silentLogger } from "#lib/testing/silent-logger.test-support.ts";
import { createEventRecorder, eventName } from "./event-recorder.ts";
import type { EventRecorder, EventTarget } from "./event-recorder.ts";
import { TestApi } from "#apiserver/server/test-api.test-support.ts";
import { systemClock } from "#lib/async/system-clock.ts";

const pod: EventTarget = { apiVersion: "v1", kind: "Pod", name: "web", namespace: "default", uid: "web" };

interface Fixture {
  api: TestApi;
  recorder: EventRecorder;
  time: { nowMs: number };
  /** Callbacks of the timers that were set. */
  timers: (() => void)[];
  /** Returns each stored event as "count message". */
  stored(): Promise<string[]>;
}

function createFixture(): Fixture {
  const api = new TestApi();
  const time = { nowMs: Date.parse("2026-01-01T00:00:00Z") };
  const timers: (() => void)[] = [];
  const clock: Clock = {
    ...systemClock,
    nowMs: () => time.nowMs,
    setTimer(_delayMs, callback) {
      timers.push(callback);
      return { cancel() {} };
    },
  };
  const { client } = api;
  const recorder = createEventRecorder({ client, clock, logger: silentLogger, component: "test" });
  return {
    api,
    recorder,
    time,
    timers,
    async stored() {
      await recorder.flush();
      const { items } = await client.list({ group: "", version: "v1", plural: "events" });
      return items.map((each) => `${String(each["count"])} ${String(each["message"])}`);
    },
  };
}

test("a repeated event increments the count of the stored event", async () => {
  const { recorder, time, stored, api } = createFixture();
  recorder.event(pod, "Warning", "Failed", "no image");
  assert.deepEqual(await stored(), ["1 no image"]);
  time.nowMs += 60_000;
  recorder.event(pod, "Warning", "Failed", "no image");
  recorder.event(pod, "Normal", "Failed", "no image");
  assert.deepEqual(await stored(), ["2 no image", "1 no image"]);
  const [first] = (
    await api.client.list({
      group: "",
      version: "v1",
      plural: "events",
    })
  ).items;
  assert.equal(first?.["firstTimestamp"], "2026-01-01T00:00:00Z");
  assert.equal(first?.["lastTimestamp"], "2026-01-01T00:01:00Z");
});

test("combines similar events from the tenth distinct message within ten minutes", async () => {
  const { recorder, time, stored } = createFixture();
  for (let index = 1; index <= 12; index++) {
    recorder.event(pod, "Warning", "Failed", `try ${index}`);
    await recorder.flush();
  }
  const after = await stored();
  assert.deepEqual(
    after.slice(0, 9),
    [1, 2, 3, 4, 5, 6, 7, 8, 9].map((index) => `1 try ${index}`),
  );
  assert.deepEqual(after.slice(9), ["3 (combined from similar events): try 12"]);
  time.nowMs += 600_001;
  recorder.event(pod, "Warning", "Failed", "try 13");
  assert.equal((await stored()).at(-1), "1 try 13");
});

test("limits an object to 25 events and then one every five minutes, and counts suppressed events", async () => {
  const { recorder, time, stored } = createFixture();
  for (let index = 0; index < 40; index++) {
    recorder.event(pod, "Warning", "BackOff", "again");
    await recorder.flush();
  }
  assert.deepEqual(await stored(), ["25 again"]);
  const other = { ...pod, name: "worker", uid: "worker" };
  recorder.event(other, "Warning", "BackOff", "again");
  assert.deepEqual(await stored(), ["25 again", "1 again"]);
  time.nowMs += 299_000;
  recorder.event(pod, "Warning", "BackOff", "again");
  assert.equal((await stored())[0], "25 again");
  time.nowMs += 2000;
  recorder.event(pod, "Warning", "BackOff", "again");
  assert.equal((await stored())[0], "42 again");
});

test("the containers of a pod share a rate limit but have separate events", async () => {
  const { recorder, stored } = createFixture();
  for (let index = 0; index < 30; index++) {
    const fieldPath = `spec.containers{c${index % 2}}`;
    recorder.event({ ...pod, fieldPath }, "Warning", "BackOff", "again");
    await recorder.flush();
  }
  assert.deepEqual(await stored(), ["13 again", "12 again"]);
});

test("recreates a deleted event with its count", async () => {
  const { recorder, stored, api } = createFixture();
  recorder.event(pod, "Normal", "Pulled", "image");
  await recorder.flush();
  const { client } = api;
  const events = { group: "", version: "v1", plural: "events" };
  for (const each of (await client.list(events)).items)
    await client.delete(events, "default", each.metadata.name ?? "");
  recorder.event(pod, "Normal", "Pulled", "image");
  assert.deepEqual(await stored(), ["2 image"]);
});

test("merges pending repeats of an event into one write", async () => {
  const { recorder, stored, api } = createFixture();
  for (let index = 0; index < 20; index++) recorder.event(pod, "Normal", "Pulled", "image");
  assert.deepEqual(await stored(), ["20 image"]);
  assert.equal(api.requests.filter((each) => !each.startsWith("GET")).length, 1);
});

test("drops an event that the server rejects", async () => {
  const { timers, recorder, stored, api } = createFixture();
  api.fault = (request) =>
    request.method === "POST" ? new StatusError("Forbidden", "the namespace is terminating") : undefined;
  recorder.event(pod, "Normal", "Pulled", "image");
  assert.deepEqual(await stored(), []);
  assert.equal(timers.length, 0);
});

test("Normal events do not use up the limit of Warning events", async () => {
  const { recorder, stored } = createFixture();
  for (let index = 0; index < 30; index++) recorder.event(pod, "Normal", "Started", "started");
  recorder.event(pod, "Warning", "BackOff", "back-off");
  assert.deepEqual(await stored(), ["30 started", "1 back-off"]);
});

test("setting the clock back does not suppress events", async () => {
  const { recorder, stored, time } = createFixture();
  recorder.event(pod, "Normal", "Pulled", "before");
  time.nowMs -= 86_400_000;
  recorder.event(pod, "Normal", "Pulled", "after");
  assert.deepEqual((await stored()).sort(), ["1 after", "1 before"]);
});

test("an event is attempted twelve times while the server is unreachable", async () => {
  for (const [outages, expected] of [
    [11, ["1 image"]],
    [12, []],
  ] as const) {
    const { recorder, stored, api, timers } = createFixture();
    let attempts = 0;
    api.fault = ({ method }) =>
      method === "POST" && ++attempts <= outages ? new StatusError("ServiceUnavailable", "down") : undefined;
    recorder.event(pod, "Normal", "Pulled", "image");
    do {
      timers.pop()?.();
      await recorder.flush();
    } while (timers.length > 0);
    assert.deepEqual(await stored(), expected);
  }
});

test("event names are valid for any object name", () => {
  const names = ["web", "a".repeat(253), "system:web"].map((name) => eventName({ ...pod, name }, 0, 255));
  assert.deepEqual(names, ["web.ff", "pod.ff", "pod.ff"]);
});

test("two components can report on one object in the same millisecond", async () => {
  const { api, stored } = createFixture();
  const context = {
    client: api.client,
    clock: { ...systemClock, nowMs: () => 0 },
    logger: silentLogger,
  };
  for (const component of ["binder", "provisioner"]) {
    const recorder = createEventRecorder({ ...context, component });
    recorder.event(pod, "Normal", "Seen", component);
    await recorder.flush();
  }
  assert.deepEqual((await stored()).sort(), ["1 binder", "1 provisioner"]);
});

test("an event that recurs after the stored event has expired starts a new count", async () => {
  const { recorder, stored, time } = createFixture();
  for (const pauseMs of [0, 3_600_000, 3_600_001]) {
    time.nowMs += pauseMs;
    recorder.event(pod, "Normal", "Pulled", "image");
    await recorder.flush();
  }
  assert.deepEqual(await stored(), ["2 image", "1 image"]);
});

test("an object's rate limit is kept until it has recovered completely", async () => {
  const { recorder, stored, time } = createFixture();
  for (const pauseMs of [0, 24 * 300_000]) {
    time.nowMs += pauseMs;
    for (let index = 0; index < 30; index++) {
      recorder.event(pod, "Warning", "BackOff", "again");
      await recorder.flush();
    }
  }
  assert.deepEqual(await stored(), ["25 again", "24 again"]);
});
