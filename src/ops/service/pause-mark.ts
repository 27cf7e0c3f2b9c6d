/** Records that `trivet pause` has stopped the node and frozen its pods. The mark outlasts a reboot. */
import { existsSync } from "node:fs";
import { join } from "node:path";
import { NotRunningError } from "#lib/base/errors.ts";
import { removeDurably, writeFileAtomicSync } from "#lib/host/files.ts";

export const pausedMessage = 'the cluster is paused: resume it with "trivet resume"';

export function isPaused(dataDir: string): boolean {
  return existsSync(markPath(dataDir));
}

export function requireNotPaused(dataDir: string): void {
  if (isPaused(dataDir)) throw new NotRunningError(pausedMessage);
}

/** The mark is empty, because the disk may be full. */
export function setPaused(dataDir: string, paused: boolean): void {
  if (paused) writeFileAtomicSync(markPath(dataDir), "");
  else removeDurably(markPath(dataDir));
}

function markPath(dataDir: string): string {
  return join(dataDir, "paused");
}
