/** Implements the commands that pause, resume, save and restore a whole lab. */
import { formatMebibytes } from "#lib/async/progress.ts";
import { trivetProgram } from "#lab/cluster.ts";
import type { Lab } from "#lab/lab.ts";
import { labCommand } from "#lab/names.ts";
import type { StartOptions } from "#lab/restart.ts";
import {
  deleteSnapshot,
  pauseLab,
  restoreSnapshot,
  resumeLab,
  saveSnapshot,
} from "#lab/snapshots/snapshots.ts";
import { SnapshotStore } from "#lab/snapshots/store.ts";
import type { CommandContext } from "../shared/context.ts";
import { table } from "../shared/output.ts";

interface WaitFlags {
  timeout: number;
}

export async function labPauseCommand(context: CommandContext, { dir }: Lab): Promise<void> {
  await pauseLab(dir, startOptions(context));
  context.progress.line(`the lab is paused; "trivet ${labCommand(dir, "resume")}" resumes it`);
}

export async function labResumeCommand(context: CommandContext, lab: Lab, flags: WaitFlags): Promise<void> {
  if (await resumeLab(lab.dir, startOptions(context, flags)))
    return context.progress.line("the lab is running");
  const idle = lab.status().find(({ state }) => state !== "running");
  if (idle === undefined) return context.progress.line("the lab is not paused: nothing to do");
  const remedy =
    idle.state === "paused" ? labCommand(lab.dir, "resume", idle.name) : labCommand(lab.dir, "start");
  throw new Error(`the lab is not paused, but node ${idle.name} is ${idle.state}: run \`${remedy}\``);
}

export function snapshotCommand(
  context: CommandContext,
  lab: Lab,
  name: string,
  flags: WaitFlags,
): Promise<void> {
  return saveSnapshot(lab.dir, name, startOptions(context, flags));
}

export async function restoreCommand(
  context: CommandContext,
  lab: Lab,
  name: string,
  flags: WaitFlags,
): Promise<void> {
  await restoreSnapshot(lab.dir, name, startOptions(context, flags));
  context.progress.line(`the lab has returned to snapshot ${name}`);
}

export async function deleteSnapshotCommand(context: CommandContext, lab: Lab, name: string): Promise<void> {
  await deleteSnapshot(lab.dir, name);
  context.progress.line(`snapshot ${name} was deleted`);
}

export function listSnapshotsCommand(context: CommandContext, lab: Lab, format: string): void {
  const snapshots = new SnapshotStore(lab.dir).list();
  if (format === "json") return context.print(JSON.stringify({ snapshots }));
  if (snapshots.length === 0)
    return context.progress.line(
      `there is no snapshot; save one with "trivet ${labCommand(lab.dir, "snapshot", "NAME")}"`,
    );
  const rows = snapshots.map(({ name, created, sizeBytes }) => [
    name,
    created.replace(/\.\d+Z$/, "Z"),
    formatMebibytes(sizeBytes),
  ]);
  context.print(table(["NAME", "CREATED", "SIZE"], rows, "   "));
}

function startOptions(context: CommandContext, flags?: WaitFlags): StartOptions {
  return {
    program: trivetProgram([context.launcher]),
    progress: (message) => context.progress.line(message),
    ...(flags && { timeoutSeconds: flags.timeout }),
  };
}
