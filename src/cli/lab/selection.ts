/** Selects the lab on which a `trivet lab` subcommand acts. */
import { Option } from "commander";
import type { Command } from "commander";
import type { Lab } from "#lab/lab.ts";

/** Adds `--name` to the command, or to all of its subcommands. */
export function addNameOption(command: Command): void {
  for (const each of command.commands) addNameOption(each);
  if (command.commands.length === 0)
    command.addOption(new Option("--name <lab>", "name of the lab").env("TRIVET_LAB").default("default"));
}

/** `flags` are those of a command that has passed through `addNameOption`. */
export async function selectedLabDir(flags: object): Promise<string> {
  return (await import("#lab/names.ts")).labDirOf((flags as { name: string }).name);
}

export async function openLab(flags: object): Promise<Lab> {
  requireLabRoot();
  return (await import("#lab/lab.ts")).openLab(await selectedLabDir(flags));
}

export function requireLabRoot(): void {
  if (process.getuid?.() !== 0) throw new Error('"trivet lab" needs root: run it with sudo');
}
