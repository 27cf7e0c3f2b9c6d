/** Implements `trivet settings list`, `get`, `set` and `unset`. */
import { retentionMs } from "#kube/contracts/cluster-settings.ts";
import { findSetting, liveSettings, planChanges, readClusterState } from "#ops/setup/live/settings.ts";
import type { LiveSetting } from "#ops/setup/live/settings.ts";
import { readLastSetting } from "#ops/undo/journal/last-setting.ts";
import { journalDirectory } from "#ops/undo/journal/segments.ts";
import { requireConfirmation } from "../shared/confirm.ts";
import type { CommandContext } from "../shared/context.ts";
import { json, printable, table } from "../shared/output.ts";
import { remarksOn } from "./remarks.ts";

interface ChangeFlags {
  dataDir: string;
  dryRun?: boolean;
  yes?: boolean;
}

export async function listCommand(
  context: CommandContext,
  { dataDir, format }: { dataDir: string; format: "pretty" | "json" },
): Promise<void> {
  const cluster = await readClusterState(dataDir);
  const settings = liveSettings.map((each) => ({
    name: each.name,
    value: each.read(cluster),
    default: each.default,
    description: each.description,
  }));
  const rows = settings.map((each) => Object.values(each));
  context.print(
    format === "json" ? json({ settings }) : table(["NAME", "VALUE", "DEFAULT", "DESCRIPTION"], rows),
  );
}

/** Prints only the value on stdout, for scripts. */
export async function getCommand(context: CommandContext, name: string, flags: ChangeFlags): Promise<void> {
  const setting = findSetting(name);
  const value = setting.read(await readClusterState(flags.dataDir, [setting]));
  context.print(printable([value]));
  for (const line of await remarksOn(flags.dataDir, setting.name, value, false)) context.progress.line(line);
}

export async function setCommand(
  context: CommandContext,
  pairs: string[],
  flags: ChangeFlags,
): Promise<void> {
  const values = new Map<LiveSetting, string>();
  for (const pair of pairs) {
    const [, name, text] = /^([^=]+)=(.+)$/.exec(pair) ?? [];
    if (name === undefined || text === undefined)
      throw new Error(`expected NAME=VALUE, such as daily-backups=on, not ${JSON.stringify(pair)}`);
    const setting = findSetting(name);
    if (values.has(setting)) throw new Error(`${setting.name} is given twice`);
    values.set(setting, setting.parse(text));
  }
  await changeAndPrint(context, values, flags);
}

export async function unsetCommand(
  context: CommandContext,
  names: string[],
  flags: ChangeFlags,
): Promise<void> {
  await changeAndPrint(context, new Map(names.map(findSetting).map((each) => [each, undefined])), flags);
}

async function changeAndPrint(
  context: CommandContext,
  values: ReadonlyMap<LiveSetting, string | undefined>,
  flags: ChangeFlags,
): Promise<void> {
  const warn = (text: string): void => context.progress.line(text);
  const changes = await planChanges(await readClusterState(flags.dataDir), values, warn);
  const retention = changes.find(({ name }) => name === "undo-history")?.to;
  if (retention !== undefined) await confirmUndoHistory(context, retention, flags);
  for (const change of changes) {
    const { name, from, to } = change;
    if (!flags.dryRun) await change.apply();
    context.print(printable([`${name}: ${from === to ? `${to} (unchanged)` : `${from} -> ${to}`}`]));
    if (!flags.dryRun)
      for (const line of await remarksOn(flags.dataDir, name, to, from !== to)) context.progress.line(line);
  }
  if (flags.dryRun) context.print("nothing was changed (--dry-run)");
}

/** Asks before a retention that discards history. The journal knows its retention even if the key is lost. */
async function confirmUndoHistory(
  { progress }: CommandContext,
  retention: string,
  { dataDir, dryRun, yes }: ChangeFlags,
): Promise<void> {
  const current = await readLastSetting(journalDirectory(dataDir));
  if (retentionMs(retention) >= retentionMs(current ?? "off")) return;
  const warning = `this removes ${retention === "off" ? "all undo history" : `undo history older than ${retention}`} on all nodes`;
  if (dryRun || yes) progress.line(`warning: ${warning}`);
  else await requireConfirmation(`${warning}. Continue?`, `${warning}: confirm with "--yes"`);
}
