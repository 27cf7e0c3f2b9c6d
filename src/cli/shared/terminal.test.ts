import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { globSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { escapeControls } from "#lib/base/control-characters.ts";
import * as fc from "#lib/testing/fast-check.test-support.ts";

test("commands escape control characters in their output and errors", () => {
  const program = String.raw`
    import { rootCommand, runProgram } from "../run.ts";
    import { writeOutput } from "./terminal.ts";
    const text = "a\x1b[2K\x9b\r\u202e\tb";
    const command = rootCommand().argument("word").action(() => { writeOutput(text + "\n"); throw new Error(text); });
    await runProgram(command, ["word"]);
    process.exitCode = 0;`;
  const args = ["-c", '"$0" --input-type=module -e "$1" 2>&1', process.execPath, program];
  const escaped = "a\\u001b[2K\\u009b\\u000d\\u202e\tb\n";
  assert.equal(
    execFileSync("sh", args, { cwd: import.meta.dirname, encoding: "utf8" }),
    `${escaped}trivet: ${escaped}`,
  );
});

test("escaping keeps the value of a JSON document", () => {
  fc.assert(
    fc.property(fc.string({ unit: "binary-ascii" }), fc.integer({ min: 0x7f, max: 0x9f }), (text, code) => {
      const value = [text + String.fromCharCode(code)];
      const escaped = escapeControls(JSON.stringify(value, undefined, 2));
      assert.doesNotMatch(escaped, /(?!\n)\p{Cc}/u);
      assert.deepEqual(JSON.parse(escaped), value);
    }),
  );
});

test("no command writes text in another way", () => {
  const src = join(import.meta.dirname, "../..");
  const exclude = ["**/*.test.ts", "**/*.test-support.ts"];
  const writers = globSync("{cli,main,ops,migration,addons,release}/**/*.ts", { cwd: src, exclude }).filter(
    (path) => /process\.std(out|err)\.write\b|\bconsole\.\w+\(/.test(readFileSync(join(src, path), "utf8")),
  );
  // The first escapes its warnings for the log, and the second writes a binary backup.
  assert.deepEqual(writers.sort(), [
    "addons/folders/archives.ts",
    "cli/backups/backup.ts",
    "cli/shared/terminal.ts",
  ]);
});
