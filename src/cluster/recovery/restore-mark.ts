/** A marker file that `trivet restore` writes, so that the next start knows that the datastore came from a backup. */
import { rmSync } from "node:fs";
import { join } from "node:path";
import { readIfExists, writeFileAtomicSync } from "#lib/host/files.ts";

/**
 * `currentPolicies` lists the reclaim policies that the cluster had just before the restore. The next start sets all
 * other volumes and snapshots to Retain, so that an older policy from the backup cannot delete their data.
 */
export function writeRestoreMark(dataDir: string, currentPolicies: readonly string[]): void {
  writeFileAtomicSync(markPath(dataDir), currentPolicies.join("\n"));
}

/** Returns the policies, or undefined if there is no marker. */
export function readRestoreMark(dataDir: string): string[] | undefined {
  return readIfExists(markPath(dataDir))?.split("\n");
}

export function removeRestoreMark(dataDir: string): void {
  rmSync(markPath(dataDir));
}

function markPath(dataDir: string): string {
  return join(dataDir, "restored");
}

/** Holds the records of machines from a restore until the next start. It is staged with the keys too. */
export function restoredMachinesPath(dataDir: string): string {
  return join(dataDir, "pki", "restored-machines.json");
}

/** `restore --new-keys` stages this file with the keys, so that the node cannot start with one and not the other. */
export function revocationMarkPath(dataDir: string): string {
  return join(dataDir, "pki", "revoke-restored");
}
