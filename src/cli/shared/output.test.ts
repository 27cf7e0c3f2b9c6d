import assert from "node:assert/strict";
import { test } from "node:test";
import { printable, table } from "./output.ts";

test("printable escapes control characters except tabs", () => {
  assert.equal(printable(["a\u001b[2J\r", "\tb"]), "a\\u001b[2J\\u000d\n\tb");
});

test("a table is as wide as its longest cells, without trailing spaces", () => {
  assert.equal(table(["A", "NOTE"], [["long", "x"], ["b"]]), "A     NOTE\nlong  x\nb");
  assert.equal(table(["A", "B"], []), "A  B");
});
