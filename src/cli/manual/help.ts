/** Formats the top-level help: one screen of common commands for `--help`, and all commands by topic for `--help-all`. */
import type { Command } from "commander";
import { exampleLines } from "./examples.ts";

/** The commands that `trivet --help` lists, with summaries that fit one line. */
export const commonCommands: Readonly<Record<string, string>> = {
  up: "create and start a node, or apply changed settings",
  status: "show the health of the node and the cluster",
  kubectl: "run kubectl against this node",
  config: "print the administrator's kubeconfig",
  enable: "enable an add-on, such as ingress or dashboard",
  "add-node": "print the command that joins another host to this cluster",
  "remove-node": "remove another node from the cluster",
  settings: "show or change cluster-wide settings",
  backup: "write a backup of the cluster to a file",
  restore: "restore a backup on this host",
  upgrade: "upgrade this node or the whole cluster",
  stop: "stop the node; its containers keep running",
  start: "start the node",
  inspect: "collect logs and diagnostics in a support bundle",
  reset: "remove the node with all its containers and data",
};

/** The headings under which `--help-all` and the reference list the commands. */
const groups: Readonly<Record<string, readonly string[]>> = {
  "Getting started:": ["up", "migrate", "demo", "status", "check", "kubectl", "helm", "config"],
  "Cluster:": [
    "add-node",
    "join",
    "token",
    "leave",
    "remove-node",
    "settings",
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
  "History:": ["undelete", "rollback", "history", "sql"],
  "Backup and recovery:": ["backup", "backups", "restore", "recover", "volumes"],
  "Add-ons and images:": ["enable", "disable", "addons", "devices", "images", "registry", "ctr"],
  "Development:": ["test-cluster", "lab"],
  "For MicroK8s users:": ["microk8s"],
};

const fallbackGroup = "Other:";

/** Call this after all commands have been added, so that none inherits the top level's format. */
export function addHelp(program: Command): void {
  groupCommands(program);
  program.addHelpText("afterAll", ({ command }) => {
    const lines = exampleLines(command);
    const isShort = command === program && program.opts()["helpAll"] !== true;
    return lines.length === 0 || isShort ? "" : ["\nExamples:", ...lines].join("\n  ");
  });
  program
    .configureHelp({ formatHelp: shortHelp })
    .option("--help-all", "list all commands")
    .on("option:help-all", () => program.configureHelp({}).help());
}

function shortHelp(program: Command): string {
  return [
    "Usage: trivet COMMAND [options]",
    "",
    `${program.description()}. Most commands need root.`,
    "",
    "Common commands:",
    ...Object.entries(commonCommands).map(([name, summary]) => `  ${name.padEnd(13)}${summary}`),
    "",
    'Run "trivet --help-all" for all commands, or "trivet COMMAND --help" for one.\n',
  ].join("\n");
}

function groupCommands(program: Command): void {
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
