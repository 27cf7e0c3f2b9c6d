/** Connects rolling reboots to a control-plane node. */
import { cachedSettings } from "#apiserver/registry/cached-settings.ts";
import { clusterSettings } from "#kube/contracts/cluster-settings.ts";
import { valueIn } from "#kube/contracts/config-key.ts";
import { systemClock } from "#lib/async/system-clock.ts";
import { RebootService, recordRoute } from "#ops/reboot/service.ts";
import { startOwnCommand } from "#ops/upgrade/endpoint.ts";
import type { NodeApi } from "./api-server.ts";
import type { ControlPlaneContext } from "./context.ts";

export function startReboots(node: ControlPlaneContext, { server }: NodeApi): void {
  const { backend } = node.replica;
  server.addRoute(recordRoute(backend));
  const service = new RebootService({
    backend,
    clock: systemClock,
    logger: node.logger,
    window: () => valueIn(cachedSettings(server.registry), clusterSettings.rebootWindow),
    startDriver: (flags) => startOwnCommand(node.dataDir, "reboot-driver", ...flags),
  });
  node.currentPki.onChange(() => service.restartDriver());
  node.lifecycle.add("rolling reboots", service);
}
