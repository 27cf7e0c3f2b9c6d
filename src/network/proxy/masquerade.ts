/**
 * Replaces the service proxy when an external proxy implements Services (`service-proxy: none`). It installs only the
 * chains that the pod network needs: masquerading of traffic that leaves the cluster, and protection of the node's
 * loopback addresses.
 */
import { Reconciler } from "#lib/async/reconciler.ts";
import { familiesIn } from "#kube/kinds/ip-families.ts";
import { attemptAll } from "#network/kernel/tools.ts";
import { compileHooks } from "./compile-hooks.ts";
import { nodeForFamily } from "./proxy.ts";
import type { ProxyOptions, ServiceProxy } from "./proxy.ts";
import { RulesetApplier } from "#network/nftables/ruleset-applier.ts";

const keptChains = new Set(["nat-postrouting", "guard-prerouting"]);

export function startMasquerade({
  node,
  nodes,
  run,
  clock,
  logger,
  onRepeatedFailure,
}: ProxyOptions): ServiceProxy {
  const tables = familiesIn(node.serviceCidr).map((family) => {
    const whole = compileHooks(nodeForFamily(node, family));
    const chains = new Map([...whole.chains].filter(([name]) => keptChains.has(name)));
    return { ruleset: { ...whole, chains }, applier: new RulesetApplier(run, logger) };
  });
  const applied = Promise.withResolvers<void>();
  const reconciler = new Reconciler(
    {
      name: "writing the masquerade rules",
      clock,
      logger,
      coalesceMs: 0,
      resyncMs: 600_000,
      onRepeatedFailure,
    },
    async () => {
      await attemptAll(tables.map((table) => () => table.applier.apply(table.ruleset)));
      applied.resolve();
    },
  );
  reconciler.trigger();
  return {
    ready: nodes.whenSynced().then(() => applied.promise),
    repair() {
      if (tables.some(({ applier }) => applier.isLost())) reconciler.trigger();
    },
    close: () => reconciler.close(),
  };
}
