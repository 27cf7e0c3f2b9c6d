/** Declares `trivet microk8s`, whose subcommands have MicroK8s' output and meaning. */
import { resolve } from "node:path";
import { CommanderError, Option } from "commander";
import type { Command } from "commander";
import { kubernetesVersion } from "#lib/base/version.ts";
import { addImportCommand } from "../images/commands.ts";
import type { CommandContext } from "../shared/context.ts";
import {
  addonFlag,
  chosenTokenFlags,
  dataDir,
  durationOption,
  formatOption,
  lastCopyFlags,
  loopbackFlag,
  passThroughArguments,
  toolDataDir,
} from "../shared/flags.ts";
import { addCtrCommand } from "../tools/commands.ts";

const actions = () => import("./actions.ts");
const maintenance = () => import("./maintenance.ts");
const tools = () => import("./tools.ts");

/** The subcommands that are not repeated through sudo for a member of the group. */
const unprivileged = ["kubectl", "helm", "version", "addons", "install", "uninstall"];

export function addMicrok8sCommands(program: Command, context: CommandContext): void {
  const microk8s = program
    .command("microk8s")
    .description("run a command as MicroK8s would, for existing scripts");
  microk8s.hook("preAction", async (_, command) => {
    if (process.getuid?.() === 0 || unprivileged.includes(command.name())) return;
    const exitCode = await (await tools()).repeatAsRoot(resolve(toolDataDir()), program.args.slice(1));
    // Only an exception keeps Commander from running the action in this process too.
    throw new CommanderError(exitCode, "trivet.repeatedAsRoot", "");
  });
  addLifecycleCommands(microk8s, context);
  addClusterCommands(microk8s, context);
  addClientCommands(microk8s, context);
  addMaintenanceCommands(microk8s, context);
}

function declare(parent: Command, usage: string, description: string): Command {
  return dataDir(parent.command(usage).description(description));
}

function hiddenFlags(command: Command, ...flags: string[]): Command {
  for (const each of flags) command.addOption(new Option(each).hideHelp());
  return command;
}

function addLifecycleCommands(parent: Command, context: CommandContext): void {
  declare(parent, "install", "create a node, and the microk8s command and group").action(async (flags) =>
    (await actions()).installCommand(context, flags),
  );
  parent
    .command("uninstall")
    .description("remove the microk8s command; the node remains")
    .action(async () => (await actions()).uninstallCommand(context));
  declare(parent, "status", "show the node's state and the add-ons")
    .option("-w, --wait-ready", "wait until the node is Ready; creates a missing node")
    .addOption(durationOption("-t, --timeout", "how long to wait; 0 is forever", { preset: 0 }))
    .option(...addonFlag)
    .addOption(formatOption(["pretty", "yaml", "short"]))
    .addOption(new Option("--yaml").hideHelp().implies({ format: "short-yaml" }))
    .action(async (flags) => (await actions()).statusCommand(context, flags));
  hiddenFlags(
    declare(parent, "start", "start the node; creates a missing node"),
    "--disable-low-memory-guard",
  ).action(async (flags) => (await actions()).startNodeCommand(context, flags));
  declare(parent, "stop", "stop the node and its pods").action(async (flags) =>
    (await actions()).stopNodeCommand(context, flags),
  );
  declare(parent, "reset", "delete the workloads of a single node")
    .option("--destroy-storage", "also delete the local volumes of the default classes")
    .action(async (flags) => (await actions()).resetCommand(context, flags));
  declare(parent, "inspect", "write a support bundle").action(async (flags) =>
    (await import("../status/inspect.ts")).inspectCommand(context, flags),
  );
  parent
    .command("version")
    .description("print the version")
    .action(() => context.print(`MicroK8s ${kubernetesVersion.replace("+", " revision ")}`));
}

