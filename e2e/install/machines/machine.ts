/** Controls a stock Debian VM for installation tests. The `machine` script in this directory builds and boots it. */
import { createHash } from "node:crypto";
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { availableParallelism, userInfo } from "node:os";
import { basename, join } from "node:path";
import { readIfExists } from "#lib/host/files.ts";
import { installPackages } from "#ops/service/preflight.ts";
import { must, root, run } from "../../harness/harness.ts";
import type { Outcome } from "../../harness/harness.ts";

const script = join(import.meta.dirname, "machine");
// Do not use $HOME, which is different on a test host.
const cacheDir =
  process.env["TRIVET_MACHINES"] ??
  join(process.env["XDG_CACHE_HOME"] ?? join(userInfo().homedir, ".cache"), "trivet-machines");
/** Packages for the VM's offline apt repository, in addition to those that `trivet up` installs. */
const packages =
  "docker.io,ufw,firewalld,systemd-resolved,curl,apparmor,xfsprogs,lvm2,nfs-kernel-server,wireguard-tools";
const buildPackages =
  "debootstrap e2fsprogs gcc libc6-dev make flex bison bc libelf-dev xz-utils openssh-client".split(" ");
const runOptions = { timeoutMs: 3_600_000, env: { TRIVET_MACHINES: cacheDir } };

/** The user-mode Linux binary, which exists once a machine has been built. */
export const kernelPath = join(cacheDir, "linux");

export class Machine {
  readonly #version: string;

  constructor(version: 12 | 13) {
    this.#version = String(version);
  }

  /** Boots the VM, and copies this checkout to /opt/trivet. */
  async start(): Promise<void> {
    await this.startBare();
    await this.#copyCheckout();
  }

  /** Boots a default Debian installation, and builds it first if necessary. */
  async startBare(): Promise<void> {
    await this.build();
    await this.#boot("start", "--fresh");
  }

  /** Copies a host file or directory to /media in the VM, and returns its path there. */
  async copy(file: string): Promise<string> {
    const path = join("/media", basename(file));
    await must(script, ["copy", this.#version, file, path], runOptions);
    return path;
  }

  /** Runs a bash command as root. */
  run(command: string, limitSeconds = 900): Promise<Outcome> {
    return run(script, ["run", this.#version, "--limit", String(limitSeconds), command], runOptions);
  }

  /** Runs bash commands as root, and throws if one fails. Returns the trimmed output. */
  async must(commands: string, limitSeconds?: number): Promise<string> {
    const { code, stdout, stderr } = await this.run(`set -e\n${commands}`, limitSeconds);
    if (code !== 0) throw new Error(`${commands}\nexited with ${code}\n${stdout}${stderr}`);
    return stdout.trim();
  }

  async reboot(): Promise<void> {
    await this.#boot("reboot");
  }

  async stop(): Promise<void> {
    await must(script, ["stop", this.#version], runOptions);
  }

  /**
   * Copies the default installation to `disk`, unless that is up to date. The copy gets the `installed` packages, and
   * the `available` ones in its apt repository. The script `setUp` then runs in it.
   */
  async derive(
    disk: string,
    changes: { installed: string; available: string; setUp: string },
  ): Promise<void> {
    const { installed, available, setUp } = changes;
    await this.build();
    const flags = ["--with", installed, "--packages", available];
    const recipe = recipeOf(flags.join() + readFileSync(setUp, "utf8"));
    if (readIfExists(`${disk}.recipe`) === recipe) return;
    rmSync(`${disk}.recipe`, { force: true });
    await runBuildStep(`derive-${this.#version}`, ["derive", this.#version, ...flags, disk, setUp]);
    writeFileSync(`${disk}.recipe`, recipe);
  }

  /** Builds the disk and the kernel, unless they are up to date. Building needs the network. */
  async build(): Promise<void> {
    const stamp = join(cacheDir, this.#version, "recipe");
    const recipe = recipeOf(packages);
    if (readIfExists(stamp) === recipe) return runBuildStep("kernel", ["kernel"]);
    await installPackages(buildPackages);
    await runBuildStep(`build-${this.#version}`, ["build", this.#version, "--packages", packages]);
    writeFileSync(stamp, recipe);
  }

  /** A guest's system call switches between two host processes, which is faster on one CPU. Each version gets its own. */
  async #boot(command: "start" | "reboot", ...flags: string[]): Promise<void> {
    const cpu = String(Number(this.#version) % availableParallelism());
    await must("taskset", ["--cpu-list", cpu, script, command, this.#version, ...flags], runOptions);
  }

  /** Includes the npm packages that `./trivet` would download, because the VM has no network. */
  async #copyCheckout(): Promise<void> {
    const copy = mkdtempSync(join(cacheDir, "checkout-"));
    const fill = `git -C "$1" ls-files -z --cached --others --exclude-standard | tar -C "$1" --null --ignore-failed-read -cT - | tar -C "$2" -x
      cd "$2" && npm ci --omit=dev --prefer-offline --no-audit --no-fund`;
    try {
      await must("sh", ["-ec", fill, "sh", root, copy], runOptions);
      await must(script, ["copy", this.#version, copy, "/opt/trivet"], runOptions);
    } finally {
      rmSync(copy, { recursive: true });
    }
  }
}

function recipeOf(inputs: string): string {
  return createHash("sha256").update(readFileSync(script)).update(inputs).digest("hex");
}

/** Steps are serialized, because all VMs use the same kernel. */
async function runBuildStep(name: string, args: string[]): Promise<void> {
  mkdirSync(cacheDir, { recursive: true });
  const { code, stdout, stderr } = await run("flock", [cacheDir, script, ...args], runOptions);
  const log = join(cacheDir, `${name}.log`);
  writeFileSync(log, stdout + stderr);
  if (code !== 0) throw new Error(`failed to run "machine ${args[0]}": see ${log}`);
}
