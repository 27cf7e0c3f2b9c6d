/**
 * Downloads and builds what the given files of `npm run test:slow platforms` need, because they run without network.
 *
 *   node e2e/setup/install-platforms.ts FILE ...
 */
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { basename } from "node:path";
import { findExecutable } from "#lib/host/paths.ts";
import { installPackages } from "#ops/service/preflight.ts";
import { missingPackages } from "#ops/service/program-checks.ts";
import type { Architecture } from "#release/manifest.ts";
import { Machine } from "../install/machines/machine.ts";
import { installedSystem } from "../install/packages/systems.ts";
import { ownArchitecture } from "../install/packages/test-package.ts";

const preparations: Record<string, () => Promise<unknown>> = {
  "debian-12": () => installedSystem("debian-12"),
  "debian-13": () => installedSystem("debian-13"),
  "debian-sid": () => installedSystem("debian-sid"),
  "fedora-like": () => installedSystem("fedora-like"),
  oldest: () => installedSystem("oldest"),
  async container() {
    await installedSystem("debian-13");
    await new Machine(13).build();
  },
  arm64: prepareArm64,
  "small-machine": prepareArm64,
  "usb-devices": prepareArm64,
};

if (process.getuid?.() !== 0) {
  console.error("preparing the platforms needs root; run this command with sudo");
  process.exit(1);
}
await installMissing({ debootstrap: "debootstrap" });
fetchBundledPrograms(ownArchitecture);
for (const file of process.argv.slice(2)) {
  const name = basename(file, ".slow.ts");
  const prepare = preparations[name] ?? assert.fail(`unknown platform ${name}`);
  console.log(`preparing the platform ${name} ...`);
  await prepare();
}

async function prepareArm64(): Promise<void> {
  await installMissing({ "qemu-system-aarch64": "qemu-system-arm", depmod: "kmod", xz: "xz-utils" });
  await installedSystem("debian-13-arm64");
  fetchBundledPrograms("arm64");
}

/** Takes Debian packages, by a program that each provides. */
async function installMissing(packages: Record<string, string>): Promise<void> {
  const tools = Object.entries(packages).flatMap(([program, name]) =>
    findExecutable(program) ? [] : [name],
  );
  const missing = [...missingPackages(), ...tools];
  if (missing.length > 0) await installPackages(missing);
}

function fetchBundledPrograms(architecture: Architecture): void {
  const args = [
    `${import.meta.dirname}/../../scripts/package.ts`,
    "--fetch",
    "--kind=image",
    "--arch",
    architecture,
  ];
  execFileSync(process.execPath, args, { stdio: "inherit" });
}
