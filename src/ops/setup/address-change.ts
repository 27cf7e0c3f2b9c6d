/** Handles `trivet start --address` and `--peers`, which supply new addresses for this node and its peers. */
import type { OperationContext } from "#lib/async/progress.ts";
import { joinHostPort, splitHostPort } from "#lib/base/host-port.ts";
import { writeIdentity } from "#cluster/state/identity.ts";
import type { NodeIdentity } from "#cluster/state/identity.ts";
import { type PeerAddresses, parsePeerAddresses, writePeerAddresses } from "#cluster/state/peer-addresses.ts";
import { parseNodeAddress } from "#cluster/state/settings/values.ts";
import { familyOf } from "#kube/kinds/ip-families.ts";
import { requireNode } from "#ops/admin-client/node-access.ts";
import { isStarted } from "#ops/service/process-control.ts";

export interface AddressFlags {
  dataDir: string;
  address?: string;
  peers?: string;
}

/** Saves the new addresses for the next start. Does nothing if neither flag is set. */
export function saveAddressChanges(context: OperationContext, flags: AddressFlags): void {
  const { dataDir } = flags;
  if (flags.address === undefined && flags.peers === undefined) return;
  if (isStarted(dataDir))
    throw new Error('the node is running: pass the new address to "trivet restart", or stop the node first');
  const identity = requireNode(dataDir);
  const { address, peerAddresses } = parseAddressFlags(flags);
  if (identity.role === "worker" && peerAddresses !== undefined) {
    // A worker knows the API servers' ports, but not which node has which.
    const ports = [...new Set(identity.endpoints.map((each) => splitHostPort(each).port))];
    const hosts = Object.values(peerAddresses).map((each) => splitHostPort(each).host);
    const endpoints = hosts.flatMap((host) => ports.map((port) => joinHostPort(host, port)));
    writeIdentity(dataDir, { ...identity, endpoints });
  } else if (peerAddresses !== undefined) writePeerAddresses(dataDir, peerAddresses);
  if (address === undefined || address === identity.address) return;
  context.progress.line(`  changing this node's address from ${identity.address} to ${address}`);
  writeIdentity(dataDir, { ...requireNode(dataDir), address, addressGiven: true });
}

/** Throws if a flag is invalid. Call this before stopping a node, which would otherwise stay down. */
export function parseAddressFlags({ dataDir, address, peers }: AddressFlags): {
  address: string | undefined;
  peerAddresses: PeerAddresses | undefined;
} {
  return {
    address: address === undefined ? undefined : parseNewAddress(address, requireNode(dataDir)),
    peerAddresses:
      peers === undefined ? undefined : parsePeerAddresses(peers, requireNode(dataDir).ports.peer),
  };
}

/** Parses --address for an existing node, which cannot change its IP family. */
export function parseNewAddress(text: string, existing: NodeIdentity): string {
  const [address, family] = [parseNodeAddress(text), familyOf(existing.address)];
  if (address === undefined || familyOf(address) !== family)
    throw new Error(`--address takes an ${family} address of this host, not "${text}"`);
  return address;
}
