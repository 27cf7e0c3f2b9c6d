import assert from "node:assert/strict";
import { mkdtempDisposableSync, readFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { run } from "./subprocess.ts";

/** Logs to a full device, and then to a file. A new descriptor gets the lowest free number. */
const script = `
  import { closeSync, openSync } from "node:fs";
  import { createLogger } from "${import.meta.resolve("./logger.ts")}";
  const redirect = (path) => (closeSync(1), openSync(path, "w"));
  const logger = createLogger("test");
  redirect("/dev/full");
  logger.error("first");
  for (let count = 0; count < 3000; count++) logger.info("x".repeat(1000));
  redirect(process.argv[1]);
  logger.info("x".repeat(1000));
  logger.info("last");`;

test("a full disk does not end the process, and the first lines are written once there is space", async () => {
  using scratch = mkdtempDisposableSync(join(tmpdir(), "trivet-logger-"));
  const path = join(scratch.path, "log");
  await run(process.execPath, ["--input-type=module", "--eval", script, path]);
  const lines = readFileSync(path, "utf8").trimEnd().split("\n");
  const messages = lines.map((line) => (JSON.parse(line) as { msg: string }).msg);
  assert.deepEqual([messages[0], messages.at(-1)], ["first", "last"]);
  assert.ok(lines.length < 1500);
});

test("repeated warnings are summarized when the process exits, and do not keep it alive", async () => {
  for (const ending of ["", "process.exit(0)"]) {
    const flood = `
      import { createLogger } from "${import.meta.resolve("./logger.ts")}";
      const logger = createLogger("test");
      for (let count = 0; count < 1000; count++) logger.warn("full");
      ${ending}`;
    const output = await run(process.execPath, ["--input-type=module", "--eval", flood]);
    const lines = output.trimEnd().split("\n");
    assert.deepEqual(
      lines.map((line) => (JSON.parse(line) as { leftOut?: number }).leftOut),
      [undefined, undefined, undefined, 996],
    );
  }
});
