/**
 * Provides the OS root file systems on which package tests install Trivet. The `install-system` script builds each
 * once, and it is cached until that script changes.
 */
import { hash } from "node:crypto";
import { existsSync, mkdirSync, readFileSync } from "node:fs";
import { userInfo } from "node:os";
import { join } from "node:path";
import { systemDirectories } from "#lib/host/paths.ts";
import { must } from "../../harness/harness.ts";

/** The systems on which packages are tested from installation to removal. */
export const systems = ["debian-12", "debian-13", "fedora-like"] as const;
export type System = (typeof systems)[number] | "debian-sid" | "oldest" | "debian-13-arm64";

/** The sysroot for qemu-user, from the libc6-arm64-cross package. */
export const arm64Glibc = "/usr/aarch64-linux-gnu";

const script = join(import.meta.dirname, "install-system");
// Do not use $HOME, which is different inside the test sandbox.
const cacheDir = join(userInfo().homedir, ".cache/trivet-roots");

/**
 * Returns the system's directory, which callers must not modify. For Debian, the first call needs a mirror, which the
 * test sandbox cannot reach.
 */
export async function installedSystem(system: System): Promise<string> {
  const directory = join(cacheDir, `${system}-${hash("sha256", readFileSync(script)).slice(0, 8)}`);
  if (existsSync(directory)) return directory;
  mkdirSync(cacheDir, { recursive: true, mode: 0o700 });
  // A mount namespace ensures that debootstrap's mounts disappear even if it is killed.
  const flockArgs = [join(cacheDir, `${system}.lock`), "unshare", "--mount"];
  await must("flock", [...flockArgs, script, system, directory], { timeoutMs: 3_600_000 });
  return directory;
}

/** Returns the secure_path of the system's sudo. */
export function sudoPath(system: System): string {
  return system === "fedora-like" ? "/sbin:/bin:/usr/sbin:/usr/bin" : systemDirectories.join(":");
}
