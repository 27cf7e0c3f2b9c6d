import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempDisposableSync, readdirSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { test } from "node:test";

/** Runs a script as the command. The result's streams end only when every process has exited. */
function runScript(script: string, directory: string) {
  const entryPoint = join(import.meta.dirname, "../../main/test-cluster.ts");
  return spawn(process.execPath, ["--no-warnings", entryPoint, "--", process.execPath, "--eval", script], {
    env: { ...process.env, TMPDIR: directory, TEMP: directory },
  });
}

test("the command gets a kubeconfig, and its exit code is returned", async () => {
  using directory = mkdtempDisposableSync(join(tmpdir(), "trivet-test-"));
  const child = runScript(
    "console.log(fs.readFileSync(process.env.KUBECONFIG, 'utf8')); process.exitCode = 7",
    directory.path,
  );
  const [stdout, stderr, [code]] = await Promise.all([
    text(child.stdout),
    text(child.stderr),
    once(child, "exit"),
  ]);
  assert.match(stdout, /"server":"https:\/\/127\.0\.0\.1:\d+"/);
  assert.equal(stderr, "the test cluster is ready; its nodes are simulated, so no container runs\n");
  assert.equal(code, 7);
  assert.deepEqual(readdirSync(directory.path), []);
});

test("no file or process is left after SIGKILL", { timeout: 120_000 }, async () => {
  using directory = mkdtempDisposableSync(join(tmpdir(), "trivet-test-"));
  const child = runScript("console.log('started'); setTimeout(() => {}, 180_000)", directory.path);
  await once(child.stdout, "data");
  assert.equal(readdirSync(directory.path).length, 1);
  child.kill("SIGKILL");
  await text(child.stderr);
  assert.deepEqual(readdirSync(directory.path), []);
});
