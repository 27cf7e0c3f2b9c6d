/** Creates directories that outlive the function that sets a test up. Within one block, use `mkdtempDisposableSync`. */
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after } from "node:test";

/** The directory is removed when `test` ends. Without `test`, it is removed after the enclosing suite or file. */
export function temporaryDirectory(test: { after(hook: () => void): void } = { after }): string {
  const directory = mkdtempSync(join(tmpdir(), "trivet-"));
  test.after(() => rmSync(directory, { recursive: true, force: true }));
  return directory;
}
