import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "#lib/testing/fast-check.test-support.ts";
import {
  addQuantities,
  canonicalizeQuantity,
  compareQuantities,
  formatQuantity,
  parseQuantity,
  quantityMilliValue,
  quantityPatternError,
  quantityValue,
  storedQuantity,
  tryParseQuantity,
} from "./quantity.ts";

test("canonicalizes quantities", () => {
  const cases: Record<string, string> = {
    "0": "0",
    "0Mi": "0",
    "+5": "5",
    "1000m": "1",
    "1500m": "1500m",
    "0.5": "500m",
    ".5Gi": "512Mi",
    "1024Ki": "1Mi",
    "1.5Gi": "1536Mi",
    "1000Ki": "1000Ki",
    "1e3": "1e3",
    "12e6": "12e6",
    "1000000": "1M",
    "1024": "1024",
    "0.1n": "1n",
    "-1.5": "-1500m",
    "100": "100",
    "1023Mi": "1023Mi",
    "9E": "9E",
    "1.1Gi": "1181116006400m",
    ".": "0",
    Gi: "0",
  };
  for (const [input, expected] of Object.entries(cases))
    assert.equal(canonicalizeQuantity(input), expected, input);
});

test("rejects invalid quantities with upstream's messages", () => {
  for (const text of ["", "x", "1..2", "1 Gi"])
    assert.equal(tryParseQuantity(text), quantityPatternError, text);
  assert.equal(tryParseQuantity("1Kib"), tryParseQuantity("x"));
  for (const text of ["1Kk", "--1"])
    assert.equal(tryParseQuantity(text), "unable to parse quantity's suffix");
});

test("quantities compare by value, across suffixes", () => {
  assert.equal(compareQuantities("1", "1000m"), 0);
  assert.ok(compareQuantities("1Gi", "1G") > 0);
  assert.equal(quantityValue("1500m"), 2);
  assert.equal(quantityMilliValue("0.25"), 250);
  assert.equal(formatQuantity(addQuantities(parseQuantity("1Gi"), parseQuantity("512Mi"))), "1536Mi");
});

test("formatting and parsing are inverse", async () => {
  await fc.assert(
    fc.property(
      fc.bigInt(-(10n ** 17n), 10n ** 17n),
      fc.constantFrom("DecimalSI", "DecimalExponent"),
      (nano, format) => {
        const text = formatQuantity({ nano, format });
        assert.equal(parseQuantity(text).nano, nano);
        assert.equal(canonicalizeQuantity(text), text);
      },
    ),
  );
});

test("a quantity that upstream considers canonical is stored verbatim", () => {
  const stored = (text: string): string => storedQuantity(text, parseQuantity(text));
  for (const text of ["1.500", "+5", "05", "1E3", "1.250G", "01Gi"]) assert.equal(stored(text), text);
  assert.deepEqual(["0.500", "1.000", "1.5", "08Gi"].map(stored), ["500m", "1", "1500m", "8Gi"]);
});
