/**
 * Tells whether a node uses the host paths of a kubeadm node, such as /etc/cni/net.d, or keeps its files in the data
 * directory. A node inherits the layout with the cluster's settings: from the node that admits it, or from a backup.
 */
import { readIdentity, writeIdentity } from "./identity.ts";
import { readNodeSettings, updateNodeSettings } from "./node-settings.ts";

export type HostLayout = "standard" | "private";

/** Throws FatalError if the node's files are corrupt. */
export function readHostLayout(dataDir: string): HostLayout {
  return readNodeSettings(dataDir)["host-layout"] ?? readIdentity(dataDir)?.settings.hostLayout ?? "private";
}

/** The node's own setting outlasts a restore, which replaces node.json. The node must be stopped. */
export function writeHostLayout(dataDir: string, hostLayout: HostLayout): void {
  const identity = readIdentity(dataDir)!;
  writeIdentity(dataDir, { ...identity, settings: { ...identity.settings, hostLayout } });
  updateNodeSettings(dataDir, { "host-layout": hostLayout });
}
