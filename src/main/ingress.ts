/** Composes the ingress's two parts: that of control-plane nodes, and that of all nodes with pods. Both load late. */
import { existsSync } from "node:fs";
import type { Addon } from "#addons/addon.ts";
import type { Backend } from "#base/backend.ts";
import { systemClock as clock } from "#client/system-clock.ts";
import type { Informer } from "#client/types.ts";
import type { NodeIdentity } from "#cluster/identity.ts";
import { ingressAddon } from "#ingress/addon.ts";
import { ownKey, ownObject } from "#ingress/names.ts";
import type { Keeper, KeeperOptions } from "#ingress/node/keeper.ts";
import type { Running } from "./serve.ts";

/** SSH, DNS, kube-proxy's health and the etcd API: a Gateway must not take one while its owner is down. */
const portsOfNodes = [22, 53, 10256, 12379];

export function nodeIngress(
  { ports }: NodeIdentity,
  nodePorts: { first: number; last: number },
  backend: Pick<Backend, "onLeadership">,
  dir: string | undefined,
): Addon {
  const reserved = [...portsOfNodes, ports.api, ports.peer, ports.agent];
  return ingressAddon({
    dir,
    onLeadership: (callback) => backend.onLeadership(callback),
    isReserved: (port) => reserved.includes(port) || (port >= nodePorts.first && port <= nodePorts.last),
  });
}

/** Follows the add-on's Service among those that the kubelet watches. Close it after that watch has ended. */
export function followIngress(
  options: Omit<KeeperOptions, "hasService" | "clock">,
  services: Informer,
): Running {
  const hasService = (): boolean => services.get(ownKey) !== undefined;
  let keeper: Promise<Keeper> | undefined;
  function follow(): void {
    if (keeper === undefined && !hasService() && !existsSync(options.dir)) return;
    keeper ??= import("#ingress/node/keeper.ts").then(
      ({ Keeper }) => new Keeper({ ...options, hasService, clock }),
    );
    void keeper.then((started) => started.look());
  }
  void services.whenSynced().then(follow);
  services.onChange((now, old) => {
    if ((now ?? old)?.metadata.name === ownObject.name) follow();
  });
  return { close: async () => (await keeper)?.close() };
}
