/**
 * Persists the node's fencing state in two files. The content changes with each renewal and is meaningless after a
 * reboot, so it is stored in /run. An empty marker file on disk records that a promise is outstanding.
 */
import { existsSync, mkdirSync, renameSync, rmSync, statSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import * as v from "valibot";
import { parseJson } from "#lib/base/validate.ts";
import { readIfExists, writeFileAtomicSync } from "#lib/host/files.ts";
import { stateAfterBoot } from "./ports.ts";
import type { GuardStateStore } from "./ports.ts";

/** JSON omits fields that are undefined. */
const stateSchema = v.object({
  renewedAtMs: v.exactOptional(v.number()),
  device: v.exactOptional(v.string()),
  covered: v.array(v.string()),
  spared: v.array(v.string()),
});

export function fileStateStore(marker: string, runDir = "/run/trivet-fencing"): GuardStateStore {
  // The device and inode identify the data directory, whichever path leads to it.
  const { dev, ino } = statSync(dirname(marker));
  const statePath = join(runDir, `${dev}-${ino}.json`);
  let isMarked = existsSync(marker);
  return {
    load() {
      if (!isMarked) return undefined;
      // If /run is on a disk, a power cut can leave the file empty.
      const saved = readIfExists(statePath);
      return { ...stateAfterBoot, ...(saved && parseJson(stateSchema, saved, statePath)) };
    },
    save(state) {
      if (state === undefined) {
        for (const path of [marker, statePath]) rmSync(path, { force: true });
      } else {
        // Do not flush: on a slow disk, that would block the process during each renewal.
        mkdirSync(runDir, { recursive: true, mode: 0o700 });
        writeFileSync(`${statePath}.new`, JSON.stringify(state), { mode: 0o600 });
        renameSync(`${statePath}.new`, statePath);
        if (!isMarked) writeFileAtomicSync(marker, "", { mode: 0o644 });
      }
      isMarked = state !== undefined;
    },
  };
}
