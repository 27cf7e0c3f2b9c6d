/**
 * Gives a member of the `trivet` group access to a data directory that belongs to root. Trivet's own commands run again
 * through sudo. kubectl and Helm do not, because they read and write the user's files, and run the user's plugins.
 */
import { accessSync, constants } from "node:fs";
import { homedir } from "node:os";
import { join, resolve } from "node:path";
import { CommanderError } from "commander";
import { memberTokenPrefix } from "#kube/contracts/users.ts";
import { hasCode } from "#lib/base/errors.ts";
import { writeFileAtomic } from "#lib/host/files.ts";
import { execute, executeSync } from "#lib/host/subprocess.ts";
import { groupScriptPath, isGroupEnabled, trivetGroup } from "#release/tools/group.ts";
import { runInForeground } from "../shared/foreground.ts";

/** Every user can see the values in the list of processes, so none may be a secret. */
const forwardedVariables = [
  "TRIVET_DEBUG",
  "DOCKER_HOST",
  "DOCKER_CONTEXT",
  "CONTAINER_HOST",
  "XDG_RUNTIME_DIR",
];

/** False if there is no node, or if the user may read it, as after their own `serve --components api`. */
export function isDenied(dataDir: string): boolean {
  try {
    accessSync(join(dataDir, "node.json"), constants.R_OK);
    return false;
  } catch (error) {
    return hasCode(error, "EACCES");
  }
}

/** Resolves only if the command needs no root. Otherwise it rejects, which keeps Commander from running the action. */
export async function repeatAsRoot(
  { dataDir }: { dataDir?: string },
  args: readonly string[],
): Promise<void> {
  if (dataDir === undefined || !isDenied(dataDir)) return;
  const exitCode = await runInForeground("sudo", sudoArguments(dataDir, args));
  throw new CommanderError(exitCode, "trivet.repeatedAsRoot", "");
}

/**
 * Returns the path of a kubeconfig with current credentials. Edits such as a default namespace last as long
 * as those. `read` returns undefined for an unreadable file. Rejects for a user who is not a member.
 */
export async function memberKubeconfig(
  dataDir: string,
  read: (path: string) => string | undefined,
): Promise<string> {
  const { exitCode, stdout, stderr } = await execute(
    "sudo",
    sudoArguments(dataDir, ["config", "--use-loopback"]),
  );
  if (exitCode !== 0) throw new Error(stderr.trim().replace(/^trivet: /, "") || "failed to run sudo");
  const pathOf = (name: string): string => join(homedir(), ".kube", name);
  const own = pathOf("trivet-group.config");
  function isCurrent(path: string): boolean {
    const text = read(path) ?? "";
    const has = (line: RegExp): boolean => text.includes(line.exec(stdout)![0]);
    // A member who has also run "sudo trivet up" has the administrator's copy, and expects its edits to apply.
    const hasCertificate =
      path !== own && text.includes("client-key-data") && !text.includes(memberTokenPrefix);
    return has(/^current-context: .+\n/m) && has(/-data: .+/) && (has(/token: .+/) || hasCertificate);
  }
  const current = [pathOf("config"), pathOf("trivet.config"), own].find(isCurrent);
  if (current === undefined) await writeFileAtomic(own, stdout, { concurrent: true });
  return current ?? own;
}

function sudoArguments(dataDir: string, args: readonly string[]): string[] {
  if (!isGroupEnabled() || !groupsOf().includes(trivetGroup))
    throw new Error(`permission denied for ${dataDir}: run this command with sudo, or ${howToJoin()}`);
  const variables = forwardedVariables.flatMap((name) =>
    process.env[name] ? `${name}=${process.env[name]}` : [],
  );
  return ["--non-interactive", groupScriptPath, `TRIVET_DATA_DIR=${resolve(dataDir)}`, ...variables, ...args];
}

function howToJoin(): string {
  const steps = [
    ...(isGroupEnabled() ? [] : ["sudo trivet group enable"]),
    ...(groupsOf(String(process.getuid?.())).includes(trivetGroup)
      ? []
      : [`sudo usermod -aG ${trivetGroup} $USER`]),
  ];
  if (steps.length === 0)
    return `log in again, so that your membership of the group ${trivetGroup} takes effect`;
  return `join the group ${trivetGroup}, which equals root access: run "${steps.join(" && ")}" and log in again`;
}

/** Returns the groups of this session, or those that the user would have after logging in. */
function groupsOf(...user: string[]): string[] {
  return executeSync("id", ["-Gn", ...user]).stdout.split(/\s/);
}
