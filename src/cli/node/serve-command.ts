/** Declares `trivet serve`, the only command that a running node keeps in memory. */
import type { Command } from "commander";
import { datastoreKeys, settings } from "#ops/config/settings.ts";
import type { CommandContext } from "../shared/context.ts";
import { dataDir, newClusterOption, settingsFromFlags } from "../shared/flags.ts";

/**
 * `serve` does not read config.yaml. A node starts with the settings that `up` last applied, regardless of later edits.
 */
export function addServeCommand(program: Command, context: CommandContext): void {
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
