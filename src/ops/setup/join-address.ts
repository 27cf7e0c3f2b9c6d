/** Chooses the address of a joining node: the source address from which its host reaches the cluster. */
import { once } from "node:events";
import { connect } from "node:net";
import { splitHostPort } from "#lib/base/host-port.ts";
import type { JoinAddress, NewNode } from "#cluster/membership/join.ts";
import { familyOf } from "#kube/kinds/ip-families.ts";
import { readHostNetwork, usedNetworks } from "#network/overlay/host-networks.ts";
import { deviceAddresses, hostAddresses } from "#ops/service/host-addresses.ts";

const connectTimeoutMs = 5000;
/** Bounds the request on a router. The node checks the remaining routes itself before it starts. */
const usedNetworksMax = 200;

export async function joinAddress(node: NewNode, endpoint: string): Promise<JoinAddress> {
  const fallback = {
    address: node.address,
    machineAddresses: hostAddresses(),
    usedNetworks: usedNetworks(readHostNetwork()).slice(0, usedNetworksMax),
  };
  const source = node.addressGiven === true ? undefined : await sourceAddress(endpoint);
  const candidates = deviceAddresses(familyOf(node.address), source);
  // The source address is not a candidate if it is loopback, temporary, or in the other IP family.
  const chosen = candidates.find(({ address }) => address === source) ?? candidates[0];
  if (source === undefined || chosen === undefined || chosen.address === node.address) return fallback;
  return { ...fallback, address: chosen.address, device: chosen.device };
}

/** Returns undefined if the endpoint is unreachable. The join request then reports the error. */
function sourceAddress(endpoint: string): Promise<string | undefined> {
  const socket = connect(splitHostPort(endpoint));
  return once(socket, "connect", { signal: AbortSignal.timeout(connectTimeoutMs) })
    .then(
      () => socket.localAddress,
      () => undefined,
    )
    .finally(() => socket.destroy());
}
