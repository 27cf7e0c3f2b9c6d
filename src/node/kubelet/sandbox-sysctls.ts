/**
 * Detects LXC containers in which runc cannot set a pod's sysctls. Since the fix of CVE-2025-52881, runc writes them
 * through a detached mount of /proc. AppArmor sees /sys/net/... as the path, which LXC's older profiles deny, and the
 * sandbox fails (opencontainers/runc#4968).
 */
import type { Confinement } from "#lib/host/confinement.ts";
import { execute } from "#lib/host/subprocess.ts";

const deniedExitCode = 100;

/** Runs in new mount and network namespaces, so it changes nothing on the host. */
const probe = `mount -t proc proc /proc && cd /proc && umount --lazy /proc || exit 1
echo 0 >sys/net/ipv4/ip_unprivileged_port_start || exit ${deniedExitCode}`;

/** `searchPath` is containerd's PATH. */
export async function areSandboxSysctlsDenied(
  { container }: Confinement,
  searchPath: string,
): Promise<boolean> {
  if (container !== "lxc") return false;
  const options = { env: { PATH: searchPath } };
  // The shell finds the same runc as a shim does.
  if (!usesDetachedProc((await execute("/bin/sh", ["-c", "runc --version"], options)).stdout)) return false;
  const { exitCode } = await execute("unshare", ["--mount", "--net", "/bin/sh", "-c", probe], options);
  return exitCode === deniedExitCode;
}

/** Takes the output of `runc --version`. The change was released in 1.2.8, 1.3.3 and 1.4.0. */
export function usesDetachedProc(versionText: string): boolean {
  const [, major = 0, minor = 0, patch = 0] =
    /^runc version (\d+)\.(\d+)\.(\d+)/.exec(versionText)?.map(Number) ?? [];
  if (major !== 1) return major > 1;
  return minor > 3 || (minor === 3 && patch >= 3) || (minor === 2 && patch >= 8);
}
