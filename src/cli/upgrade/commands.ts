/**
 * Declares `trivet upgrade` and its hidden helpers, which other releases call: `upgrade-step` runs one upgrade step on a
 * node, `upgrade-check` runs a staged release's checks, and `upgrade-move` restarts the node with another release.
 */
import type { Command } from "commander";
import { Option } from "commander";
import type { CommandContext } from "../shared/context.ts";
import { dataDir, timeout } from "../shared/flags.ts";

export function addUpgradeCommands(program: Command, context: CommandContext): void {
  dataDir(program.command("upgrade").description("upgrade this node or the whole cluster; pods keep running"))
    .argument("[file|version]", 'a package file, a version or "latest" (default: the version of this CLI)')
    .option("--cluster", "upgrade all nodes, one at a time")
    .option("--dry-run", "run the checks and show the plan without upgrading")
    .option(
      "--force",
      "upgrade even if nodes are offline or not Ready, removed APIs are in use, the new release finds affected objects, or replicated volumes are at risk",
    )
    .addOption(
      new Option("--release-source <location>", "directory or HTTPS URL with release packages").env(
        "TRIVET_RELEASE_SOURCE",
      ),
    )
    .option("--allow-unsigned", "accept a download that has no signature")
    .addOption(timeout("how long a node may take to become Ready before it is rolled back"))
    .action(async (target, flags) =>
      (await import("./upgrade-command.ts")).upgradeCommand(context, target, flags),
    );
  dataDir(program.command("upgrade-step", { hidden: true })).action(async (flags) => {
    const { localSteps } = await import("#ops/upgrade/local-steps.ts");
    const { serveStep } = await import("#ops/upgrade/step-stream.ts");
    await serveStep(localSteps(context.launcher, flags.dataDir, true), process.stdin, process.stdout);
    process.stdin.destroy();
  });
  dataDir(program.command("upgrade-check", { hidden: true }))
    .option("--cluster", "all nodes are being upgraded")
    .action(async (flags) => {
      const { checkRelease } = await import("#ops/upgrade/release-checks.ts");
      context.print(JSON.stringify(await checkRelease(flags.dataDir, flags.cluster === true)));
    });
  dataDir(program.command("upgrade-move <move>", { hidden: true })).action(async (move, flags) =>
    (await import("#ops/upgrade/move-process.ts")).runMoveProcess(context.launcher, flags.dataDir, move),
  );
}
