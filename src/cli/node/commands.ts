/** Declares the commands that start, stop and remove the node on this host. */
import type { Command } from "commander";
import { datastoreKeys, settings } from "#ops/config/settings.ts";
import { ipFamilies, podRanges } from "#cluster/state/settings/values.ts";
import type { CommandContext } from "../shared/context.ts";
import { dataDir, discardLastCopyFlag, parseVoters, podFailoverFlag, timeout } from "../shared/flags.ts";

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
  for (const key of [...datastoreKeys, "etcd-api", "ip-families", "cluster-cidr"] as const)
    serve.option(`--${key} ${settings[key].argument}`, settings[key].description);
  serve
    .option(
      "--components <list>",
      'components to run: "all", or "api" for only the API server and datastore',
      "all",
    )
    .option("--port <port>", "with --components api: port of the API server, or 0 for any free port")
    .option("--service-cidr <cidrs>", "for a new cluster: Service address ranges")
    .option("--name <name>", "for a new cluster: name of this node")
    .option("--address <ip>", "for a new cluster: address of this node")
    .option("--failure-domain <name>", "for a new cluster: failure domain of this node")
    .option("--voters <count>", "for a new cluster: number of datastore voters", "3")
    .option(...podFailoverFlag)
    .option("--wireguard", "for a new cluster: encrypt all traffic between nodes")
    .option("--no-create", "fail if the data directory has no node, instead of creating a cluster")
    .action(async (flags) => {
      const { parseFlagValue } = await import("#ops/config/sources.ts");
      await context.serve({
        dataDir: flags.dataDir,
        create: flags.create,
        components: String(flags.components).split(","),
        ...(flags.name === undefined ? {} : { name: flags.name }),
        ...(flags.address === undefined ? {} : { address: flags.address }),
        ...(flags.failureDomain === undefined ? {} : { failureDomain: flags.failureDomain }),
        voters: parseVoters(flags.voters),
        ...(flags.etcdApi === undefined ? {} : { etcdApi: flags.etcdApi }),
        podFailover: flags.podFailover,
        wireguard: flags.wireguard,
        external: flags,
        ...(flags.port === undefined ? {} : { port: Number(flags.port) }),
        ranges: {
          "ip-families": flags.ipFamilies && parseFlagValue(ipFamilies, "--ip-families", [flags.ipFamilies]),
          "cluster-cidr":
            flags.clusterCidr && parseFlagValue(podRanges, "--cluster-cidr", [flags.clusterCidr]),
          "service-cidr": flags.serviceCidr,
        },
      });
    });
}
