import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { join } from "node:path";
import { test } from "node:test";
import { fillTemplate } from "./files.ts";

test("a truncated install script runs no command", () => {
  const script = fillTemplate(join(import.meta.dirname, "../../packaging/release/install.sh"), {});
  // The shell traces each command that it runs. The invalid argument ends the complete script.
  const traceOf = (input: string) =>
    spawnSync("sh", ["-xs", "invalid"], { input, encoding: "utf8" }).stderr.match(/^\+ .*/gm);
  assert.ok(traceOf(script)?.includes("+ main invalid"));
  const lineEnds = script.trimEnd().matchAll(/\n/g);
  for (const { index } of lineEnds) assert.equal(traceOf(script.slice(0, index)), null, `cut at ${index}`);
});
