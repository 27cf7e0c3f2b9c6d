import assert from "node:assert/strict";
import { test } from "node:test";
import { parseHeaderLimits } from "./header-limits.ts";
import { settingsRules } from "./settings.ts";

test("a size raises its limit up to the maximum, and any other value keeps the default", () => {
  const cases: [value: string, kib: number, problem?: RegExp][] = [
    ["4 128k", 128],
    [" 8  128K\n", 256],
    ["1 131072", 128],
    ["4 8k", 64],
    ["0 0", 64],
    ["999999999999 999999999999m", 1024, /reduced/],
    ...["", "-1", "1.5m", "1g", "128 k", "4 128k;", "4 4 128k"].map((value): [string, number, RegExp] => [
      value,
      64,
      /must be a size/,
    ]),
  ];
  for (const [value, kib, problem = /^$/] of cases) {
    const { limits, problems } = parseHeaderLimits({ "large-client-header-buffers": value });
    assert.deepEqual(limits, { requestBytes: kib << 10, responseBytes: 64 << 10 }, value);
    assert.match(
      [...problems, ...settingsRules.errorsOf("large-client-header-buffers", value)!].join(),
      problem,
      value,
    );
  }
});
