/**
 * Pauses, resumes, saves and restores a whole lab, one command at a time. A snapshot is the state of all disks at one
 * instant, so the nodes return to it as after a power cut of the whole cluster, and none is behind what it has
 * acknowledged to another.
 */
import * as v from "valibot";
import { errorMessage } from "#lib/base/errors.ts";
import { validate } from "#lib/base/validate.ts";
import { run } from "#lib/host/subprocess.ts";
import { openLab } from "../lab.ts";
import { lockPause } from "../locks.ts";
import { labCommand } from "../names.ts";
import { announcePause, freezeLab, thawLab } from "../pause.ts";
import type { StartOptions } from "../restart.ts";
import { labState, pausedMessage, requireState, saveState } from "../state.ts";
import type { LabState } from "../state.ts";
import { SnapshotStore } from "./store.ts";

/** The rest of the state, such as published ports, belongs to the machine and is not restored. */
const savedLab = v.required(v.pick(labState, ["hosts", "faults", "pause"]));

export async function pauseLab(dir: string, options: StartOptions): Promise<void> {
  await using _lock = await lockPause(dir);
  await freezeLab(dir, options, async (state) => {
    if (state.pause === undefined)
      throw new Error(`the lab is stopped; start it with \`${labCommand(dir, "start")}\``);
    await announcePause(state, options);
  });
}

/** Also finishes an interrupted restore. Returns false if the lab is not paused. */
export async function resumeLab(dir: string, options: StartOptions): Promise<boolean> {
  await using _lock = await lockPause(dir);
  const { pause, restoring } = await requireState(dir);
  if (restoring !== undefined) await restoreDisks(dir, restoring);
  await thawLab(dir, options);
  return pause !== undefined || restoring !== undefined;
}

/** A lab that was running continues afterwards, also if the snapshot fails. */
export async function saveSnapshot(dir: string, name: string, options: StartOptions): Promise<void> {
  requireValidName(dir, name);
  await using _lock = await lockPause(dir);
  const store = new SnapshotStore(dir);
  if (store.names().includes(name))
    throw new Error(
      `snapshot ${name} already exists; delete it with \`${labCommand(dir, "delete-snapshot", name)}\``,
    );
  const { pause, restoring } = await requireState(dir);
  try {
    await freezeLab(dir, options, async (state) => {
      // This includes the file systems of volumes. Flushing one dirties the file system that holds its image.
      for (let pass = 0; pass < 2; pass++) await run("sync", []);
      await store.save(name, savedPartOf(state));
    });
    options.progress?.(`snapshot ${name} was saved${pause === undefined ? "" : "; the lab stays paused"}`);
  } catch (cause) {
    throw new Error(`failed to save snapshot ${name}: ${errorMessage(cause)}`, { cause });
  } finally {
    if (pause === undefined && restoring === undefined) await thawLab(dir, options);
  }
}

/** Discards the lab's current state. The nodes that ran when the snapshot was saved run afterwards. */
export async function restoreSnapshot(dir: string, name: string, options: StartOptions): Promise<void> {
  await using _lock = await lockPause(dir);
  requireSnapshot(dir, name);
  await restoreDisks(dir, name);
  options.progress?.("the disks were restored; starting the nodes");
  await thawLab(dir, options);
}

export async function deleteSnapshot(dir: string, name: string): Promise<void> {
  await using _lock = await lockPause(dir);
  requireSnapshot(dir, name);
  const state = await requireState(dir);
  if (state.restoring === name) throw new Error(pausedMessage(state));
  await new SnapshotStore(dir).delete(name);
}

/** Leaves the lab powered off and paused. While the disks are mixed, `restoring` keeps every host from starting. */
async function restoreDisks(dir: string, name: string): Promise<void> {
  const store = new SnapshotStore(dir);
  try {
    const saved = validate(savedLab, store.labOf(name), `snapshot ${name}`);
    await store.restore(name, async (replace) =>
      (await openLab(dir)).powerOffAll(async (state) => {
        await saveState({ ...state, restoring: name });
        await replace();
        Object.assign(state, saved);
        delete state.restoring;
      }),
    );
  } catch (cause) {
    const state = await requireState(dir);
    const outcome = state.restoring === undefined ? "the lab's data is unchanged" : pausedMessage(state);
    throw new Error(`failed to restore snapshot ${name}: ${errorMessage(cause)}; ${outcome}`, { cause });
  }
}

/** The snapshot of a stopped lab starts all nodes, as `lab start` would. */
function savedPartOf({ hosts, faults, pause }: LabState): v.InferOutput<typeof savedLab> {
  const names = hosts.map(({ name }) => name);
  const poweredOff = structuredClone(hosts);
  for (const host of poweredOff) {
    host.paused = false;
    delete host.init;
    delete host.needsRemount;
    for (const service of Object.values(host.services)) delete service.process;
  }
  return { hosts: poweredOff, faults, pause: pause ?? { poweredOn: names, running: names } };
}

function requireValidName(dir: string, name: string): void {
  if (["list", "ls", "restore", "delete", "rm"].includes(name))
    throw new Error(
      `"${name}" is not a valid snapshot name; did you mean \`${labCommand(dir, "snapshots")}\`, \`${labCommand(dir, "restore")}\` or \`${labCommand(dir, "delete-snapshot")}\`?`,
    );
  if (!/^[a-z0-9][\w.-]{0,62}$/i.test(name))
    throw new Error(
      `${JSON.stringify(name)} is not a valid snapshot name: use up to 63 letters, digits, dots, underscores and hyphens, and start with a letter or digit`,
    );
}

function requireSnapshot(dir: string, name: string): void {
  const names = new SnapshotStore(dir).names();
  if (!names.includes(name))
    throw new Error(
      `there is no snapshot ${JSON.stringify(name)}; the lab has ${names.length === 0 ? "none" : names.join(", ")}`,
    );
}
