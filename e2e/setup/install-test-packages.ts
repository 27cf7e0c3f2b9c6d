/**
 * Installs the programs that a test tier needs. Debian packages need root, and conda-forge's need micromamba; without
 * them, the tests that use those programs are skipped.
 *
 *   node e2e/setup/install-test-packages.ts [smoke|e2e|slow]
 */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdirSync } from "node:fs";
import { downloadRegistryBinary, findRegistryBinary } from "#addons/registry/binary.ts";
import { findExecutable, installPackages } from "#ops/service/preflight.ts";
import { missingPackages } from "#ops/service/program-checks.ts";
import { hasPythonClient } from "../harness/harness.ts";
import { installLastDependencies } from "../ops/upgrade/releases.ts";
import {
  actionlint,
  clients,
  cliTools,
  helm3,
  newerRestic,
  objectStorage,
  openssh,
  postgresPrograms,
} from "../../scripts/test-programs/clients.ts";
import { installedSystem } from "../install/packages/systems.ts";
import { downloadContainerd2, ociRuntimes } from "../../scripts/test-programs/newer-runtimes.ts";
import { downloadIngressPrograms, hasIngressPrograms } from "../../scripts/test-programs/ingress.ts";
import { downloadImageBuilders, hasImageBuilders, tilt } from "../../scripts/test-programs/image-builders.ts";
import { downloadMdnsPrograms, hasMdnsPrograms } from "../../scripts/test-programs/mdns.ts";
import { canUseConda } from "../../scripts/test-programs/conda.ts";
import type { CondaEnvironment } from "../../scripts/test-programs/conda.ts";
import { registryCache } from "../../scripts/test-programs/registry.ts";
import { basicPackages } from "../../scripts/test-runner/declared-programs.ts";
import { upstreamPrograms } from "../../scripts/upstream.ts";

const tier = process.argv[2] ?? "e2e";

/** Debian packages, by a program that each provides. */
const endToEndPackages = {
  ...basicPackages,
  curl: "curl",
  zsh: "zsh",
  fish: "fish",
  "chromium-headless-shell": "chromium-headless-shell",
  "mkfs.xfs": "xfsprogs",
  dig: "bind9-dnsutils",
  dnsmasq: "dnsmasq-base",
  gcc: "gcc",
  "musl-gcc": "musl-tools",
  pgrep: "procps",
  restic: "restic",
  ssh: "openssh-client",
  skopeo: "skopeo",
  slirp4netns: "slirp4netns",
  sudo: "sudo",
  wg: "wireguard-tools",
  "wireguard-go": "wireguard-go",
};

if (tier === "smoke") await installMissing(basicPackages);
else await Promise.all([installFromDebian(), installFromCondaForge(), installLastDependencies()]);

async function installMissing(packages: Record<string, string>, others: string[] = []): Promise<void> {
  const forTests = Object.entries(packages).flatMap(([program, name]) =>
    findExecutable(program) ? [] : [name],
  );
  const missing = [...missingPackages(), ...forTests, ...others];
  if (missing.length === 0) return;
  if (process.getuid?.() !== 0)
    return console.log(`not root: skipping the tests that need ${missing.join(", ")}`);
  console.log(`installing ${missing.join(", ")} ...`);
  await installPackages(missing);
}

async function installFromDebian(): Promise<void> {
  await installMissing(endToEndPackages, hasPythonClient() ? [] : ["python3-kubernetes"]);

  if (process.getuid?.() === 0 && findRegistryBinary(registryCache) === undefined) {
    console.log("downloading docker-registry (5 MB) ...");
    mkdirSync(registryCache, { recursive: true });
    await downloadRegistryBinary(registryCache);
  }

  if (process.getuid?.() === 0 && !hasIngressPrograms()) {
    console.log("downloading nginx, pebble and h2load (6 MB) ...");
    await downloadIngressPrograms();
  }

  if (tier === "slow") await installMissing({ "mkfs.btrfs": "btrfs-progs" });
  if (tier === "slow" && process.getuid?.() === 0 && !hasImageBuilders()) await downloadImageBuilders();
  if (tier === "slow" && process.getuid?.() === 0 && !hasMdnsPrograms()) await downloadMdnsPrograms();
  if (tier === "slow" && canUseConda) await downloadContainerd2();
  // Building this root file system queries the dpkg database, which test hosts do not have.
  if (process.getuid?.() === 0) await installedSystem("fedora-like");

  console.log("fetching the binaries that Trivet's packages bundle ...");
  const fetch = ["--fetch", "--arch", process.arch === "x64" ? "amd64" : process.arch];
  await once(
    spawn(process.execPath, [`${import.meta.dirname}/../../scripts/package.ts`, ...fetch], {
      stdio: "inherit",
    }),
    "exit",
  );
}

async function installFromCondaForge(): Promise<void> {
  await install(cliTools, "kubectl and Helm (30 MB)");
  await install(helm3, "Helm 3");
  await install(actionlint, "actionlint");
  await install(objectStorage, "MinIO (33 MB)");
  await install(postgresPrograms, "PostgreSQL (30 MB)");
  await install(openssh, "OpenSSH");
  await install(newerRestic, "restic 0.18");
  await install(upstreamPrograms, "upstream's Kubernetes and etcd (150 MB)");
  await install(clients, "Traefik, CoreDNS, Prometheus and Flux (160 MB)");
  if (tier === "slow") await install(ociRuntimes, "runc and crun (10 MB)");
  if (tier === "slow") await install(tilt, "Tilt (33 MB)");
}

async function install(programs: CondaEnvironment, description: string): Promise<void> {
  if (programs.isInstalled || !canUseConda) return;
  console.log(`downloading ${description} ...`);
  try {
    await programs.install();
  } catch (error) {
    console.log(
      `failed to download ${description}, so the dependent tests will be skipped: ${(error as Error).message.split("\n")[0]}`,
    );
  }
}
