import assert from "node:assert/strict";
import { test } from "node:test";
import { setImmediate as nextTurn } from "node:timers/promises";
import { systemClock } from "#lib/async/system-clock.ts";
import { silentLogger } from "#lib/testing/silent-logger.test-support.ts";
import { EventSender } from "./event-sender.ts";

test("keeps up with 20 events for each round trip, and starts the writes in order", async () => {
  const written: string[] = [];
  const sender = new EventSender({ clock: systemClock, logger: silentLogger }, ({ name }) => {
    written.push(name);
    return nextTurn();
  });
  const names = Array.from({ length: 4000 }, (_, index) => `${index}`);
  for (const [index, name] of names.entries()) {
    sender.send({ name });
    if (index % 20 === 0) await nextTurn();
  }
  await sender.flush();
  assert.deepEqual(written, names);
});
