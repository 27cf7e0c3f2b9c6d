/**
 * Installs and removes what `snap install microk8s` gives a host besides Kubernetes: the `microk8s` commands, a group
 * whose members may use them, and the file for the node's failure domain. A real MicroK8s is never replaced, and
 * is hidden only after a migration has stopped it.
 */
import { existsSync, lstatSync, readdirSync, readlinkSync, rmdirSync, rmSync, symlinkSync } from "node:fs";
import { dirname, join } from "node:path";
import { writeFileAtomicSync } from "#lib/host/files.ts";
import { runSync } from "#lib/host/subprocess.ts";
import { shellQuote } from "#lib/base/shell.ts";
import { preferLaterInPath, script } from "./command-files.ts";
import {
  commandsPrefix,
  createDirectories,
  findInstalled,
  ownerOf,
  ownershipMarker,
  removeOwn,
  toolsDirectory,
} from "./locations.ts";

export const microk8sGroup = "microk8s";

const snapDirectory = "/var/snap/microk8s";
/** Takes the place of a snap's revision, so that a later `snap install` only has to replace the link. */
const revision = "trivet";
const revisionLink = join(snapDirectory, "current");
export const haConfPath = join(snapDirectory, revision, "args/ha-conf");

export const sudoersPath = "/etc/sudoers.d/trivet-microk8s";

/** The subcommands that a snap also offers as `microk8s.NAME`. */
const dottedCommands =
  "add-node addons config ctr dashboard-proxy dbctl disable enable helm helm3 images inspect join kubectl leave refresh-certs remove-node reset start status stop version".split(
    " ",
  );

/** The script that the group may run with sudo. Unlike the commands on PATH, it never yields to a real MicroK8s. */
export function privilegedScriptPath(): string {
  return join(toolsDirectory(), "microk8s");
}

/** Throws if the host has a `microk8s` that Trivet did not write. */
export function requireNoRealMicrok8s(launcher: string): void {
  const paths = ["/snap/bin/microk8s", ...commands().map(({ path }) => path)];
  const real = findInstalled(launcher, "microk8s") ?? paths.find((path) => ownerOf(path) === "foreign");
  if (real !== undefined)
    throw new Error(
      `MicroK8s is installed on this host (${real}): move its cluster with "trivet migrate", or remove it first`,
    );
}

export function installMicrok8sCommand(launcher: string, { hidesSnap = false } = {}): void {
  if (!hidesSnap) requireNoRealMicrok8s(launcher);
  // A syntax error in a sudoers file can lock the administrator out.
  if (!/^[\w/.-]+$/.test(privilegedScriptPath()))
    throw new Error(`failed to write a sudo rule: ${commandsPrefix()} contains special characters`);
  runSync("groupadd", ["--system", "--force", microk8sGroup]);
  const run = (...args: string[]): string =>
    ["exec", shellQuote(launcher), "microk8s", ...args, '"$@"'].join(" ");
  write(privilegedScriptPath(), script("microk8s", run()).text, 0o755);
  for (const { name, path, args } of commands()) {
    const preferSnap = `[ ! -x /snap/bin/${name} ] || exec /snap/bin/${name} "$@"`;
    const yielding = hidesSnap ? [] : [preferSnap, preferLaterInPath(name)];
    write(path, script(name, [...yielding, run(...args)].join("\n")).text, 0o755);
  }
  const rule = `%${microk8sGroup} ALL=(root) NOPASSWD: ${privilegedScriptPath()}`;
  write(sudoersPath, `# ${ownershipMarker}\n${rule}\n`, 0o440);
  if (ownerOf(revisionLink) !== "nobody") return;
  write(haConfPath, "", 0o664);
  runSync("chgrp", [microk8sGroup, haConfPath]);
  symlinkSync(revision, revisionLink);
}

/** The group remains, because it may own files. */
export function removeMicrok8sCommand(): void {
  if (ownerOf(privilegedScriptPath()) !== "trivet") return;
  for (const path of [sudoersPath, ...commands().map((each) => each.path)]) removeOwn(path);
  if (
    lstatSync(revisionLink, { throwIfNoEntry: false })?.isSymbolicLink() &&
    readlinkSync(revisionLink) === revision
  )
    rmSync(revisionLink);
  rmSync(haConfPath, { force: true });
  for (const directory of [dirname(haConfPath), join(snapDirectory, revision), snapDirectory])
    if (existsSync(directory) && readdirSync(directory).length === 0) rmdirSync(directory);
  removeOwn(privilegedScriptPath());
}

function commands(): { name: string; path: string; args: string[] }[] {
  return [[], ...dottedCommands.map((each) => [each])].map((args) => {
    const name = ["microk8s", ...args].join(".");
    return { name, path: join(commandsPrefix(), "bin", name), args };
  });
}

function write(path: string, text: string, mode: number): void {
  if (ownerOf(path) === "foreign") return;
  createDirectories(dirname(path));
  writeFileAtomicSync(path, text, { mode });
}
