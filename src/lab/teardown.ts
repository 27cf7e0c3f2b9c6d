/** Releases what a lab holds on the machine. A failed step does not prevent the remaining steps. */
import { rmdir } from "node:fs/promises";
import { dirname } from "node:path";
import { ignoreErrorCodes } from "#lib/base/errors.ts";
import { removeCgroups } from "./cgroups.ts";
import { removeContexts } from "./contexts.ts";
import { stopDaemon } from "./daemons.ts";
import { remountDisk, unmountDisk } from "./disk.ts";
import { pathOnMachine, powerOff } from "./host.ts";
import { disconnectInternet } from "./internet.ts";
import { loadLabs } from "./inventory.ts";
import { removeLabFiles } from "./lab-directory.ts";
import { lockMachine } from "./locks.ts";
import { namedLabsDir } from "./names.ts";
import { closePorts } from "./published-ports.ts";
import { saveHost, updateState } from "./state.ts";
import type { HostState, LabState } from "./state.ts";
import { removeSwitch, unplug } from "./switch.ts";

/** Leaves only the lab's files, as a reboot of the machine does. The caller must hold the lab's exclusive lock. */
export async function powerOffLab(lab: LabState): Promise<void> {
  const failures: unknown[] = [];
  const attempt = (step: () => Promise<unknown>) => step().catch((error: unknown) => failures.push(error));
  await attempt(() => stopDaemon(lab, "notice"));
  await attempt(() => closePorts(lab));
  await attempt(() => disconnectInternet(lab));
  for (const host of lab.hosts) {
    await attempt(() => unplug(lab, host));
    await attempt(() => powerOff(lab, host));
    await attempt(() => remountAfterPowerCut(lab, host));
    host.paused = false;
  }
  for (const host of lab.hosts) await attempt(() => unmountDisk(pathOnMachine(lab, host, "/var/lib")));
  await attempt(() => removeSwitch(lab));
  await attempt(() => removeCgroups(lab.id));
  if (failures.length > 0)
    throw new AggregateError(failures, `failed to stop the lab completely: ${String(failures[0])}`);
}

/** Removes a lab that is off. The caller must hold the lab's exclusive lock. */
export async function removeLab(lab: LabState, warn: (message: string) => void): Promise<void> {
  await using _lock = await lockMachine();
  await removeContexts(lab, warn);
  if (lab.madePaths.length > 0) await releaseMountPoints(lab);
  await removeLabFiles(lab.dir);
  await removeIfEmpty(lab.dir);
  if (dirname(lab.dir) === namedLabsDir) await removeIfEmpty(namedLabsDir);
}

/** Remounts while the host is still off, because the machine reads files such as the kubeconfig from the disk. */
export async function remountAfterPowerCut(lab: LabState, host: HostState): Promise<void> {
  if (!host.needsRemount) return;
  await remountDisk(lab, host, pathOnMachine(lab, host, "/var/lib"));
  delete host.needsRemount;
  await saveHost(lab, host);
}

/** Removing a mount point detaches what other hosts have mounted on it, so a remaining lab inherits them. */
async function releaseMountPoints(lab: LabState): Promise<void> {
  const heir = [...(await loadLabs()).values()].find(({ dir }) => dir !== lab.dir);
  if (heir === undefined) for (const path of lab.madePaths) await removeIfEmpty(path);
  else await updateState(heir, ({ madePaths }) => madePaths.push(...lab.madePaths));
}

/** Keeps a non-empty directory, because other software may have started to use a mount point that the lab created. */
async function removeIfEmpty(path: string): Promise<void> {
  await rmdir(path).catch(ignoreErrorCodes("ENOTEMPTY", "ENOENT"));
}
