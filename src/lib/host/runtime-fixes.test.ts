import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { test } from "node:test";

// Node 26.10 corrupted its heap here, and the token of an unauthenticated client reaches JSON.parse.
test("the pinned Node survives a syntax error in deeply nested JSON", () => {
  const script = `
    for (const depth of [3000, 22000, 200000]) {
      try { JSON.parse('{"b":1,"a":'.repeat(depth) + '{"a":1}}'); } catch (error) { console.log(error.name); }
      gc();
    }`;
  const output = execFileSync(process.execPath, ["--expose-gc", "--eval", script], { encoding: "utf8" });
  assert.equal(output, "SyntaxError\n".repeat(3));
});
