/**
 * Defers loading the code that lets a node pull from the built-in image registry until the registry is enabled. The
 * node detects that by the server addresses on the registry's Service.
 */
import { existsSync } from "node:fs";
import { join } from "node:path";
import type { NodeAccess } from "./node-access.ts";
import { addressesIn, registryKey } from "./service.ts";
import type { Logger } from "#lib/base/ports.ts";
import { registryObject, registryPort } from "#kube/contracts/registry.ts";
import { systemClock as clock } from "#lib/async/system-clock.ts";
import { startOnDemand } from "#lib/async/on-demand.ts";
import type { Informer } from "#kube/client/types.ts";
import type { NodeIdentity } from "#cluster/state/identity.ts";
import { readNodeSettings } from "#cluster/state/node-settings.ts";
import type { NodePaths } from "#cluster/state/paths.ts";

interface Node {
  identity: NodeIdentity;
  paths: NodePaths;
  logger: Logger;
}

/**
 * Waits for the registry's Service in the kubelet's Service informer. Close the result after that informer has stopped.
 */
export function startRegistryAccessOnDemand(
  { identity, paths, logger }: Node,
  services: Informer,
  network: { setExtraPorts(ports: number[]): void },
): Pick<NodeAccess, "close"> {
  // containerd prefers this directory name to "localhost:32000", which is left for administrators to use.
  const hostsDir = join(paths.containerd, "certs.d", `localhost_${registryPort}_`);
  const addresses = () => addressesIn(services.get(registryKey));
  const access = startOnDemand({
    name: "connecting the node to the registry",
    clock,
    logger,
    isNeeded: () => addresses().length > 0 || existsSync(hostsDir),
    start: async () =>
      (await import("./node-access.ts")).startNodeAccess({
        addresses,
        openAddress: readNodeSettings(paths.dataDir)["localhost-registry-push"]
          ? identity.address
          : undefined,
        hostsDir,
        pkiDir: join(paths.dataDir, "pki"),
        clock,
        logger,
      }),
    refresh(started) {
      network.setExtraPorts(addresses().includes(identity.address) ? [registryPort] : []);
      started.refresh();
    },
  });
  void services.whenSynced().then(access.trigger);
  services.onChange((current, old) => {
    if ((current ?? old)?.metadata.name === registryObject.name) access.trigger();
  });
  return access;
}
