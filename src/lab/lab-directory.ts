/**
 * Lists and removes the files of a lab, a simulated cluster on one machine. The user chooses the lab's directory, so it
 * may contain other files too.
 */
import { existsSync } from "node:fs";
import { rm } from "node:fs/promises";
import { join } from "node:path";
import { closeDirectory, ensurePrivateDirectory } from "#lib/host/private-directory.ts";

export const stateName = "lab.json";
export const locksName = "lab.locks";
const contents = ["hosts", "disks", "logs", "snapshots", "switch.log", "switch.sock", "watchdog.log"];
const stateFiles = [locksName, "lab.lock", `${stateName}.new`, stateName];

export function createLabDirectory(dir: string): void {
  ensurePrivateDirectory(dir, isLabEntry);
}

/** Closes the lab's files to other users, because they include the cluster's keys. */
export function closeLabDirectory(dir: string): void {
  closeDirectory(dir, isLabEntry);
}

/** Throws if a new lab would take over, and later delete, a file that already exists. */
export function requireUnusedNames(dir: string): void {
  const taken = contents.find((name) => existsSync(join(dir, name)));
  if (taken !== undefined)
    throw new Error(`failed to create a lab: ${join(dir, taken)} already exists; choose another directory`);
}

/** Removes the state last, so that an interrupted `lab down` can be repeated. */
export async function removeLabFiles(dir: string): Promise<void> {
  for (const name of [...contents, ...stateFiles])
    await rm(join(dir, name), { recursive: true, force: true });
}

function isLabEntry(name: string): boolean {
  return contents.includes(name) || stateFiles.includes(name);
}
