/** Generates trivet(1) in roff from the Commander tree. The page has no date, so that packages are reproducible. */
import type { Command } from "commander";
import { exitCodes } from "#lib/base/errors.ts";
import { defaultDataDir } from "#lib/host/paths.ts";
import { exampleLines } from "./examples.ts";

export const exitMeanings: Record<keyof typeof exitCodes, string> = {
  corrupt: "Stored data is corrupt.",
  diskFull: "The disk is full.",
  portTaken: "A port is in use by another process.",
  badDataDir: "The data directory cannot be used.",
  unsupported: "This host is not supported.",
  addressChanged: "The node's address has changed, and the node must be restarted.",
  duplicateNode: "Another host is running with this node's identity.",
  migrationDiffers:
    "The applications have moved, but Trivet behaves differently from the source of the migration.",
};

export function manPage(program: Command, version: string): string {
  return [
    `.TH TRIVET 1 "" "Trivet ${version}" "User Commands"`,
    ".nh",
    ".ad l",
    ".SH NAME",
    `trivet \\- ${escapeRoff(program.description())}`,
    ".SH SYNOPSIS",
    "\\fBtrivet\\fR \\fIcommand\\fR [\\fIoptions\\fR]",
    ".SH DESCRIPTION",
    "Runs and administers the Kubernetes node on this host. Most commands need root.",
    ...exampleBlock(program),
    ".SH COMMANDS",
    ...commandSections(program),
    ".SH FILES",
    ...item("/etc/trivet/config.yaml", "The configuration of this node."),
    ...item("/etc/default/trivet", "Environment variables: proxies and mirrors."),
    ...item(defaultDataDir, "The node's keys, datastore, images and kubeconfig."),
    ".SH EXIT STATUS",
    ...item("0", "Success."),
    ...item("1", "The command failed; the cause is on standard error."),
    ...Object.entries(exitCodes).flatMap(([kind, code]) =>
      item(String(code), exitMeanings[kind as keyof typeof exitCodes]),
    ),
    ".SH SEE ALSO",
    "\\fBkubectl\\fR(1), \\fBcontainerd\\fR(8)",
  ].join("\n");
}

function commandSections(parent: Command): string[] {
  const help = parent.createHelp();
  return help
    .visibleCommands(parent)
    .filter((command) => parent.commands.includes(command))
    .flatMap((command) => [
      `.SS ${escapeRoff(help.commandUsage(command))}`,
      escapeRoff(command.description()),
      ...help.visibleArguments(command).flatMap((each) => item(each.name(), help.argumentDescription(each))),
      ...command.options
        .filter((each) => !each.hidden)
        .flatMap((each) => item(each.flags, help.optionDescription(each))),
      ...exampleBlock(command),
      ...commandSections(command),
    ]);
}

function exampleBlock(command: Command): string[] {
  const lines = exampleLines(command).map(escapeRoff);
  return lines.length === 0 ? [] : [".PP", "Examples:", ".RS", ".nf", ...lines, ".fi", ".RE"];
}

function item(term: string, text: string): string[] {
  return [".TP", `\\fB${escapeRoff(term)}\\fR`, escapeRoff(text)];
}

function escapeRoff(text: string): string {
  const escapes: Record<string, string> = { "\\": "\\e", "-": "\\-", '"': "\\(dq", "'": "\\(aq" };
  return text.replace(/[\\"'-]/g, (character) => escapes[character]!).replace(/^\./gm, "\\&.");
}
