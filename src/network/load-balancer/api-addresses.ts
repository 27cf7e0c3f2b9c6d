/**
 * Tracks the API's addresses on a control-plane node: those of the other nodes, for the kubeconfig, and the virtual IP.
 * The node becomes a candidate for the virtual IP once its serving certificate includes that address.
 */
import { settingsName, settingsNamespace } from "#kube/contracts/settings.ts";
import type { VirtualIpController, ApiView } from "./virtual-ip-controller.ts";
import { splitHostPort } from "#lib/base/host-port.ts";
import { equalJson } from "#lib/base/json.ts";
import type { Logger } from "#lib/base/ports.ts";
import { createInformer } from "#kube/client/informer.ts";
import { Reconciler } from "#lib/async/reconciler.ts";
import { systemClock as clock } from "#lib/async/system-clock.ts";
import type { Client } from "#kube/client/types.ts";
import { readApiServers, writeApiServers } from "#cluster/state/api-servers.ts";
import type { NodeIdentity } from "#cluster/state/identity.ts";
import { clusterSettings } from "#kube/contracts/cluster-settings.ts";
import { valueIn } from "#kube/contracts/config-key.ts";
import { configMaps } from "#kube/kinds/resources.ts";
import type { ConfigMap } from "#kube/kinds/resources.ts";
import type { Component } from "#lib/async/lifecycle.ts";

interface MemberStatus {
  ready: boolean;
  members: (ApiView["members"][number] & { apiAddress: string })[];
}

export interface ApiAddressOptions {
  dataDir: string;
  identity: NodeIdentity;
  client: Client;
  replica: {
    onStatus(callback: (status: MemberStatus) => void): () => void;
    /** Announces to the other datastore members that this node can hold the virtual IP. */
    offerToHoldVirtualIp(durationMs: number): Promise<void>;
  };
  /** Updates the certificate and the kubeconfig to match `api-servers.json`. */
  renew(): Promise<unknown>;
  /** Closes the API's connections gracefully. */
  drain(): Promise<void>;
  /** Transfers leadership to another member. Never rejects. */
  resignLeadership(): Promise<void>;
  logger: Logger;
}

export function watchApiAddresses(options: ApiAddressOptions): Component & { notes(): string[] } {
  const { dataDir, identity, client, logger } = options;
  const settings = createInformer<ConfigMap>({
    client,
    resource: configMaps,
    namespace: settingsNamespace,
    fieldSelector: `metadata.name=${settingsName}`,
    clock,
    logger,
  });
  let applied = readApiServers(dataDir);
  let status: MemberStatus | undefined;
  let virtualIp: VirtualIpController | undefined;

  const reconciler = new Reconciler(
    { name: "updating the API server addresses", clock, logger, coalesceMs: 0, resyncMs: 86_400_000 },
    async () => {
      if (status === undefined) return;
      const address = settings.synced
        ? valueIn(settings.list()[0]?.data, clusterSettings.apiAddress)
        : applied.address;
      const serving = status.members.filter(({ apiAddress }) => apiAddress !== "");
      const nodes = Object.fromEntries(serving.map(({ name, apiAddress }) => [name, apiAddress]));
      const desired = { ...(address !== undefined && { address }), nodes };
      if (!equalJson(desired, applied)) {
        writeApiServers(dataDir, desired);
        await options.renew();
        applied = desired;
      }
      if (address === undefined) {
        const obsolete = virtualIp;
        virtualIp = undefined;
        await obsolete?.remove();
      } else if (virtualIp === undefined) {
        const { VirtualIpController } = await import("./virtual-ip-controller.ts");
        const offerToHold = (durationMs: number) => options.replica.offerToHoldVirtualIp(durationMs);
        virtualIp = new VirtualIpController({ self: identity, offerToHold, clock, logger });
      }
      updateVirtualIp();
    },
  );

  function updateVirtualIp(): void {
    if (status === undefined || applied.address === undefined) return;
    const members = status.members.map((each) => ({ ...each, address: splitHostPort(each.apiAddress).host }));
    // With an external datastore, another node can start while this one is down.
    const canMove =
      identity.settings.datastore !== undefined ||
      members.some(({ name, apiAddress }) => name !== identity.name && apiAddress !== "");
    virtualIp?.update({
      address: applied.address,
      port: identity.ports.api,
      canMove,
      isReady: status.ready,
      members,
    });
  }

  settings.onChange(() => reconciler.trigger());
  settings.whenSynced().then(
    () => reconciler.trigger(),
    () => logger.debug("the node stopped before it read the cluster settings"),
  );
  const unsubscribe = options.replica.onStatus((latest) => {
    status = latest;
    updateVirtualIp();
    reconciler.trigger();
  });
  return {
    notes: () => virtualIp?.notes() ?? [],
    async close() {
      // Once the address has moved, this node can neither respond to its clients nor tell them to reconnect.
      if (virtualIp?.isHandingOverAtStop) await options.drain();
      // Otherwise the replica would transfer leadership at the end of the shutdown, and the address would move a second
      // time.
      if (virtualIp !== undefined) await options.resignLeadership();
      unsubscribe();
      settings.stop();
      await reconciler.close();
      await virtualIp?.close();
    },
  };
}
