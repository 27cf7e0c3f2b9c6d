/** Preflight checks for root, packages, free ports and disk space. Each failure is one line that says what to do. */
import { existsSync, statfsSync } from "node:fs";
import { createServer } from "node:net";
import { dirname, join } from "node:path";
import { once } from "node:events";
import { text as readText } from "node:stream/consumers";
import { FatalError, hasCode } from "#lib/base/errors.ts";
import { cgroupProblem } from "#lib/host/cgroups.ts";
import { findExecutable, isOnReadOnlyMount } from "#lib/host/paths.ts";
import { startProcess } from "#lib/host/subprocess.ts";
import type { Problem } from "#ops/diagnostics/problem.ts";

export { findExecutable };

const diskBytesMin = 512 * 1024 * 1024;

export function requireRoot(command: string): void {
  if (process.getuid?.() !== 0) throw new Error(`"trivet ${command}" needs root: run it with sudo`);
}

export function requireLinux(): void {
  if (process.platform !== "linux")
    throw new FatalError(
      "unsupported",
      `this system is ${process.platform}; Trivet runs on Linux (Debian 12 or later)`,
    );
  if (process.arch !== "x64" && process.arch !== "arm64")
    throw new FatalError(
      "unsupported",
      `the CPU architecture is ${process.arch}; Trivet runs on x64 and arm64`,
    );
}

export function requireCgroups(): void {
  const problem = cgroupProblem();
  if (problem !== undefined) throw new FatalError("unsupported", problem);
}

/** Installs Debian packages without removing any, and waits for apt's locks. Throws with apt-get's error. */
export async function installPackages(packages: string[], report?: (detail: string) => void): Promise<void> {
  await requireInstallable(packages);
  // No timeout: killing apt would leave packages half installed.
  const child = await startProcess("/bin/sh", [
    join(import.meta.dirname, "install-packages.sh"),
    ...packages,
  ]);
  child.stdout.setEncoding("utf8").on("data", (line: string) => report?.(line.trim()));
  const [stderr] = await Promise.all([readText(child.stderr), once(child, "close")]);
  if (child.exitCode !== 0) throw new Error(stderr.trim() || `failed to install ${packages.join(", ")}`);
}

export async function requireInstallable(packages: string[]): Promise<void> {
  if (packages.length === 0) return;
  if (isOnReadOnlyMount("/usr/bin"))
    throw new FatalError(
      "unsupported",
      `failed to install packages: the root file system is read-only; add ${packages.join(", ")} to the image`,
    );
  if (findExecutable("apt-get") !== undefined) return;
  const { installAdvice } = await import("#lib/host/install-advice.ts");
  const advice = packages.map((name) => installAdvice(name)).join(", and ");
  throw new FatalError("unsupported", `failed to install packages: this system has no apt-get; ${advice}`);
}

export function requireDisk(directory: string): void {
  const problem = diskProblem(directory);
  if (problem) throw new FatalError("diskFull", `${problem.cause}: ${problem.nextStep}`);
}

/** Checks the free space on the file system of the directory, or of its nearest existing parent. */
export function diskProblem(directory: string): Problem | undefined {
  if (!existsSync(directory)) return diskProblem(dirname(directory));
  const { bavail, bsize } = statfsSync(directory);
  if (bavail * bsize >= diskBytesMin) return undefined;
  return {
    severity: "failure",
    title: "The disk is nearly full",
    cause: `${directory} has ${Math.floor((bavail * bsize) / 1048576)} MiB free, and a node needs ${diskBytesMin / 1048576} MiB`,
    nextStep: "free some space and try again",
  };
}

export async function requireFreePort(port: number, purpose: string): Promise<void> {
  const problem = await portProblem(port, purpose);
  if (problem) throw new FatalError("portTaken", `${problem.cause}: ${problem.nextStep}`);
}

/** Checks whether another process listens on the port. */
export async function portProblem(port: number, purpose: string): Promise<Problem | undefined> {
  const server = createServer().listen({ port, host: "0.0.0.0", exclusive: true });
  try {
    await once(server, "listening");
    await once(server.close(), "close");
    return undefined;
  } catch (error) {
    if (!hasCode(error, "EADDRINUSE")) throw error;
    return {
      severity: "failure",
      title: "A port is in use",
      cause: `port ${port} (${purpose}) is in use by another process (see "ss -ltnp sport = :${port}")`,
      nextStep: `stop that process, or choose another port with --${purpose}-port`,
    };
  }
}
