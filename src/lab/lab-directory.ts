/**
 * Lists and removes the files of a lab, a simulated cluster on one machine. The user chooses the lab's directory, so it
 * may contain other files too.
 */
import { existsSync } from "node:fs";
import { rm } from "node:fs/promises";
import { join } from "node:path";

export const stateName = "lab.json";
export const locksName = "lab.locks";
const contents = ["hosts", "disks", "logs", "snapshots", "switch.log", "switch.sock", "watchdog.log"];
const stateFiles = [locksName, "lab.lock", `${stateName}.new`, stateName];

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
