/** Assembles the command tree. A command's code is loaded only when it runs. */
import type { Command } from "commander";
import { addAddonCommands } from "./addons/commands.ts";
import { addBackupCommands } from "./backups/commands.ts";
import { addClusterCommands } from "./cluster/commands.ts";
import type { CommandContext } from "./shared/context.ts";
import { addEncryptionCommands } from "./encryption/commands.ts";
import { addGroupCommands } from "./group/commands.ts";
import { addHistoryCommands } from "./history/commands.ts";
import { addImageCommands } from "./images/commands.ts";
import { addLabCommands } from "./lab/commands.ts";
import { exampleLines } from "./manual/examples.ts";
import { addMicrok8sCommands } from "./microk8s/commands.ts";
import { addMigrateCommand } from "./migrate/commands.ts";
import { addNodeCommands } from "./node/commands.ts";
import { addPackageCommands } from "./package/commands.ts";
import { addVolumeCommands } from "./volumes/commands.ts";
import { addRebootCommands } from "./reboot/commands.ts";
import { addRegistryCommands } from "./registry/commands.ts";
import { rootCommand } from "./run.ts";
import { addSettingsCommands } from "./settings/commands.ts";
import { addSetupCommands } from "./setup/commands.ts";
import { addStatusCommands } from "./status/commands.ts";
import { addToolCommands } from "./tools/commands.ts";
import { addUndoCommands } from "./undo/commands.ts";
import { addUpgradeCommands } from "./upgrade/commands.ts";
import { addUserCommands } from "./users/commands.ts";

export function createProgram(context: CommandContext): Command {
  const program = rootCommand();

  program
    .command("version")
    .description("print the version")
    .action(async () => (await import("./version/version.ts")).versionCommand(context));
  addSetupCommands(program, context);
  addNodeCommands(program, context);
  addStatusCommands(program, context);
  addClusterCommands(program, context);
  addSettingsCommands(program, context);
  addUserCommands(program, context);
  addGroupCommands(program, context);
  addHistoryCommands(program, context);
  addEncryptionCommands(program, context);
  addUpgradeCommands(program, context);
  addRebootCommands(program, context);
  addMigrateCommand(program, context);
  addToolCommands(program, context);
  addBackupCommands(program, context);
  addImageCommands(program, context);
  addUndoCommands(program, context);
  addRegistryCommands(program, context);
  addVolumeCommands(program, context);
  addAddonCommands(program, context);
  addMicrok8sCommands(program, context);
  addLabCommands(program, context);
  addPackageCommands(program, context);
  groupHelp(program);
  program.addHelpText("afterAll", ({ command }) => {
    const lines = exampleLines(command);
    return lines.length === 0 ? "" : ["\nExamples:", ...lines].join("\n  ");
  });
  return program;
}

/** The headings under which `trivet --help` lists the commands. */
const groups: Readonly<Record<string, readonly string[]>> = {
  "Getting started:": ["up", "migrate", "demo", "status", "check", "kubectl", "helm", "config"],
  "Cluster:": [
    "add-node",
    "join",
    "token",
    "leave",
    "remove-node",
    "settings",
    "voters",
    "api-address",
    "pod-failover",
    "drill",
    "users",
    "encryption",
    "rotate-keys",
    "upgrade",
    "reboot",
  ],
  "This node:": [
    "start",
    "stop",
    "pause",
    "resume",
    "shutdown",
    "stop-pods",
    "restart",
    "reset",
    "serve",
    "group",
    "certs",
    "inspect",
    "update-programs",
  ],
  "History:": ["undelete", "rollback", "undo-history", "history", "sql"],
  "Backup and recovery:": ["backup", "backups", "restore", "recover", "volumes"],
  "Add-ons and images:": ["enable", "disable", "addons", "devices", "images", "registry", "ctr"],
  "Development:": ["test-cluster", "lab"],
  "For MicroK8s users:": ["microk8s", "dbctl", "refresh-certs"],
};

const fallbackGroup = "Other:";

/** Sorts the commands into their help groups. Call it after all commands have been added. */
export function groupHelp(program: Command): void {
  const order = Object.values(groups).flat();
  const rank = (command: Command): number => order.indexOf(command.name()) + 1 || order.length + 1;
  for (const command of program.commands)
    command.helpGroup(
      Object.keys(groups).find((each) => groups[each]?.includes(command.name())) ?? fallbackGroup,
    );
  program.commandsGroup(fallbackGroup).helpCommand(true);
  // Commander lists groups and commands in the order of this array.
  (program.commands as Command[]).sort((a, b) => rank(a) - rank(b));
}
