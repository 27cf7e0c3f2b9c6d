/**
 * Defines how `trivet up` applies the settings for the node's public address and the cluster's virtual IPs. The code
 * that probes the network is loaded on demand. In each group, `facts` is the desired state, which is compared with the
 * last applied one.
 */
import { updateNodeSettings } from "#cluster/state/node-settings.ts";
import { singleItem } from "#ops/config/changes.ts";
import { parseRanges } from "#kube/kinds/ip-ranges.ts";
import { clusterWide } from "./cluster.ts";
import type { SettingsGroup } from "../group.ts";

const apiAddress: SettingsGroup = {
  ...clusterWide,
  name: "api-address",
  keys: ["api-address"],
  prepare: ({ "api-address": address }, { dataDir, warn }) => ({
    facts: singleItem(address),
    isAtomic: true,
    send: async (_, markStarted) =>
      (await import("../addresses/api-address.ts")).setApiAddress(
        dataDir,
        address ?? "off",
        warn,
        markStarted,
      ),
  }),
};

const pool: SettingsGroup = {
  ...clusterWide,
  name: "load-balancer-pool",
  keys: ["load-balancer-pool"],
  check: ({ "load-balancer-pool": ranges }) => ranges?.map(parseRanges),
  prepare({ "load-balancer-pool": ranges = [] }, { dataDir, warn }) {
    const text = ranges.join(",") || undefined;
    return {
      facts: singleItem(text),
      isAtomic: true,
      send: async () => (await import("../addresses/pool.ts")).setPool(dataDir, text, warn),
    };
  },
};

const publicAddress: SettingsGroup = {
  name: "wireguard-endpoint",
  keys: ["wireguard-endpoint"],
  prepare: ({ "wireguard-endpoint": wireguardEndpoint }, { dataDir, identity, warn }) => {
    if (wireguardEndpoint !== undefined && identity !== undefined && !identity.settings.wireguard)
      warn("wireguard-endpoint has no effect: this cluster was created without wireguard");
    return {
      facts: singleItem(wireguardEndpoint),
      needsRestart: true,
      write: () => updateNodeSettings(dataDir, { wireguardEndpoint }),
    };
  },
};

export const addressGroups = [publicAddress, apiAddress, pool];
