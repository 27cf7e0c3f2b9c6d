/** Bounds a log that another process has opened in append mode, so that it can be truncated while it is open. */
import { existsSync, statSync, truncateSync, writeFileSync } from "node:fs";
import { readTail } from "./file-tail.ts";

/** Once the log has `maxBytes`, moves that much of its end to PATH.1. Lines that are written meanwhile are lost. */
export function rotateLog(path: string, maxBytes: number): void {
  if ((statSync(path, { throwIfNoEntry: false })?.size ?? 0) < maxBytes) return;
  const tail = readTail(path, maxBytes);
  // Truncating first frees the space for the copy on a full disk.
  truncateSync(path);
  writeFileSync(`${path}.1`, tail, { mode: 0o600 });
}

/** Returns the end of the log, including what was rotated. A missing log is empty. */
export function readRotatedLog(path: string, maxBytes: number): string {
  const parts = [`${path}.1`, path].filter(existsSync).map((each) => readTail(each, maxBytes));
  return parts.join("").slice(-maxBytes);
}
