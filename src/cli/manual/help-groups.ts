/** The headings under which `trivet --help` lists the commands. */
import type { Command } from "commander";

const groups: Readonly<Record<string, readonly string[]>> = {
  "Getting started:": ["up", "demo", "status", "kubectl", "helm", "config"],
  "The cluster:": [
    "add-node",
    "join",
    "token",
    "leave",
    "remove-node",
    "voters",
    "api-address",
    "pod-failover",
    "drill",
    "encryption",
    "upgrade",
  ],
  "This node:": ["start", "stop", "shutdown", "stop-pods", "restart", "reset", "serve", "certs", "inspect"],
  "History:": ["undelete", "rollback", "undo-history", "history", "sql"],
  "Backup and recovery:": ["backup", "backups", "restore", "recover", "volumes"],
  "Add-ons and images:": ["enable", "disable", "addons", "images", "registry"],
};
const others = "Other:";

/** Call it when all commands are added. */
export function groupHelp(program: Command): void {
  const order = Object.values(groups).flat();
  const rank = (command: Command): number => order.indexOf(command.name()) + 1 || order.length + 1;
  for (const command of program.commands)
    command.helpGroup(Object.keys(groups).find((each) => groups[each]?.includes(command.name())) ?? others);
  program.commandsGroup(others).helpCommand(true);
  // Commander lists groups and commands in the order of this array.
  (program.commands as Command[]).sort((a, b) => rank(a) - rank(b));
}
