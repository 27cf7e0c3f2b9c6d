import assert from "node:assert/strict";
import { test } from "node:test";
import { setImmediate } from "node:timers/promises";
import { SimulatedClock } from "#sim/control-plane/simulated-clock.ts";
import { Pushes } from "./pushes.ts";

test("a collection waits for an upload, and the next upload for the collection", async () => {
  const clock = new SimulatedClock();
  const pushes = new Pushes(clock);
  const begun: string[] = [];
  const lasting = (name: string) => () => {
    begun.push(`${name} at ${clock.monotonicMs()}`);
    return clock.sleep(10);
  };
  const all = [
    pushes.request(lasting("upload")),
    pushes.excluded(lasting("collection")),
    clock.sleep(15).then(() => pushes.request(lasting("upload"))),
  ];
  await clock.runUntil(100, () => begun.length);
  await Promise.all(all);
  assert.deepEqual(begun, ["upload at 0", "collection at 10", "upload at 20"]);
});

test("a collection gives way to a long upload, and one that fails holds up nobody", async () => {
  const clock = new SimulatedClock();
  const pushes = new Pushes(clock);
  const upload = pushes.request(() => clock.sleep(60_000));
  const refused = assert.rejects(
    pushes.excluded(() => assert.fail()),
    /under way/,
  );
  await Promise.all([clock.runUntil(100_000, () => 0), upload, refused]);
  await assert.rejects(
    pushes.excluded(() => Promise.reject(new Error("disk"))),
    /disk/,
  );
  await pushes.request(() => setImmediate());
});
