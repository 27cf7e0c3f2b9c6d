/** Flags and value parsers that several commands share. Every start of the program loads this file. */
import { resolve } from "node:path";
import type { Command } from "commander";
import { InvalidArgumentError, Option } from "commander";
import { parseDurationIn } from "#lib/base/duration.ts";
import { defaultDataDir } from "#lib/host/paths.ts";
import type { NodeRole } from "#cluster/state/token.ts";
import { identityKeys, defaultConfigPath, settingKeys, settings } from "#ops/config/settings.ts";
import type { SettingKey } from "#ops/config/settings.ts";
import type { Sources } from "#ops/config/sources.ts";

export function dataDir(command: Command): Command {
  return command.addOption(
    new Option("--data-dir <directory>", "data directory of the node")
      .env("TRIVET_DATA_DIR")
      .default(defaultDataDir)
      .argParser(absoluteDirectory),
  );
}

/** Resolves the path now, because the node does not inherit this command's working directory. */
function absoluteDirectory(text: string): string {
  if (text === "") throw new InvalidArgumentError("It must not be empty.");
  return resolve(text);
}

export function passThroughArguments(command: Command): Command {
  return command.allowUnknownOption().passThroughOptions().helpOption(false).argument("[args...]");
}

/** All flags are passed to the tool, so only the environment can select the data directory. */
export function toolDataDir(): string {
  return process.env["TRIVET_DATA_DIR"] ?? defaultDataDir;
}

/** Adds the flags of a command that may create and start a node. */
export function nodeFlags(command: Command): Command {
  return settingFlags(dataDir(command), identityKeys)
    .addOption(timeout("how long to wait until the node is Ready"))
    .option("--no-start", "prepare the node without starting it");
}

export const addonFlag = [
  "-a, --addon <name>",
  'print only "enabled" or "disabled" for this add-on',
] as const;
export const loopbackFlag = ["-l, --use-loopback", "use 127.0.0.1 as the server's address"] as const;

export function chosenTokenFlags(command: Command): Command {
  return command
    .option("-t, --token <token>", "use this token, of at least 32 characters")
    .addOption(
      durationOption("-l, --token-ttl", "let any number of nodes use the token for this long", { min: -1 }),
    );
}

export function formatOption(choices: string[]): Option {
  return new Option("--format <format>", "output format").choices(choices).default("pretty");
}

export function timeout(description = "how long to wait", defaultSeconds = 120): Option {
  return durationOption("--timeout", description, { preset: defaultSeconds });
}

interface DurationRule {
  /** The unit of a bare number, of the limits and of the parsed value. Default: seconds. */
  unit?: "s" | "ms";
  min?: number;
  max?: number;
  preset?: number;
}

export function durationOption(flag: string, description: string, rule: DurationRule): Option {
  const { preset, unit = "s" } = rule;
  const option = new Option(`${flag} <duration>`, description).argParser(
    durationParser(flag.replace(/^-\w, /, ""), rule),
  );
  return preset === undefined ? option : option.default(preset, `${preset}${unit}`);
}

export function durationParser(name: string, { unit = "s", min = 0, max = Infinity }: DurationRule) {
  return (text: string): number => {
    // Flags accept every JavaScript number, such as "+30" or "1e3".
    const value = parseDurationIn(unit, text) ?? (text.trim() === "" ? NaN : Number(text));
    if (Number.isFinite(value) && value >= min && value <= max) return value;
    const range = max === Infinity ? "such as 90s, 2m or 1d" : `from ${min}${unit} to ${max}${unit}`;
    throw new Error(
      `${name} takes a number of ${unit === "s" ? "seconds" : "milliseconds"} or a duration ${range}, not "${text}"`,
    );
  };
}

/** Returns the flag of a setting, for a command that applies it only when it creates a cluster. */
export function newClusterOption(key: SettingKey): Option {
  return new Option(`--${key} ${settings[key].argument}`, `for a new cluster: ${settings[key].description}`);
}

/** Adds the flags that decide what happens to the data that only the removed node has. */
export function lastCopyFlags(command: Command): Command {
  return command
    .option("--keep-volumes", "keep volumes, snapshots, backups and images on the machine, for a rejoin")
    .option(
      "--discard-last-copy",
      "continue even if the node has data that exists nowhere else; loses that data",
    );
}

/** Parses a revision ("12345") or any time that `Date.parse` accepts ("2026-11-23T20:15:00Z"). */
export function parseRevisionOrTime(text: string): { revision: number } | { timeMs: number } {
  if (/^\d+$/.test(text)) return { revision: Number(text) };
  const timeMs = Date.parse(text);
  if (Number.isNaN(timeMs))
    throw new Error(`--at takes a revision or a time such as 2026-11-23T20:15:00Z, not "${text}"`);
  return { timeMs };
}

export interface RoleFlags {
  worker?: boolean;
  witness?: boolean;
}

export function roleOf(flags: RoleFlags): NodeRole {
  if (flags.witness === true && flags.worker === true)
    throw new Error("--worker and --witness cannot be used together");
  if (flags.witness === true) return "witness";
  return flags.worker === true ? "worker" : "control-plane";
}

/** Adds --config and a flag for each of these settings. */
export function settingFlags(command: Command, keys: readonly SettingKey[]): Command {
  const help = `read settings from this file (default: ${defaultConfigPath}, if the default data directory is used)`;
  command.addOption(new Option("--config <file>", help).env("TRIVET_CONFIG"));
  for (const key of keys) command.addOption(optionOf(key));
  return command;
}

/** Extracts the unparsed setting values from a command's flags. */
export function settingsFromFlags(flags: object): Sources["flags"] {
  const parsed = flags as Record<string, string | string[] | true | undefined>;
  return Object.fromEntries(
    settingKeys.map((key) => [key, [parsed[optionOf(key).attributeName()] ?? []].flat().map(String)]),
  );
}

function optionOf(key: SettingKey): Option {
  const { argument, description, shape } = settings[key];
  const option = new Option(`--${key} ${argument}`, description);
  return shape.isCollection
    ? option.argParser((text, previous?: string[]) => [...(previous ?? []), text])
    : option;
}
