/** Runs test scripts that make real mounts, each in its own mount namespace and temporary directory. */
import { execFileSync, spawnSync } from "node:child_process";
import { mkdtempDisposableSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { needs } from "#lib/testing/needs.test-support.ts";

export const skipUnlessMounts = spawnSync("unshare", ["--mount", "true"]).status !== 0 && needs.root;

/**
 * Returns the script's output. `mounted PATH` mounts a tmpfs with the file "mark". `call 'METHOD()'` calls a method of
 * `subject`, a JavaScript expression, in a new process.
 */
export function inMountNamespace(subject: string, script: string): string {
  using scratch = mkdtempDisposableSync(join(tmpdir(), "trivet-mounts-"));
  const prelude = `mounted() { mkdir -p "$1"; mount -t tmpfs tmpfs "$1"; touch "$1/mark"; }
    call() { "${process.execPath}" -e "${subject}.$1"; }`;
  return execFileSync("unshare", ["--mount", "sh", "-ec", prelude + script], {
    cwd: scratch.path,
    encoding: "utf8",
  });
}
