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
import { addHelp } from "./manual/help.ts";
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
  addHelp(program);
  return program;
}
