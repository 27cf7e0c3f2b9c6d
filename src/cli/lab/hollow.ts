/**
 * `trivet lab hollow`: runs hollow nodes (fake kubelets, as in Kubemark) against any cluster until it is interrupted.
 */
import { once } from "node:events";
import { existsSync } from "node:fs";
import type { CommandContext } from "../shared/context.ts";
import { createClient } from "#kube/client/client.ts";
import { httpsTransport } from "#kube/client/https-transport.ts";
import { readKubeconfig } from "#kube/client/kubeconfig.ts";
import { systemClock, systemRandom } from "#lib/async/system-clock.ts";
import { HollowAgents } from "#lab/hollow/agents.ts";
import { defaultLabDir } from "#lab/names.ts";

export interface HollowFlags {
  nodes: number;
  labDir: string;
  /** Defaults to a named lab. Otherwise it is $KUBECONFIG, then the default lab, then this host's node. */
  kubeconfig?: string;
  startMs: number;
  stopMs: number;
  /** Keeps the Node objects on exit, so that the cluster sees the nodes fail. */
  keep: boolean;
}

export async function labHollow(flags: HollowFlags, context: CommandContext): Promise<void> {
  const ofLab = `${flags.labDir}/hosts/n1/var/lib/trivet/kubeconfig`;
  const ofDefault = () =>
    process.env["KUBECONFIG"] ?? [ofLab, "/var/lib/trivet/kubeconfig"].find((each) => existsSync(each));
  const path = flags.kubeconfig ?? (flags.labDir === defaultLabDir ? ofDefault() : ofLab);
  if (path === undefined)
    throw new Error('no cluster found: start one with "trivet up" or "trivet lab up", or pass --kubeconfig');
  const { transport: options, server } = readKubeconfig(path);
  const transport = httpsTransport(options);
  const agents = new HollowAgents({
    client: createClient({ transport: transport.handler, userAgent: "trivet-hollow" }),
    clock: systemClock,
    random: systemRandom,
    logger: { debug: discard, info: discard, warn: discard, error: (text) => context.progress.line(text) },
    count: flags.nodes,
    delays: { startMs: flags.startMs, stopMs: flags.stopMs },
  });
  try {
    context.progress.line(`registering ${flags.nodes} hollow nodes with ${server}`);
    let lastReported = 0;
    await agents.start((count) => {
      if (count < flags.nodes && count < lastReported + 100) return;
      lastReported = count;
      context.progress.line(`  ${count} of ${flags.nodes} are registered`);
    });
    context.progress.line(
      `${flags.nodes} hollow nodes (labelled hollow.trivet.dev/node=true) accept pods until you press Ctrl-C`,
    );
    await Promise.race([once(process, "SIGINT"), once(process, "SIGTERM")]);
  } finally {
    agents.stop();
    if (!flags.keep) {
      context.progress.line("removing the hollow nodes");
      await agents.remove();
    }
    await transport.close();
  }
}

function discard(): void {}
