import assert from "node:assert/strict";
import { test } from "node:test";
import { parseDurationIn, parseDurationMs, parseGoDurationMs, tryGoDurationNs } from "./duration.ts";

test("parses durations as Go does", () => {
  const durations = { "1h30m": 5_400_000, "-1.5s": -1500, ".5ms": 0.5, "0": 0, "2m": 120_000 };
  for (const [text, ms] of Object.entries(durations)) assert.equal(parseGoDurationMs(text), ms, text);
  const expectedErrors = {
    "": 'time: invalid duration ""',
    invalid: 'time: invalid duration "invalid"',
    "1d": 'time: unknown unit "d" in duration "1d"',
    "2562048h": 'time: invalid duration "2562048h"',
    "5": 'time: missing unit in duration "5"',
    "1h5y": 'time: unknown unit "y" in duration "1h5y"',
  };
  for (const [text, message] of Object.entries(expectedErrors))
    assert.throws(() => parseGoDurationMs(text), { name: "RangeError", message });
});

test("a Go duration is a whole number of nanoseconds in 64 bits", () => {
  const cases = {
    "+1.9ns": 1n,
    "0001µs1μs1.us": 3000n,
    "2562047h47m16.854775807s": 2n ** 63n - 1n,
    "-9223372036854775808ns": -(2n ** 63n),
    "9223372036854775808ns": undefined,
    "1.2.3s": undefined,
    ".s": undefined,
    "00": undefined,
  };
  for (const [text, ns] of Object.entries(cases)) assert.equal(tryGoDurationNs(text), ns, text);
});

test("durations use Go's syntax, with optional leading days", () => {
  const cases = { "90s": 90_000, "1.5m": 90_000, ".5h": 1_800_000, "1d1m5ms": 86_460_005, "-2m": -120_000 };
  for (const [text, ms] of Object.entries(cases)) assert.equal(parseDurationMs(text), ms, text);
  assert.equal(parseDurationMs("9999999h"), 9_999_999 * 3_600_000, "not limited to 64 bits");
  for (const text of [
    "",
    "-",
    ".",
    "5",
    "s",
    "1 s",
    "1m30",
    "1.2.3s",
    "1.5d",
    "1h1d",
    "1w",
    "1M",
    "0",
    "+1s",
    "1d-1s",
  ])
    assert.equal(parseDurationMs(text), undefined, text);
});

test("a bare number has the caller's unit", () => {
  assert.equal(parseDurationIn("s", "1.5"), 1.5);
  assert.equal(parseDurationIn("ms", "2s"), 2000);
  assert.equal(parseDurationIn("d", "48h"), 2);
  assert.equal(parseDurationIn("s", ""), undefined);
});
