/** Prepares a host for DRBD: loads the kernel module, and obtains the programs from the distribution. */
import { existsSync } from "node:fs";
import { writeFile } from "node:fs/promises";
import { release } from "node:os";
import { basename, join } from "node:path";
import { errorMessage } from "#lib/base/errors.ts";
import { readIfExists } from "#lib/host/files.ts";
import { findExecutable } from "#lib/host/paths.ts";
import { execute, run } from "#lib/host/subprocess.ts";
import { unpackPackages } from "#lib/host/unpacked-packages.ts";
import { readDrbdStatus } from "./drbd-status.ts";
import { foreignResources } from "./drbd.ts";
import type { DrbdPrograms } from "./drbd.ts";

const helperParameter = "/sys/module/drbd/parameters/usermode_helper";
/** DRBD takes the exit code 0 as consent to a sync, but not as proof that a peer is fenced. */
const helper = "/bin/true";

/** Rejects with the reason if the host cannot store copies. Calls must not overlap. */
export async function setUpDrbd(packageDir: string): Promise<DrbdPrograms> {
  await loadModule();
  const programs = findDrbdPrograms(packageDir) ?? (await installPrograms(packageDir));
  const foreign = await foreignResources(programs).catch((cause: unknown) => {
    throw new Error(
      `failed to reach DRBD, which does not work in a container or a lab: ${errorMessage(cause)}`,
      { cause },
    );
  });
  // The helper is one setting for the whole host.
  if (foreign.length > 0)
    throw new Error(
      `other software uses DRBD on this host (resources: ${foreign.join(", ")}), and Trivet cannot share it`,
    );
  await writeFile(helperParameter, helper);
  return programs;
}

/** Frees the module's memory if Trivet has configured it and it has no devices. A built-in module stays. */
export async function unloadDrbdIfUnused(): Promise<void> {
  if (readDrbdStatus()?.devices.size === 0 && readIfExists(helperParameter)?.trim() === helper)
    await execute("modprobe", ["--remove", "drbd"]);
}

/** Prefers the host's own installation of drbd-utils, then the unpacked one, and then the archive's. */
export function findDrbdPrograms(packageDir: string): DrbdPrograms | undefined {
  const roots = ["/", join(packageDir, "package")].flatMap((root) => [join(root, "usr"), root]);
  const find = (path: string) =>
    roots.map((root) => join(root, path)).find((each) => existsSync(each)) ?? findExecutable(basename(path));
  const [drbdsetup, drbdmeta] = [find("lib/drbd/drbdsetup-84"), find("sbin/drbdmeta")];
  return drbdsetup === undefined || drbdmeta === undefined ? undefined : { drbdsetup, drbdmeta };
}

async function loadModule(): Promise<void> {
  // `minor_count` only sizes a memory pool, which takes 32 MB by default. It does not limit the number of devices.
  if (readDrbdStatus() === undefined)
    await run("modprobe", ["drbd", "minor_count=1"]).catch((cause: unknown) => {
      const advice = `use a kernel with CONFIG_BLK_DEV_DRBD, such as Debian's; on Ubuntu before 25.10, install linux-modules-extra-${release()}`;
      throw new Error(`failed to load DRBD into kernel ${release()}: ${errorMessage(cause)}; ${advice}`, {
        cause,
      });
    });
  const version = readDrbdStatus()?.version ?? "unknown";
  if (!version.startsWith("8.4."))
    throw new Error(`the DRBD module has version ${version}, but Trivet needs the kernel's own version 8.4`);
}

async function installPrograms(packageDir: string): Promise<DrbdPrograms> {
  await unpackPackages(packageDir, ["drbd-utils"], {}).catch((cause: unknown) => {
    throw new Error(
      `failed to download drbd-utils: ${errorMessage(cause)}; install that package on the node`,
      { cause },
    );
  });
  const programs = findDrbdPrograms(packageDir);
  if (programs === undefined) throw new Error("the distribution's drbd-utils does not support DRBD 8.4");
  return programs;
}
