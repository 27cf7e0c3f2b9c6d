/** Declares the commands for kubectl, Helm, ctr, test clusters, shell completion and the man page. */
import { Argument, InvalidArgumentError, Option } from "commander";
import type { Command } from "commander";
import { tools } from "#release/tools/origins.ts";
import type { Tool } from "#release/tools/origins.ts";
import type { CommandContext } from "../shared/context.ts";
import { passThroughArguments, toolDataDir } from "../shared/flags.ts";
import type { Shell } from "../manual/completion-scripts.ts";

export function addToolCommands(program: Command, context: CommandContext): void {
  const manPage = async () => (await import("../manual/man-page.ts")).manPage(program, context.version);
  for (const tool of tools)
    passThroughArguments(program.command(tool))
      .description(`run ${tool} against this node; downloads ${tool} if it is not installed`)
      .action(async (args: string[]) => (await import("./kubectl.ts")).toolCommand(context, tool, args));
  addCtrCommand(program);
  addTestClusterCommand(program, context);
  program
    .command("completion")
    .description("print the completion script for bash, zsh or fish")
    .addArgument(new Argument("<shell>", "the shell").choices(["bash", "zsh", "fish"] satisfies Shell[]))
    .action(async (shell: Shell) =>
      context.print((await import("../manual/completion-scripts.ts")).completionScripts[shell]("trivet")),
    );
  passThroughArguments(program.command("__complete", { hidden: true })).action(async (words: string[]) =>
    (await import("../manual/complete.ts")).completeCommand(context, program, words),
  );
  program.command("man", { hidden: true }).action(async () => context.print(await manPage()));
  program
    .command("fetch-tool", { hidden: true })
    .addArgument(new Argument("<tool>").choices(tools))
    .action(async (tool: Tool) => (await import("./kubectl.ts")).fetchToolCommand(context, tool));
  program
    .command("link-commands", { hidden: true })
    .option("--for-node <directory>", "remove the links when the node in this data directory is reset")
    .option("--remove", "remove the links and the downloaded tools")
    .action(async (flags: { forNode?: string; remove?: boolean }) => {
      const { linkCommands, unlinkCommands } = await import("#release/tools/links.ts");
      if (flags.remove) return unlinkCommands(context.launcher);
      const { completionScripts: completion } = await import("../manual/completion-scripts.ts");
      await linkCommands(context.launcher, { manPage: await manPage(), completion }, flags.forNode);
    });
}

export function addCtrCommand(parent: Command): void {
  passThroughArguments(parent.command("ctr"))
    .description("run ctr against this node's containerd")
    .action(async (args) => (await import("../images/actions.ts")).runCtr(toolDataDir(), args));
}

export function addTestClusterCommand(
  program: Command,
  context: Pick<CommandContext, "progress" | "print">,
): void {
  program
    .command("test-cluster")
    .description("run a command against a private, temporary cluster without root; no container runs")
    .argument("[command...]", "the command to run with KUBECONFIG set (default: run until Ctrl-C)")
    .passThroughOptions()
    .option("--nodes <count>", "number of simulated nodes", parseNodeCount, 1)
    .option(
      "-f, --manifests <path>",
      "install the CRDs and other objects in this file or directory; repeatable",
      (path, previous?: string[]) => [...(previous ?? []), path],
    )
    .addOption(
      new Option(
        "--envtest",
        "print a directory for KUBEBUILDER_ASSETS that replaces envtest's binaries; controllers run only with --nodes",
      ).conflicts("manifests"),
    )
    .action(
      async (
        command: string[],
        flags: { nodes: number; manifests?: string[]; envtest?: true },
        self: Command,
      ) => {
        if (flags.envtest) {
          if (command.length > 0)
            self.error("error: --envtest takes no command: set KUBEBUILDER_ASSETS to its output");
          const nodes = self.getOptionValueSource("nodes") === "cli" ? flags.nodes : undefined;
          return context.print((await import("../test-cluster/envtest.ts")).envtestAssets(nodes));
        }
        const { testCluster } = await import("../test-cluster/test-cluster.ts");
        process.exitCode = await testCluster(command, flags, context);
      },
    );
}

function parseNodeCount(text: string): number {
  if (!/^\d+$/.test(text)) throw new InvalidArgumentError("It must be a whole number.");
  return Number(text);
}
