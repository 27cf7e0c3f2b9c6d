/**
 * Locates binaries and files on the host. Debian's packages, Docker's packages and upstream archives use different
 * paths.
 */
import { accessSync, constants, existsSync, realpathSync, statSync } from "node:fs";
import { basename, dirname, isAbsolute, join, resolve } from "node:path";
import { hasCode } from "#lib/base/errors.ts";
import { shellWord } from "#lib/base/shell.ts";

export const defaultDataDir = "/var/lib/trivet";
export const credentialProviderDir = "/etc/trivet/credential-providers";

export const systemDirectories = [
  "/usr/local/sbin",
  "/usr/local/bin",
  "/usr/sbin",
  "/usr/bin",
  "/sbin",
  "/bin",
];
const cniDirectories = ["/usr/lib/cni", "/opt/cni/bin", "/usr/libexec/cni", "/usr/local/lib/cni"];
export const cniPlugins = ["host-local", "bridge", "loopback", "portmap"] as const;

/** Where each kind of package has its containerd and runc. */
export const containerdDirectories = { archive: "runtime/bin", deb: "containerd" };

/** Returns the directory in which the release archive bundles the host tools, or undefined for other installations. */
export function bundledRuntimeDir(): string | undefined {
  return ownTrees()
    .map((tree) => join(tree, "runtime"))
    .find(existsSync);
}

/** Returns the directory with the containerd and runc of the first release tree that has them. */
export function bundledContainerdDir(trees: readonly string[] = ownTrees()): string | undefined {
  return trees
    .flatMap((tree) => Object.values(containerdDirectories).map((each) => join(tree, each)))
    .find(existsSync);
}

/** Returns the search path: bundled binaries, the host's, and bundled fallbacks. */
export function executableDirectories(): string[] {
  const first = bundledContainerdDir();
  return [...new Set([...(first ? [first] : []), ...hostDirectories(), ...bundled("fallback")])];
}

/**
 * Returns PATH and the system directories, which cron and `su` omit from it. Leaves out the working directory, and what a
 * parent process has added from its own release.
 */
export function hostDirectories(): string[] {
  const isInRelease = (directory: string): boolean => {
    const tree = /^(.*)\/(runtime\/\w+|containerd)$/.exec(directory)?.[1];
    return tree !== undefined && existsSync(join(tree, "trivet"));
  };
  const fromPath = (process.env["PATH"] ?? "")
    .split(":")
    .filter((each) => isAbsolute(each) && !isInRelease(each));
  return [...new Set([...fromPath, ...systemDirectories])];
}

/** The node's release symlink comes first, because shims keep their PATH and outlive the release that started them. */
function ownTrees(): string[] {
  return [process.env["TRIVET_RELEASE_LINK"] ?? "", process.env["TRIVET_ROOT"] ?? ""].filter(isAbsolute);
}

/** Returns the path of an executable, or undefined if it is not installed. */
export function findExecutable(name: string): string | undefined {
  return findExecutableIn(executableDirectories(), name);
}

export function findExecutableIn(directories: readonly string[], name: string): string | undefined {
  return directories.map((directory) => resolve(directory, name)).find(isExecutableFile);
}

/** Ubuntu 22.04's package installs wireguard-go as `wireguard`. */
export function findWireguardGo(find = findExecutable): string | undefined {
  return find("wireguard-go") ?? find("wireguard");
}

/** Returns the first directory that contains all required CNI plugins. */
export function findCniPlugins(directories: readonly string[] = cniPluginDirectories()): string | undefined {
  return directories.find((directory) => cniPlugins.every((name) => isExecutableFile(join(directory, name))));
}

export function cniPluginDirectories(): string[] {
  return [...bundled("cni"), ...cniDirectories];
}

/** Returns the absolute path with symlinks resolved. The path need not exist. */
export function canonicalPath(path: string): string {
  const absolute = resolve(path);
  return existsSync(absolute)
    ? realpathSync(absolute)
    : join(canonicalPath(dirname(absolute)), basename(absolute));
}

function bundled(subdirectory: "fallback" | "cni"): string[] {
  const runtime = bundledRuntimeDir();
  return runtime === undefined ? [] : [join(runtime, subdirectory)];
}

export function isExecutableFile(path: string): boolean {
  try {
    accessSync(path, constants.X_OK);
    return statSync(path).isFile();
  } catch {
    return false;
  }
}

/** The path need not exist. Works only for a user who could otherwise write there. */
export function isOnReadOnlyMount(path: string): boolean {
  try {
    accessSync(path, constants.W_OK);
    return false;
  } catch (error) {
    return hasCode(error, "ENOENT") ? isOnReadOnlyMount(dirname(resolve(path))) : hasCode(error, "EROFS");
  }
}

/** The FIFO that simulates a watchdog device on a lab host. */
export const labWatchdogPath = "/run/trivet-lab-watchdog";

/**
 * The drop-in that sets how long systemd-logind may delay a shutdown. It starts with "zz" because the last file wins.
 */
export function logindDropInPath(unit: string): string {
  return `/run/systemd/logind.conf.d/zz-${unit}.conf`;
}

export function kubeconfigPath(dataDir: string): string {
  return join(dataDir, "kubeconfig");
}

/** Returns "" for the default directory, and otherwise the flag with a leading space. */
export function dataDirFlag(dataDir: string): string {
  return dataDir === defaultDataDir ? "" : ` --data-dir ${shellWord(dataDir)}`;
}
