/** Declares the commands that report on the node and its cluster. */
import type { Command } from "commander";
import type { CommandContext } from "../shared/context.ts";
import { addonFlag, dataDir, durationOption, formatOption, timeout } from "../shared/flags.ts";

export function addStatusCommands(program: Command, context: CommandContext): void {
  dataDir(program.command("status").description("show the health of the node and the cluster"))
    .option("-w, --wait-ready", "wait until the node is Ready")
    .addOption(durationOption("-t, --timeout", "how long to wait", { preset: 120 }))
    .option(...addonFlag)
    .addOption(formatOption(["pretty", "json", "yaml", "short"]))
    .action(async (flags) => (await import("./status.ts")).statusCommand(context, flags));
  dataDir(program.command("check").description("test this host and, with real pods, its cluster"))
    .option("--config <file>", "on a host without a node, the configuration file to check the host for")
    .addOption(timeout("how long to wait for the test pods", 25))
    .addOption(formatOption(["pretty", "json"]))
    .action(async (flags) => (await import("./check.ts")).checkCommand(context, flags));
  dataDir(program.command("certs").description("show this node's certificates and when they expire"))
    .option("--renew", "renew the certificates now")
    .addOption(formatOption(["pretty", "json"]))
    .action(async (flags) => (await import("./inspect.ts")).certsCommand(context, flags));
  dataDir(program.command("inspect").description("collect logs and diagnostics in a support bundle"))
    .option("--output <file>", "file to write (default: ./trivet-inspect-NODE-TIME.tar.gz)")
    .action(async (flags) => (await import("./inspect.ts")).inspectCommand(context, flags));
}
