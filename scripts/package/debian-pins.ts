/** Reads and updates packaging/debian-packages.lock.json, which pins each bundled Debian package by its checksum. */
import { rmSync } from "node:fs";
import { join } from "node:path";
import { readIfExists } from "#lib/host/files.ts";
import type { Architecture } from "#release/manifest.ts";
import { openApt } from "./apt.ts";
import type { AptPackage } from "./apt.ts";
import type { Build } from "./build.ts";
import { replaceJsonFile } from "./files.ts";

export interface PackageRef {
  suite: string;
  architecture: Architecture;
  name: string;
}

interface Pin {
  version: string;
  sha256: string;
}

type Checkout = Pick<Build, "root" | "workDir">;

/** An unpinned package is pinned to Debian's current version. */
export async function pinOf(build: Checkout, ref: PackageRef): Promise<Pin> {
  return readPins(build)[keyOf(ref)] ?? writePin(build, ref, await newestOf(build, ref));
}

/**
 * Throws unless every pin is Debian's newest version. A point release absorbs security updates, and Debian 14 does not
 * mark them, so any newer version may be one.
 */
export async function requireCurrentPins(build: Checkout): Promise<void> {
  const outdated = await outdatedPins(build);
  if (outdated.length === 0) return;
  const updates = new Set(outdated.map(({ newest }) => `${newest.Package} ${newest.Version}`));
  throw new Error(
    `Debian has updates for pinned packages (${[...updates].join(", ")}): run "npm run package -- --update", and commit the changes`,
  );
}

export async function updatePins(build: Checkout): Promise<void> {
  for (const { ref, pin, newest } of await outdatedPins(build)) {
    console.log(`${keyOf(ref)}: ${pin.version} to ${newest.Version}`);
    writePin(build, ref, newest);
    rmSync(linkedLicensesPath(build, ref), { force: true });
  }
}

export async function newestOf(
  build: Checkout,
  { suite, architecture, name }: PackageRef,
): Promise<AptPackage> {
  const { packages } = await openApt(build, suite, architecture);
  const newest = packages.find((each) => each.Package === name);
  if (newest === undefined) throw new Error(`Debian ${suite} has no package ${name} for ${architecture}`);
  return newest;
}

export function linkedLicensesPath({ root }: Checkout, { suite, name }: PackageRef): string {
  return join(root, `packaging/linked-licenses/${suite}-${name}.txt.gz`);
}

async function outdatedPins(build: Checkout): Promise<{ ref: PackageRef; pin: Pin; newest: AptPackage }[]> {
  const outdated = [];
  for (const [key, pin] of Object.entries(readPins(build))) {
    const [suite, name, architecture] = key.split(/[/:]/) as [string, string, Architecture];
    const ref = { suite, name, architecture };
    const newest = await newestOf(build, ref);
    if (newest.SHA256 !== pin.sha256) outdated.push({ ref, pin, newest });
  }
  return outdated;
}

function readPins(build: Checkout): Record<string, Pin> {
  return JSON.parse(readIfExists(lockPath(build)) ?? "{}") as Record<string, Pin>;
}

function writePin(build: Checkout, ref: PackageRef, { Version, SHA256 }: AptPackage): Pin {
  const pin = { version: Version, sha256: SHA256 };
  const pins = Object.entries({ ...readPins(build), [keyOf(ref)]: pin });
  replaceJsonFile(lockPath(build), Object.fromEntries(pins.toSorted(([a], [b]) => (a < b ? -1 : 1))));
  return pin;
}

function keyOf({ suite, name, architecture }: PackageRef): string {
  return `${suite}/${name}:${architecture}`;
}

function lockPath({ root }: Checkout): string {
  return join(root, "packaging/debian-packages.lock.json");
}
