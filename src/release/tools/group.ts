/**
 * Enables and disables the `trivet` group, whose members run Trivet as root through a sudo rule. The rule belongs to
 * the host, so no file of a node changes its mode, and no renewal, restore or upgrade changes who has access.
 */
import { existsSync } from "node:fs";
import { shellQuote } from "#lib/base/shell.ts";
import { readIfExists, writeFileAtomicSync } from "#lib/host/files.ts";
import { findExecutable, isOnReadOnlyMount } from "#lib/host/paths.ts";
import { runSync } from "#lib/host/subprocess.ts";
import { script } from "./command-files.ts";
import { ownerOf, ownershipMarker, removeOwn } from "./locations.ts";

export const trivetGroup = "trivet";

/** Takes `NAME=VALUE` arguments, because sudo clears the environment, and then Trivet's. */
export const groupScriptPath = "/etc/trivet-group";

/** The last matching rule wins, so this one must follow those that ask a member for a password. */
const sudoersPath = "/etc/sudoers.d/zz-trivet";

/** A group named `trivet` grants nothing unless this is true. Works without root. */
export function isGroupEnabled(): boolean {
  return !sharesMachineAccounts() && existsSync(groupScriptPath);
}

/** Returns why the group cannot be enabled, or undefined. */
export function groupBlocker(): string | undefined {
  if (sharesMachineAccounts()) return "a lab node shares its users and groups with the machine";
  if (findExecutable("sudo") === undefined) return "sudo is not installed";
  if (isOnReadOnlyMount(groupScriptPath)) return "/etc is read-only";
  const foreign = [groupScriptPath, sudoersPath].find((path) => ownerOf(path) === "foreign");
  return foreign && `${foreign} was not written by Trivet`;
}

/** Creates the group if it is missing. */
export function enableGroup(launcher: string): void {
  const blocker = groupBlocker();
  if (blocker !== undefined) throw new Error(`failed to enable the group ${trivetGroup}: ${blocker}`);
  runSync("groupadd", ["--system", "--force", trivetGroup]);
  write(
    sudoersPath,
    `# ${ownershipMarker}\n%${trivetGroup} ALL=(root) NOPASSWD: ${groupScriptPath}\n`,
    0o440,
  );
  writeGroupScript(launcher);
}

/** Call it again when the launcher has moved. */
export function writeGroupScript(launcher: string): void {
  const body = `while case $1 in *=*) ;; *) false ;; esac; do export "$1"; shift; done
exec ${shellQuote(launcher)} "$@"`;
  write(groupScriptPath, script(trivetGroup, body).text, 0o755);
}

/** The group and its members remain, for the next node. So does the rule of a read-only image. */
export function disableGroup(): void {
  if (isGroupEnabled() && !isOnReadOnlyMount(groupScriptPath))
    for (const path of [sudoersPath, groupScriptPath]) removeOwn(path);
}

function sharesMachineAccounts(): boolean {
  return process.env["TRIVET_LAB_SHARED_ETC"] !== undefined;
}

function write(path: string, text: string, mode: number): void {
  if (readIfExists(path) !== text) writeFileAtomicSync(path, text, { mode, directoryMode: 0o755 });
}
