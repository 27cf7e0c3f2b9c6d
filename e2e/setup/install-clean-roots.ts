/**
 * Installs the prerequisites of `npm run test:slow packages` and `npm run bench -- install`, which run without network.
 *
 *   node e2e/setup/install-clean-roots.ts [FILE ...]
 */
import { execFileSync } from "node:child_process";
import { existsSync } from "node:fs";
import { findExecutable, installPackages } from "#ops/service/preflight.ts";
import { missingPackages } from "#ops/service/program-checks.ts";
import { dockerCompose } from "../../scripts/test-programs/clients.ts";
import { buildLastPackages } from "../install/packages/last-packages.ts";
import { arm64Glibc, installedSystem, systems } from "../install/packages/systems.ts";

if (process.getuid?.() !== 0) {
  console.error("preparing the clean root file systems needs root; run this command with sudo");
  process.exit(1);
}
const missing = [
  ...missingPackages(),
  ...(findExecutable("debootstrap") === undefined ? ["debootstrap"] : []),
  ...(findExecutable("qemu-aarch64") === undefined ? ["qemu-user"] : []),
  ...(findExecutable("podman") === undefined ? ["podman", "netavark", "aardvark-dns"] : []),
  ...(existsSync(arm64Glibc) ? [] : ["libc6-arm64-cross"]),
];
if (missing.length > 0) {
  console.log(`installing ${missing.join(", ")} ...`);
  await installPackages(missing);
}
if (!dockerCompose.isInstalled) await dockerCompose.install();
for (const system of systems) {
  console.log(`preparing the root file system for ${system} ...`);
  await installedSystem(system);
}
// Debian eventually drops the packages that the last release pins, which must not block `scripts/release test`.
if (process.argv.some((file) => file.endsWith("last-release.slow.ts"))) await buildLastPackages();
execFileSync(
  process.execPath,
  [`${import.meta.dirname}/../../scripts/package.ts`, "--fetch", "--kind=image"],
  {
    stdio: "inherit",
  },
);
