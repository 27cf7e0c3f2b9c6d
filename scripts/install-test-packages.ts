/**
 * Brings the Debian packages that end-to-end tests need where they are missing and this is root, and
 * upstream's own programs and others' where micromamba is there; says so where it can't, and then those tests say that
 * they are skipped.
 */
import { spawnSync } from "node:child_process";
import { mkdirSync } from "node:fs";
import { downloadProgram, presentProgram } from "#addons/registry/program.ts";
import { findProgram, installPackages, missingPackages } from "#cli/system.ts";
import { hasPythonClient } from "../e2e/harness.ts";
import { bringEarlierCommits } from "../e2e/upgrade/releases.ts";
import { clients, commandLines, objectStorage } from "./clients.ts";
import { installedSystem } from "../e2e/packages/systems.test-suite.ts";
import { bringContainerd2, ociRuntimes } from "./newer-runtimes.ts";
import { bringIngressPrograms, hasIngressPrograms } from "./ingress-programs.ts";
import { canHavePrograms } from "./programs.ts";
import type { Programs } from "./programs.ts";
import { registryCache } from "./registry-program.ts";
import { upstreamPrograms } from "./upstream.ts";

const missing = [
  ...missingPackages(),
  ...(findProgram("kubectl") === undefined ? ["kubernetes-client"] : []),
  ...["zsh", "fish"].filter((shell) => findProgram(shell) === undefined),
  ...(findProgram("etcd") === undefined ? ["etcd-server"] : []),
  ...(findProgram("etcdctl") === undefined ? ["etcd-client"] : []),
  ...(findProgram("chromium-headless-shell") === undefined ? ["chromium-headless-shell"] : []),
  ...(findProgram("openssl") === undefined ? ["openssl"] : []),
  ...(findProgram("mkfs.xfs") === undefined ? ["xfsprogs"] : []),
  ...(findProgram("skopeo") === undefined ? ["skopeo"] : []),
  ...(findProgram("wg") === undefined ? ["wireguard-tools"] : []),
  ...(findProgram("wireguard-go") === undefined ? ["wireguard-go"] : []),
  ...(hasPythonClient() ? [] : ["python3-kubernetes"]),
];
if (missing.length === 0) console.log("all packages for the end-to-end tests are there");
else if (process.getuid?.() !== 0)
  console.log(`not root: end-to-end tests that need ${missing.join(", ")} are skipped`);
else {
  console.log(`installing ${missing.join(", ")} ...`);
  await installPackages(missing);
}

if (process.getuid?.() === 0 && presentProgram(registryCache) === undefined) {
  console.log("downloading docker-registry (5 MB) ...");
  mkdirSync(registryCache, { recursive: true });
  await downloadProgram(registryCache);
}

if (process.getuid?.() === 0 && !hasIngressPrograms()) {
  console.log("downloading nginx, pebble and h2load (6 MB) ...");
  await bringIngressPrograms();
}

bring(commandLines, "kubectl and Helm (30 MB)");
bring(objectStorage, "MinIO (33 MB)");
bring(upstreamPrograms, "upstream's Kubernetes and etcd (150 MB)");
bring(clients, "Traefik, CoreDNS, Prometheus and Flux (160 MB)");
if (process.env["TRIVET_TESTS"] === "long" && canHavePrograms) {
  bring(ociRuntimes, "runc and crun (10 MB)");
  await bringContainerd2();
}
await bringEarlierCommits();
// It is made by asking dpkg, whose database the tests' hosts don't have.
if (process.getuid?.() === 0) await installedSystem("fedora-like");

console.log("the programs that Trivet's packages carry:");
const fetch = ["--fetch", "--arch", process.arch === "x64" ? "amd64" : process.arch];
spawnSync(process.execPath, [`${import.meta.dirname}/package.ts`, ...fetch], { stdio: "inherit" });

function bring(programs: Programs, what: string): void {
  if (programs.areThere || !canHavePrograms) return;
  console.log(`downloading ${what} ...`);
  try {
    programs.bring();
  } catch (error) {
    console.log(`their tests are skipped: ${(error as Error).message.split("\n")[0]}`);
  }
}
