/**
 * Defines the CNI configuration of the built-in network, with the standard bridge, host-local and portmap plugins, and
 * finds it again in what other installers have made of it. See DESIGN.md. Pure.
 */
import { familyOf } from "#kube/kinds/ip-families.ts";
import { isObject } from "#lib/base/json.ts";
import type { JsonObject } from "#lib/base/json.ts";
import { overlay } from "#network/overlay/compile-overlay.ts";
import type { PodBlock } from "#network/overlay/compile-overlay.ts";

export interface CniSettings {
  blocks: readonly Pick<PodBlock, "podCIDR" | "gatewayIP" | "lastPodIP">[];
  mtu: number;
  /** The directory in which host-local records allocated addresses. */
  dataDir: string;
}

export const networkName = "trivet";
/** In the shared directory, the name sorts after the files of Multus, Istio and Cilium, and before other networks. */
export const ownFileNames = { standard: "09-trivet.conflist", private: "10-trivet.conflist" };

const portmap = { type: "portmap", capabilities: { portMappings: true }, snat: true };
/** The portmap configuration in the form that a runtime passes to the plugin, without `cniVersion`. */
export const portmapConfig = { name: networkName, ...portmap };

/** Returns the network configuration list, as defined by the CNI specification. */
export function cniConflist(settings: CniSettings, cniVersion: string): JsonObject {
  return { cniVersion, name: networkName, plugins: [bridgePlugin(settings), portmap] };
}

/** Returns a copy in which every entry for the pod bridge has these settings. Everything else is kept. */
export function withSettings(config: JsonObject, settings: CniSettings): JsonObject {
  const copy = structuredClone(config);
  for (const plugin of pluginsIn(copy).filter(isPodBridge)) Object.assign(plugin, bridgePlugin(settings));
  return copy;
}

export function containsPodBridge(config: JsonObject): boolean {
  return pluginsIn(config).some(isPodBridge);
}

/** True if the configuration contains the built-in network, or delegates to it by name or by path. */
export function usesOwnNetwork(config: JsonObject): boolean {
  const names = [networkName, ...Object.values(ownFileNames)];
  const isReference = (value: unknown): boolean =>
    typeof value === "string" && names.includes(value.split("/").at(-1)!);
  return (
    containsPodBridge(config) || pluginsIn(config).some((plugin) => Object.values(plugin).some(isReference))
  );
}

/** Returns the types of the plugins that are not Trivet's. */
export function addedPluginsIn(config: JsonObject): string[] {
  return pluginsIn(config)
    .filter((plugin) => !isPodBridge(plugin) && plugin["type"] !== portmap.type)
    .map((plugin) => String(plugin["type"]));
}

function bridgePlugin({ blocks, mtu, dataDir }: CniSettings): JsonObject {
  return {
    type: "bridge",
    bridge: overlay.bridge,
    isGateway: true,
    hairpinMode: true,
    // Pod IPs must be preserved between nodes. compile-hooks.ts masquerades traffic that leaves the cluster.
    ipMasq: false,
    mtu,
    ipam: {
      type: "host-local",
      dataDir,
      ranges: blocks.map(({ podCIDR, gatewayIP, lastPodIP }) => [
        { subnet: podCIDR, gateway: gatewayIP, ...(lastPodIP !== undefined && { rangeEnd: lastPodIP }) },
      ]),
      routes: blocks.map(({ podCIDR }) => ({ dst: familyOf(podCIDR) === "IPv4" ? "0.0.0.0/0" : "::/0" })),
    },
  };
}

function isPodBridge(plugin: JsonObject): boolean {
  return plugin["type"] === "bridge" && plugin["bridge"] === overlay.bridge;
}

/** A configuration is a single plugin or a list, and Multus nests further configurations in `delegates`. */
function pluginsIn(config: unknown): JsonObject[] {
  if (!isObject(config)) return [];
  const nested = [config["plugins"], config["delegates"]].flat().flatMap(pluginsIn);
  return typeof config["type"] === "string" ? [config, ...nested] : nested;
}
