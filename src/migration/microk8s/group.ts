/**
 * Gives the members of the `microk8s` group access to the node. The data directory belongs to root, so their commands
 * run again through sudo. kubectl and Helm do not: they read and write the user's files, and run the user's plugins.
 */
import { existsSync } from "node:fs";
import { homedir } from "node:os";
import { join } from "node:path";
import { readIfExists, writeFileAtomic } from "#lib/host/files.ts";
import { defaultDataDir, findExecutable } from "#lib/host/paths.ts";
import { run, runSync } from "#lib/host/subprocess.ts";
import { microk8sGroup, privilegedScriptPath } from "#release/tools/microk8s-command.ts";

/** Returns the arguments with which sudo runs a `microk8s` command. Throws if the user may not do so. */
export function sudoArguments(dataDir: string, args: readonly string[]): string[] {
  // sudo drops TRIVET_DATA_DIR, so the command would act on another node.
  if (dataDir !== defaultDataDir || !existsSync(privilegedScriptPath()))
    throw new Error('"trivet microk8s" needs root: run it with sudo');
  if (findExecutable("sudo") === undefined)
    throw new Error(`the group ${microk8sGroup} needs sudo: install it, or run this command as root`);
  if (!runSync("id", ["-Gn"]).split(/\s/).includes(microk8sGroup))
    throw new Error(
      `insufficient permissions: use sudo, or run "sudo usermod -a -G ${microk8sGroup} $USER" and log in again`,
    );
  return ["--non-interactive", privilegedScriptPath(), ...args];
}

/** Returns the path of the member's kubeconfig. Edits such as a default namespace last until the credentials change. */
export async function refreshMemberKubeconfig(dataDir: string): Promise<string> {
  const current = await run("sudo", sudoArguments(dataDir, ["config"]));
  const path = join(homedir(), ".kube", "microk8s.config");
  const copy = readIfExists(path) ?? "";
  if (!current.match(/(server|-data|token): .+/g)?.every((line) => copy.includes(line)))
    await writeFileAtomic(path, current, { concurrent: true });
  return path;
}
