/** Searches a node's files for plaintext, for tests of encryption at rest. */
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";

/**
 * Returns the files of the datastore (`replica`) and of the object change history (`undo`) that contain the value,
 * literally or in base64.
 */
export function filesWith(dataDir: string, value: string): string[] {
  return readdirSync(dataDir)
    .filter((name) => ["replica", "undo"].includes(name))
    .flatMap((name) => readdirSync(join(dataDir, name), { recursive: true, withFileTypes: true }))
    .filter((entry) => entry.isFile())
    .map(({ parentPath, name }) => join(parentPath, name))
    .filter((path) => {
      const bytes = contentOf(path);
      return bytes.includes(value) || bytes.includes(btoa(value));
    });
}

/** Treats a missing file as empty, because a running node may just have removed it. */
export function contentOf(path: string): Buffer {
  try {
    return readFileSync(path);
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === "ENOENT") return Buffer.alloc(0);
    throw error;
  }
}
