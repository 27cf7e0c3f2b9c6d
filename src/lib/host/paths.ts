/**
 * Locates binaries and files on the host. Debian's packages, Docker's packages and upstream archives use different
 * paths.
 */
import { accessSync, constants, existsSync, realpathSync, statSync } from "node:fs";
import { basename, dirname, isAbsolute, join, resolve } from "node:path";

export const defaultDataDir = "/var/lib/trivet";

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

/**
 * Returns the directory in which the release archive bundles containerd and the host tools, or undefined for other
 * installations. The node's release symlink is preferred, because shims keep their PATH and outlive the release that
 * started them.
 */
export function bundledRuntimeDir(): string | undefined {
  return [process.env["TRIVET_RELEASE_LINK"], process.env["TRIVET_ROOT"]]
    .flatMap((root) => (root !== undefined && isAbsolute(root) ? join(root, "runtime") : []))
    .find((directory) => existsSync(directory));
}

/**
 * Returns the search path: bundled binaries, PATH, the system directories (which cron and `su` omit from PATH), and
 * bundled fallbacks. It never includes the working directory.
 */
export function executableDirectories(): string[] {
  const fromPath = (process.env["PATH"] ?? "").split(":").filter(isAbsolute);
  return [...new Set([...bundled("bin"), ...fromPath, ...systemDirectories, ...bundled("fallback")])];
}

/** Returns the path of an executable, or undefined if it is not installed. */
export function findExecutable(name: string): string | undefined {
  return executableDirectories()
    .map((directory) => resolve(directory, name))
    .find(isExecutableFile);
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

function bundled(subdirectory: "bin" | "fallback" | "cni"): string[] {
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
