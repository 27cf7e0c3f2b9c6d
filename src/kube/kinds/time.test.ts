import assert from "node:assert/strict";
import { test } from "node:test";
import { normalizeTime } from "./time.ts";

test("keeps a canonical time, and rejects an out-of-range month, day or hour", () => {
  for (const text of ["2024-02-29T23:59:59Z", "2024-01-31T00:00:00Z", "2024-04-30T12:00:00Z"])
    assert.deepEqual(normalizeTime(text, "date-time"), { value: text });
  for (const text of [
    "2024-13-01T00:00:00Z",
    "2024-00-10T00:00:00Z",
    "2024-01-32T00:00:00Z",
    "2024-01-01T24:30:00Z",
  ])
    assert.ok("error" in normalizeTime(text, "date-time"), text);
});

test("converts times to UTC with the precision of their format", () => {
  assert.deepEqual(normalizeTime("2024-01-02T03:04:05.678+02:00", "date-time"), {
    value: "2024-01-02T01:04:05Z",
  });
  assert.ok("error" in normalizeTime("2024-01-02T03:04:05Z", "micro-time"));
  assert.ok("error" in normalizeTime("2024-01-02T03:04:05.6Z", "micro-time"));
  assert.deepEqual(normalizeTime("2024-01-02T3:04:05,600000+01:00", "micro-time"), {
    value: "2024-01-02T02:04:05.600000Z",
  });
});

test("reports invalid times with Go's messages", () => {
  const expectedErrors = {
    "2024-13-01T00:00:00Z": "month out of range",
    "2024-02-30T00:00:00Z": "day out of range",
    "2024-01-01T24:00:00Z": "hour out of range",
    "2024-01-01T00:00:00Z2": 'extra text: "2"',
    "2024-01-01T00:00:00+25:00": "time zone offset hour out of range",
  };
  for (const [text, error] of Object.entries(expectedErrors))
    assert.deepEqual(normalizeTime(text, "date-time"), { error: `parsing time "${text}": ${error}` });
});
