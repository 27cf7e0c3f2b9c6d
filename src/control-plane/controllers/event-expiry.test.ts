import assert from "node:assert/strict";
import { test } from "node:test";
import { events } from "#kube/kinds/resources.ts";
import { eventExpiryController } from "./event-expiry.ts";
import { World } from "./transcript.test-support.ts";

const minuteMs = 60_000;

test("deletes events an hour after their last write, and requeues for the next expiry", () => {
  const world = new World();
  const ago = (minutes: number): string => new Date(world.nowMs - minutes * minuteMs).toISOString();
  const put = (name: string, created: number, last?: number): void => {
    world.put(events, {
      metadata: { name, namespace: "default", creationTimestamp: ago(created) },
      ...(last === undefined ? {} : { lastTimestamp: ago(last) }),
    });
  };
  put("old", 61);
  put("repeated", 120, 20);
  put("young", 10);
  assert.deepEqual(world.run(eventExpiryController, "events"), [
    "delete Event old",
    `requeue after ${45 * minuteMs} ms`,
  ]);
});

test("reads each event once, however many have expired", () => {
  const world = new World();
  const creationTimestamp = new Date(world.nowMs - 90 * minuteMs).toISOString();
  for (let index = 0; index < 1200; index++)
    world.put(events, { metadata: { name: `e${index}`, namespace: "default", creationTimestamp } });
  let pages = 0;
  world.reject = ({ type }) => void (pages += Number(type === "listPage"));
  assert.equal(world.run(eventExpiryController, "events", 1).at(-1), `requeue after ${65 * minuteMs} ms`);
  assert.deepEqual([world.list(events).length, pages], [0, 3]);
});
