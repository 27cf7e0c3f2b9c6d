/**
 * Writes the CNI configuration for containerd, with the standard bridge, host-local and portmap plugins. The file makes
 * the node's network ready, so it is written after the bridge, the overlay and the rules are in place.
 */
import { mkdir, readFile } from "node:fs/promises";
import { join } from "node:path";

import { familyOf } from "#kube/kinds/ip-families.ts";
import { overlay } from "#network/overlay/compile-overlay.ts";
import type { PodBlock } from "#network/overlay/compile-overlay.ts";
import { writeFileAtomic } from "#lib/host/files.ts";
import { specVersion } from "./spec-version.ts";

export interface CniSettings {
  blocks: readonly PodBlock[];
  mtu: number;
  /** The directory in which host-local records allocated addresses. */
  dataDir: string;
}

export const networkName = "trivet";

const portmap = { type: "portmap", capabilities: { portMappings: true }, snat: true };
/** The portmap configuration in the form that a runtime passes to the plugin, without `cniVersion`. */
export const portmapConfig = { name: networkName, ...portmap };

/** Returns the network configuration list, as defined by the CNI specification. */
export function cniConflist({ blocks, mtu, dataDir }: CniSettings, cniVersion: string): object {
  return {
    cniVersion,
    name: networkName,
    plugins: [
      {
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
            { subnet: podCIDR, gateway: gatewayIP, rangeEnd: lastPodIP },
          ]),
          routes: blocks.map(({ podCIDR }) => ({ dst: familyOf(podCIDR) === "IPv4" ? "0.0.0.0/0" : "::/0" })),
        },
      },
      portmap,
    ],
  };
}

/** Writes the file atomically, unless it is already up to date. */
export async function writeCniConfig(confDir: string, settings: CniSettings): Promise<void> {
  const path = join(confDir, "10-trivet.conflist");
  const text = `${JSON.stringify(cniConflist(settings, await specVersion()), null, 2)}\n`;
  if ((await readFile(path, "utf8").catch(() => "")) === text) return;
  await mkdir(settings.dataDir, { recursive: true });
  await writeFileAtomic(path, text, { directoryMode: 0o755 });
}
