/** Generates the command-line reference from the Commander tree. */
import type { Command, Option } from "commander";
import { slug } from "github-slugger";
import { exampleLines } from "#cli/manual/examples.ts";
import { exitMeanings } from "#cli/manual/man-page.ts";
import { exitCodes } from "#lib/base/errors.ts";
import { settingKeys, settings } from "#ops/config/settings.ts";
import { publicVariables } from "./environment.ts";
import { code, generatedPage, prose, table } from "./markdown.ts";

export function cliReference(program: Command): string {
  const groups = [...Map.groupBy(subcommandsOf(program), (each) => each.helpGroup().replace(/:$/, ""))];
  const link = (command: Command): string => `[${command.name()}](#${slug(fullName(command))})`;
  return generatedPage("Command line", [
    "This page lists every `trivet` command. Most commands need `sudo`. `trivet COMMAND --help` prints the same\n" +
      "information, and `trivet --help-all` lists the commands. `--data-dir` selects a node whose\n" +
      "[data directory](#environment-variables) is not the default.",
    table(
      ["Topic", "Commands"],
      groups.map(([name, commands]) => [name, commands.map(link).join(", ")]),
    ),
    ...groups.flatMap(([name, commands]) => [
      `## ${name}`,
      ...commands.flatMap((each) => section(each, "###")),
    ]),
    "## Environment variables",
    "Every [configuration key](configuration.md) also has a variable. Set the mirrors, `TRIVET_CONTAINERD` and\n" +
      "[proxy settings](../operate/private-registries.md) in `/etc/default/trivet`. Pass the others to the command,\n" +
      "as in `sudo TRIVET_LOG_LEVEL=debug trivet restart`.",
    table(
      ["Variable", "Description"],
      Object.entries(publicVariables).map(([name, text]) => [code(name), prose(text)]),
    ),
    "## Exit codes",
    table(
      ["Code", "Meaning"],
      [
        ["0", "Success."],
        ["1", "The command failed; the cause is on standard error."],
        ...Object.entries(exitCodes).map(([kind, exitCode]) => [
          String(exitCode),
          exitMeanings[kind as keyof typeof exitCodes],
        ]),
      ],
    ),
  ]);
}

function section(command: Command, heading: string): string[] {
  const help = command.createHelp();
  const options = command.options.filter((each) => !each.hidden);
  const dataDir = options.find(({ long }) => long === "--data-dir");
  const listed = options.filter((each) => each !== dataDir && !isSetting(each));
  const flags = `${dataDir ? " [--data-dir DIR]" : ""}${listed.length > 0 ? " [options]" : ""}`;
  const usage = `${fullName(command)} ${command.usage()}`.replace(" [options]", flags);
  const examples = exampleLines(command);
  return [
    `${heading} ${fullName(command)}`,
    prose(
      command
        .description()
        .replace(/^./, (first) => first.toUpperCase())
        .replace(/\.?$/, "."),
    ) +
      command
        .aliases()
        .map((alias) => ` Alias: ${code(alias)}.`)
        .join(""),
    `Usage: ${code(usage.replaceAll(/(?<=\[)[a-z][^\]]*|<.*?>/g, (name) => name.replaceAll(/[<>]/g, "").toUpperCase()))}`,
    table(
      ["Parameter", "Description"],
      [
        ...command.registeredArguments.map((each) => [
          code(each.name().toUpperCase()),
          prose(help.argumentDescription(each)),
        ]),
        ...listed.map((each) => [code(each.flags), prose(help.optionDescription(each))]),
      ].filter(([, description]) => description !== ""),
    ),
    settingsNote(options.filter(isSetting)),
    examples.length === 0 ? "" : ["```sh", ...examples, "```"].join("\n"),
    ...subcommandsOf(command).flatMap((each) => section(each, `${heading}#`)),
  ];
}

function settingsNote(options: readonly Option[]): string {
  if (options.length === 0) return "";
  return options.length === settingKeys.length
    ? "Every [configuration key](configuration.md) is also a flag."
    : `These [configuration keys](configuration.md) are also flags: ${options.map((each) => code(each.name())).join(", ")}.`;
}

function isSetting(option: Option): boolean {
  return settingKeys.some((key) => key === option.name() && settings[key].description === option.description);
}

/** Omits hidden commands and `help`. */
function subcommandsOf(parent: Command): Command[] {
  return parent
    .createHelp()
    .visibleCommands(parent)
    .filter((each) => parent.commands.includes(each));
}

function fullName(command: Command): string {
  return command.parent ? `${fullName(command.parent)} ${command.name()}` : command.name();
}
