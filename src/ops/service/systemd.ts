/**
 * Runs the node as a systemd unit, which logs to the journal. If /etc is read-only, the unit is in /run and lasts until
 * the next boot, at which a unit of the image must run `trivet up` or `trivet start`.
 */
import { existsSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { isOnReadOnlyMount, logindDropInPath } from "#lib/host/paths.ts";
import { sharesNamespace } from "#lib/host/processes.ts";
import { flushPathSync } from "#lib/host/flush.ts";
import { readIfExists } from "#lib/host/files.ts";
import { executeSync } from "#lib/host/subprocess.ts";
import type { ServiceManager } from "./service-manager.ts";
import { nodeSearchPath } from "./program-checks.ts";
import { packagedUnitDirectory, startsAtBoot, unitName, unitsOf } from "./systemd-units.ts";

const timeoutMs = 180_000;
const unitDirectories = { persistent: "/etc/systemd/system", runtime: "/run/systemd/system" };
/** The environment variables that the node inherits from the command that starts it. */
const inheritedVariables = ["TRIVET_LOG_LEVEL", "TRIVET_SLOW_REQUEST_MS"];

/**
 * Returns false in a different network namespace from systemd's, because a unit would start the node in the wrong one.
 */
export function isSystemdAvailable(): boolean {
  return existsSync("/run/systemd/system") && sharesNamespace(1, "net") !== false;
}

export function hasUnit(dataDir: string): boolean {
  if (!isSystemdAvailable()) return false;
  const name = unitName(dataDir);
  // The package's unit file exists even if there is no node.
  const isUsed = existsSync(dataDir) || existsSync(unitPath(`multi-user.target.wants/${name}`));
  // /etc may have been remounted since the unit was written.
  const isWritten = Object.values(unitDirectories).some((each) => existsSync(unitPath(name, each)));
  return isWritten || (isUsed && existsSync(packagedPath(name)));
}

export function systemd(dataDir: string): ServiceManager {
  const name = unitName(dataDir);
  return {
    logLocation: `journalctl -u ${name}`,
    isActive: () =>
      !["inactive", "failed"].includes(systemctl("show", "--value", "--property=ActiveState", name)),
    start(launcher) {
      const environment: Record<string, string> = { PATH: nodeSearchPath() };
      for (const key of inheritedVariables)
        if (process.env[key] !== undefined) environment[key] = process.env[key];
      writeUnits(unitsOf({ name, launcher, dataDir, environment }));
      // "enable" also reloads the units. --force replaces a link to the unit's other location (/etc or /usr/lib).
      systemctl("enable", ...scopeFlags(), "--now", "--force", name);
      flushEnablement();
      return Promise.resolve();
    },
    stop() {
      systemctl("disable", ...scopeFlags(), "--now", name);
      flushEnablement();
      return Promise.resolve();
    },
    readLog(count) {
      // Filter by identifier. That omits systemd's own lines, and includes a process that exited before journald
      // recorded its unit.
      const args = [`--identifier=${name}`, `--lines=${count}`, "--output=cat", "--quiet", "--no-pager"];
      const { stdout, failure } = executeSync("journalctl", args, { timeoutMs });
      return failure === undefined ? stdout.trimEnd().split("\n") : [];
    },
  };
}

/** The node must be stopped. */
export function removeUnits(dataDir: string): void {
  if (!hasUnit(dataDir)) return;
  const name = unitName(dataDir);
  for (const unit of [`${name}-pods`, name]) {
    if (!existsSync(unitPath(unit)) && !existsSync(packagedPath(unit))) continue;
    systemctl("disable", ...scopeFlags(), "--now", "--no-reload", unit);
    if (systemctl("show", "--value", "--property=ActiveState", unit) === "failed")
      systemctl("reset-failed", unit);
    rmSync(unitPath(unit), { force: true });
  }
  rmSync(logindDropInPath(name), { force: true });
  systemctl("daemon-reload");
}

/** Runs systemctl and returns its output. Throws with its error message on failure. */
export function systemctl(...args: string[]): string {
  const { exitCode, stdout, stderr, failure } = executeSync("systemctl", ["--quiet", ...args], {
    timeoutMs,
  });
  if (exitCode === 0) return stdout.trim();
  throw new Error(
    `systemctl ${args.join(" ")}: ${failure?.error.message ?? stderr.trim().replaceAll("\n", " ")}`,
  );
}

/** A unit in /etc overrides the packaged one. An unchanged unit is not written, because a full disk would empty it. */
function writeUnits(units: Record<string, string>): void {
  for (const [name, text] of Object.entries(units)) {
    const current = readIfExists(unitPath(name));
    if (readIfExists(packagedPath(name)) === text) {
      // An empty file means that an administrator has masked the unit.
      if (current) rmSync(unitPath(name));
    } else if (current !== text) writeFileSync(unitPath(name), text, { flush: true });
  }
}

/** systemctl does not flush the link that decides whether the node starts at the next boot. */
function flushEnablement(): void {
  const links = join(unitDirectory(), "multi-user.target.wants");
  if (existsSync(links)) flushPathSync(links);
}

function packagedPath(name: string): string {
  return join(packagedUnitDirectory, `${name}.service`);
}

function unitPath(name: string, directory = unitDirectory()): string {
  return join(directory, `${name}.service`);
}

function unitDirectory(): string {
  return isOnReadOnlyMount(unitDirectories.persistent) ? unitDirectories.runtime : unitDirectories.persistent;
}

function scopeFlags(): string[] {
  return unitDirectory() === unitDirectories.runtime ? ["--runtime"] : [];
}

/** On a read-only root, the node's own unit is gone after a reboot, and the image's `trivet-up` starts the node. */
export function nodeStartsAtBoot(dataDir: string): boolean {
  return [unitName(dataDir), "trivet-up"].some((name) => startsAtBoot(`${name}.service`));
}

export function needsBootUnit(dataDir: string): boolean {
  return isSystemdAvailable() && scopeFlags().length > 0 && !nodeStartsAtBoot(dataDir);
}