function addClusterCommands(parent: Command, context: CommandContext): void {
  hiddenFlags(
    declare(parent, "enable <addon...>", "enable add-ons"),
    "--size <size>",
    "--storageclass <name>",
    "--default-ssl-certificate <secret>",
  ).action(async (words, flags) => (await actions()).toggleCommand(context, "enable", words, flags));
  // MicroK8s needs --force for `disable ha-cluster`. It has no effect here.
  hiddenFlags(declare(parent, "disable <addon...>", "disable add-ons"), "-f, --force").action(
    async (words, flags) => (await actions()).toggleCommand(context, "disable", words, flags),
  );
  passThroughArguments(parent.command("addons", { hidden: true })).action(() => {
    throw new Error(
      'Trivet has no add-on repositories: install a Helm chart with "trivet enable CHART --repo URL"',
    );
  });
  chosenTokenFlags(declare(parent, "add-node", "print the join command for another node"))
    .addOption(formatOption(["pretty", "short", "token", "token-check", "json", "yaml"]))
    .action(async (flags) => (await actions()).addNodeCommand(context, flags));
  // The hidden flags have no effect: the cluster is always verified, there is no memory guard, and the role is the default.
  hiddenFlags(
    lastCopyFlags(declare(parent, "join <url>", "move this single node into another cluster")),
    "--skip-verify",
    "--disable-low-memory-guard",
  )
    .addOption(new Option("--controlplane").hideHelp().conflicts("worker"))
    .option("--worker", "join as a worker, which runs no control plane")
    .action(async (url, flags) => (await actions()).joinCommand(context, url, flags));
  lastCopyFlags(declare(parent, "leave", "leave the cluster, and continue as a single node")).action(
    async (flags) => (await actions()).leaveCommand(context, flags),
  );
  lastCopyFlags(declare(parent, "remove-node <node>", "remove a departed node, by name or address"))
    .option("--force", "remove a control-plane node that has not left")
    .action(async (node, flags) => (await actions()).removeNodeCommand(context, node, flags));
}

function addClientCommands(parent: Command, context: CommandContext): void {
  for (const tool of ["kubectl", "helm"] as const)
    passThroughArguments(parent.command(tool))
      .aliases(tool === "helm" ? ["helm3"] : [])
      .description(`run ${tool} against this node`)
      .action(async (args) => (await tools()).clientCommand(context, tool, args));
  declare(parent, "config", "print the administrator's kubeconfig")
    .option(...loopbackFlag)
    .action(async (flags) => (await tools()).configCommand(context, flags));
  declare(parent, "dashboard-proxy", "enable the dashboard, and print how to sign in").action(async (flags) =>
    (await actions()).toggleCommand(context, "enable", ["dashboard"], flags),
  );
  const images = parent.command("images").description("import and export images");
  addImportCommand(images, context);
  declare(images, "export-local", "export all or some images of this node")
    .usage("[options] [file] [names...]")
    .argument("[args...]", 'the file, which is "-" for standard output by default, and the images')
    .action(async ([file = "-", ...names]: string[], flags) =>
      (await import("../images/actions.ts")).writeArchive(flags.dataDir, file, names),
    );
  addCtrCommand(parent);
}

function addMaintenanceCommands(parent: Command, context: CommandContext): void {
  const dbctl = hiddenFlags(parent.command("dbctl"), "--debug").description("back up and restore objects");
  declare(dbctl, "backup", "write a backup")
    .option("-o, --output <name>", "name of the file, to which .tar.gz is added")
    .action(async (flags) => (await maintenance()).dbctlBackupCommand(context, flags));
  declare(dbctl, "restore <file>", "write a backup's objects into the running cluster").action(
    async (file, flags) => (await maintenance()).dbctlRestoreCommand(context, file, flags),
  );
  hiddenFlags(declare(parent, "refresh-certs", "renew certificates"), "-u, --undo")
    .allowExcessArguments()
    .addOption(new Option("-c, --check", "show when the certificates expire").conflicts("cert"))
    .addOption(
      new Option("-e, --cert <file>", "the certificate to renew").choices([
        "server.crt",
        "front-proxy-client.crt",
        "ca.crt",
      ]),
    )
    .action(async (flags, { args }: Command) =>
      (await maintenance()).refreshCertsCommand(context, args[0], flags),
    );
}
