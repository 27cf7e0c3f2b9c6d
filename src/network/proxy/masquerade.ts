/**
 * Replaces the service proxy when an external proxy implements Services (`service-proxy: none`). It installs only the
 * chains that the pod network needs: masquerading of traffic that leaves the cluster, protection of the node's
 * loopback addresses, and DNS failover.
 */
import { Reconciler } from "#lib/async/reconciler.ts";
import { type IpFamily, familiesIn } from "#kube/kinds/ip-families.ts";
import { watchFailover } from "#network/dns/failover-watch.ts";
import { attemptAll } from "#network/kernel/tools.ts";
import { compileHooks } from "./compile-hooks.ts";
import { nodeForFamily } from "./proxy.ts";
import type { ProxyOptions, ServiceProxy } from "./proxy.ts";
import { RulesetApplier } from "#network/nftables/ruleset-applier.ts";
import type { Ruleset } from "#network/nftables/ruleset.ts";

const keptChains = /^(nat-postrouting|guard-prerouting|dns-\w+)$/;

export function startMasquerade(options: ProxyOptions): ServiceProxy {
  const { node, nodes, run, clock, logger, onRepeatedFailure } = options;
  const tables = familiesIn(node.serviceCidr).map((family) => ({
    family,
    applier: new RulesetApplier(run, logger),
  }));
  const compile = (family: IpFamily): Ruleset => {
    const whole = compileHooks({ ...nodeForFamily(node, family), dnsFailover: dns.planFor(family) });
    return { ...whole, chains: new Map([...whole.chains].filter(([name]) => keptChains.test(name))) };
  };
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
      if (!nodes.synced) return;
      await attemptAll(tables.map((table) => () => table.applier.apply(compile(table.family))));
      applied.resolve();
    },
  );
  const dns = watchFailover(options, () => reconciler.trigger());
  return {
    ready: nodes.whenSynced().then(() => {
      reconciler.trigger();
      return applied.promise;
    }),
    repair() {
      if (tables.some(({ applier }) => applier.isLost())) reconciler.trigger();
    },
    close() {
      dns.stop();
      return reconciler.close();
    },
  };
}
