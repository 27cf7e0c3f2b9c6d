/** Declares the commands that start, stop and remove the node on this host. */
import type { Command } from "commander";
import { datastoreKeys, settings } from "#ops/config/settings.ts";
import type { CommandContext } from "../shared/context.ts";
import {
  dataDir,
  discardLastCopyFlag,
  newClusterOption,
  settingsFromFlags,
  timeout,
} from "../shared/flags.ts";

export function addNodeCommands(program: Command, context: CommandContext): void {
  dataDir(program.command("start").description("start the node in the background and wait until it is Ready"))
    .addOption(timeout())
    .option("--address <ip>", "new address of this node, if it has changed")
    .option("--peers <list>", "new addresses of other nodes: NAME=ADDRESS,NAME=ADDRESS")
    .action(async (flags) => (await import("./actions.ts")).startCommand(context, flags));
  dataDir(program.command("stop").description("stop the node; its containers keep running")).action(
    async (flags) => (await import("./actions.ts")).stopCommand(context, flags),
  );
  dataDir(
    program
      .command("shutdown")
      .description("stop pods gracefully, then the node; run before powering off a host without systemd"),
  ).action(async (flags) => (await import("./actions.ts")).shutdownCommand(context, flags));
  dataDir(program.command("stop-pods").description("gracefully terminate the pods of a stopped node")).action(
    async (flags) => (await import("./actions.ts")).stopPodsCommand(context, flags),
  );
  // Disarms the watchdog of a stopped node. Start scripts and supervisors of other releases call this command by name.
  dataDir(program.command("stand-down", { hidden: true })).action(async (flags) =>
    (await import("./actions.ts")).disarmFencingCommand(context, flags),
  );
  dataDir(program.command("restart").description("restart the node; its containers keep running"))
    .addOption(timeout())
    .option("--address <ip>", "new address of this node, if it has changed")
    .option("--peers <list>", "new addresses of other nodes: NAME=ADDRESS,NAME=ADDRESS")
    .action(async (flags) => (await import("./actions.ts")).restartCommand(context, flags));
  dataDir(program.command("reset").description("remove the node with all its containers and data"))
    .option("--yes", "confirm the removal")
    .option(...discardLastCopyFlag)
    .option(
      "--keep-volumes",
      "keep local volumes, snapshots and backups, so that the node can rejoin with them",
    )
    .action(async (flags) => (await import("./actions.ts")).resetCommand(context, flags));
  addServeCommand(program, context);
}

/**
 * `serve` does not read config.yaml. A node starts with the settings that `up` last applied, regardless of later edits.
 */
function addServeCommand(program: Command, context: CommandContext): void {
  const serve = dataDir(program.command("serve").description("run the node in the foreground"));
  const nodeKeys = ["name", "address", "failure-domain"] as const;
  const networkKeys = ["ip-families", "cluster-cidr", "service-cidr", "wireguard"] as const;
  for (const key of [...nodeKeys, ...networkKeys, "voters", "pod-failover", ...datastoreKeys] as const)
    serve.addOption(newClusterOption(key));
  serve
    .option(`--etcd-api ${settings["etcd-api"].argument}`, settings["etcd-api"].description)
    .option(
      "--components <list>",
      'components to run: "all", or "api" for only the API server and datastore',
      "all",
    )
    .option("--port <port>", "with --components api: port of the API server, or 0 for any free port")
    .option("--no-create", "fail if the data directory has no node, instead of creating a cluster")
    .action(async ({ serviceCidr, ...flags }) => {
      const { mergeSettings } = await import("#ops/config/sources.ts");
      const { all } = mergeSettings({ flags: settingsFromFlags(flags), environment: {}, directory: "." });
      await context.serve({
        dataDir: flags.dataDir,
        create: flags.create,
        components: String(flags.components).split(","),
        ...(flags.port === undefined ? {} : { port: Number(flags.port) }),
        // Unlike `up`, this command accepts a Service range of any size.
        settings: { ...all, "service-cidr": serviceCidr },
      });
    });
}
