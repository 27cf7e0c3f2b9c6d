/** Declares the commands that set up a node: `up`, `join`, `demo`, `config` and `token`. */
import type { Command } from "commander";
import { Argument } from "commander";
import { identityKeys, settingKeys, settings } from "#ops/config/settings.ts";
import type { CommandContext } from "../shared/context.ts";
import { dataDir, formatOption, loopbackFlag, settingFlags, timeout } from "../shared/flags.ts";

const joinKeys = [
  ...identityKeys,
  "mtu",
  "tls-sans",
  "labels",
  "taints",
  "registries",
  "registries-file",
  "token-file",
  "timeout",
] as const;
const noStart = ["--no-start", "prepare the node without starting it"] as const;

export function addSetupCommands(program: Command, context: CommandContext): void {
  const up = settingFlags(dataDir(program.command("up")), settingKeys)
    .description("create and start a node, or apply changed settings to an existing node")
    .option("--dry-run", "show what would change")
    .option(...noStart)
    .addHelpText(
      "after",
      "\nEach setting (--api-port) is also a key in config.yaml (api-port) and an\nenvironment variable (TRIVET_API_PORT).",
    )
    .action(async (flags) => (await import("./up.ts")).upCommand(context, flags));
  formatUpHelp(up);
  settingFlags(dataDir(program.command("join")), joinKeys)
    .description("join this host to an existing cluster")
    .argument(
      "<token>",
      "the join token printed by add-node; with --token-file, a control-plane node's HOST[:PORT]",
    )
    .option("--worker", "join as a worker, which runs no control plane")
    .option("--witness", "join as a witness, which counts toward quorum but runs no pods")
    .option(...noStart)
    .action(async (target, flags) => (await import("./up.ts")).joinCommand(context, target, flags));

  dataDir(program.command("demo").description("deploy a small web application that needs no image registry"))
    .option("--remove", "remove the demo application")
    .option("--kubeconfig <file>", "use this cluster instead of this host's node")
    .addOption(timeout())
    .action(async (flags) => (await import("./demo.ts")).demoCommand(context, flags));

  const config = dataDir(program.command("config"))
    .description("print the administrator's kubeconfig, or check config.yaml")
    .option(...loopbackFlag)
    .action(async (flags) => (await import("../tools/kubectl.ts")).configCommand(context, flags));
  config
    .command("schema")
    .description("print the JSON schema of config.yaml")
    .action(async () => (await import("./config-commands.ts")).schemaCommand(context));
  config
    .command("check [file]")
    .description("validate a config.yaml and print the parsed settings; needs no cluster")
    .action(async (file) => (await import("./config-commands.ts")).checkCommand(context, file));

  const token = program.command("token").description("manage pre-shared join tokens");
  token
    .command("generate")
    .description("print a random token; needs no cluster")
    .action(async () => (await import("./token-commands.ts")).generateCommand(context));
  dataDir(token.command("list").description("list the active tokens"))
    .addOption(formatOption(["pretty", "json"]))
    .action(async (flags) => (await import("./token-commands.ts")).listCommand(context, flags));
  dataDir(token.command("revoke").description("revoke a token; nodes that have joined are not affected"))
    .addArgument(
      new Argument("<role>", "the role whose token is revoked").choices(["control-plane", "worker"]),
    )
    .action(async (role, flags) => (await import("./token-commands.ts")).revokeCommand(context, role, flags));
}

/** Groups the flags, and puts each description below its flag, because some names are too long for two columns. */
function formatUpHelp(up: Command): void {
  for (const key of settingKeys)
    up.options.find((option) => option.name() === key)?.helpGroup(`${settings[key].heading}:`);
  const indent = " ".repeat(6);
  up.configureHelp({
    formatItem(term, _termWidth, description, help) {
      const wrapped = help.boxWrap(description, (help.helpWidth ?? 80) - indent.length);
      return `  ${term}\n${wrapped.replaceAll(/^/gm, indent)}`;
    },
  });
}
