/**
 * Reads and writes files in a user's home directory. Each access runs in a child process with only that user's
 * privileges, so that a symlink or a race cannot make root touch a file that the user could not.
 */
import { statSync } from "node:fs";
import { homedir, userInfo } from "node:os";
import { systemDirectories } from "#lib/host/paths.ts";
import { execute, executeSync } from "#lib/host/subprocess.ts";

export interface Account {
  uid: number;
  gid: number;
  home: string;
}

/** `readAs` truncates longer files. */
export const readLimitBytes = 2 ** 20;
const timeoutMs = 30_000;

/** Returns the account of this process. Ignores a HOME that belongs to another user, as after `sudo -E` or `su -m`. */
export function ownAccount(): Account {
  const { uid, gid, homedir: passwdHome } = userInfo();
  const owner = statSync(homedir(), { throwIfNoEntry: false })?.uid ?? uid;
  return { uid, gid, home: owner === uid ? homedir() : passwdHome };
}

/** Returns the non-root user who invoked sudo or doas, if any. */
export function invokingAccount(environment = process.env): Account | undefined {
  const user = environment["SUDO_USER"] || environment["SUDO_UID"] || environment["DOAS_USER"];
  if (!user) return undefined;
  const { exitCode, stdout } = executeSync("getent", ["passwd", "--", user]);
  if (exitCode !== 0) return undefined;
  const account = parseAccount(stdout);
  return account.uid === 0 ? undefined : account;
}

/** Ignores groups and members that do not exist. */
export async function groupMembers(groups: string[]): Promise<Account[]> {
  const names = await groupMemberNames(groups);
  return names.length === 0 ? [] : (await lookUp("passwd", names)).map(parseAccount);
}

/** Includes the users whose primary group it is, whom the group's entry does not list. */
export async function groupMemberNames(groups: string[]): Promise<string[]> {
  const entries = (await lookUp("group", groups)).map((line) => line.split(":"));
  if (entries.length === 0) return [];
  const listed = entries.flatMap(([, , , members]) => members?.match(/[^,]+/g) ?? []);
  const primary = (await lookUp("passwd", []))
    .map((line) => line.split(":"))
    .flatMap(([name = "", , , gid]) => (entries.some((entry) => entry[2] === gid) ? name : []));
  return [...new Set([...listed, ...primary])];
}

async function lookUp(database: "passwd" | "group", keys: string[]): Promise<string[]> {
  return (await execute("getent", [database, "--", ...keys], { timeoutMs })).stdout.match(/.+/g) ?? [];
}

/** On a node of `trivet lab`, such a home belongs to the real machine, which may run a cluster of its own. */
export function isSharedWithLab({ home }: Account): boolean {
  return home === process.env["TRIVET_LAB_SHARED_HOME"];
}

/** Returns undefined if the path does not exist, and "" for a symlink or anything else that is not a readable file. */
export async function readAs(account: Account, path: string): Promise<string | undefined> {
  const script = `[ -e "$1" ] || [ -L "$1" ] || exit 0
    echo
    if [ -f "$1" ] && [ -r "$1" ] && [ ! -L "$1" ]; then exec head -c ${readLimitBytes} "$1"; fi`;
  const output = await runAs(account, script, path);
  return output === "" ? undefined : output.slice(1);
}

/** Replaces the file atomically, with mode 0600. Creates its directory with mode 0700. */
export async function writeAs(account: Account, path: string, text: string): Promise<void> {
  const script = `umask 077
    mkdir -p "$(dirname "$1")"
    new=$(mktemp "$1.XXXXXX")
    trap 'rm -f "$new"' EXIT
    cat >"$new"
    sync "$new"
    mv -fT "$new" "$1"
    sync "$(dirname "$1")" || true`;
  await runAs(account, script, path, text);
}

/** Removes the file, and also its directory if only kubectl's cache remains. */
export async function removeAs(account: Account, path: string): Promise<void> {
  const script = `rm -f "$1"
    directory=$(dirname "$1")
    [ ! -L "$directory" ] || exit 0
    [ "$(ls -A "$directory")" != cache ] || rm -rf "$directory/cache/discovery" "$directory/cache/http"
    rmdir "$directory/cache" "$directory" 2>/dev/null || true`;
  await runAs(account, script, path);
}

function parseAccount(passwdLine: string): Account {
  const [, , uid, gid, , home = ""] = passwdLine.split(":");
  return { uid: Number(uid), gid: Number(gid), home };
}

async function runAs({ uid, gid }: Account, script: string, path: string, input = ""): Promise<string> {
  const { exitCode, stdout, stderr, failure } = await execute("/bin/sh", ["-ec", script, "sh", path], {
    uid,
    gid,
    input,
    cwd: "/",
    baseEnv: { PATH: systemDirectories.join(":") },
    timeoutMs,
  });
  if (exitCode !== 0)
    throw new Error(stderr.split("\n")[0] || `${path}: ${failure?.error.message ?? "access failed"}`);
  return stdout;
}
