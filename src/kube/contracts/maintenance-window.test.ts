import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "#lib/testing/fast-check.test-support.ts";
import { isWindowOpen, parseWindow } from "./maintenance-window.ts";

test("a window is open exactly for its length after each of its starts", async () => {
  const names = ["Mon", "Tue", "Wed", "Thu", "Fri", "Sat", "Sun"];
  const minuteOfDay = fc.integer({ min: 0, max: 1439 });
  const format = (minutes: number) => new Date(minutes * 60_000).toISOString().slice(11, 16);
  const mondayMs = Date.parse("2027-01-04T00:00Z");
  const week = 7 * 1440;
  const inputs = [fc.subarray(names, { minLength: 1 }), minuteOfDay, minuteOfDay, fc.nat(week)] as const;
  await fc.assert(
    fc.property(...inputs, (days, start, end, now) => {
      const length = (end - start + 1440) % 1440 || 1440;
      const expected = days.some((day) => (now - names.indexOf(day) * 1440 - start + week) % week < length);
      const text = `${days.join(",")} ${format(start)}-${format(end)}`;
      assert.equal(isWindowOpen(text, mondayMs + now * 60_000), expected);
    }),
    { numRuns: 1000 },
  );
});

test("a window follows its zone, and a range of days may wrap", () => {
  const window = "sat-Mon 02:00-03:00 Europe/Berlin";
  assert.deepEqual(parseWindow(window)?.days, [6, 7, 1]);
  const isOpenAt = (time: string) => isWindowOpen(window, Date.parse(time));
  assert.deepEqual(["2027-01-04T01:30Z", "2027-07-05T01:30Z", "2027-07-05T00:30Z"].map(isOpenAt), [
    true,
    false,
    true,
  ]);
});

test("invalid windows are rejected", () => {
  for (const text of [
    "",
    "off",
    "2:00-5:00",
    "02:00-24:00",
    "Sat, 02:00-05:00",
    "mon-tue-wed 02:00-05:00",
    "02:00-05:00 Mars",
  ])
    assert.equal(parseWindow(text), undefined, text);
});
