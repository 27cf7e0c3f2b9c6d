/** Chooses the addresses with which a node starts, and saves their changes. A node is identified by its keys. */
import type { Logger } from "#lib/base/ports.ts";
import { defaultAddress, deviceAddresses, hostAddresses } from "#ops/service/host-addresses.ts";
import type { ApiClient } from "#kube/client/types.ts";
import { checkNotDuplicate } from "#cluster/membership/duplicate-check.ts";
import type { NodeIdentity } from "#cluster/state/identity.ts";
import { writeIdentity } from "#cluster/state/identity.ts";
import type { AddressChange, DeviceAddress } from "#cluster/state/moved-address.ts";
import { nextAddress, placeholderAddresses } from "#cluster/state/moved-address.ts";
import { readNodeSettings } from "#cluster/state/node-settings.ts";
import { familiesIn, familyOf, filterByFamily, splitCidrs } from "#kube/kinds/ip-families.ts";
import { cidrContains, parseCidr, parseIp } from "#kube/kinds/ip.ts";
import { nodes } from "#kube/kinds/resources.ts";
import { withTimeout } from "#lib/async/wait.ts";
import { releaseAddress } from "#network/overlay/retained-address.ts";

/** The timeout is short, because a worker must start even if the API is down. */
const nodeTimeoutMs = 2000;

/**
 * Returns the identity (the content of node.json) to start with. Throws FatalError on a cloned host whose original is
 * running. A peer port of 0 means that only the API server runs.
 */
export async function resolveStartupAddress(
  dataDir: string,
  identity: NodeIdentity,
  logger: Logger,
): Promise<NodeIdentity> {
  if (identity.ports.peer === 0) return identity;
  // The previous process may have crashed while the host was offline.
  await releaseAddress();
  // Pods cannot reach the API server at this address, so a node keeps it only if the user chose it.
  if (identity.address === "127.0.0.1" && identity.addressGiven !== true)
    return changeAddress(
      dataDir,
      identity,
      { address: defaultAddress("IPv4") ?? placeholderAddresses.IPv4 },
      logger,
    );
  if (hostAddresses().includes(identity.address)) return identity;
  await checkNotDuplicate(dataDir, identity, identity.address);
  const address = nextAddress(identity, candidateAddresses(identity));
  return address === undefined ? identity : changeAddress(dataDir, identity, { address }, logger);
}

/** Omits the pod and Service CIDRs, unless the node is already in one. NetworkManager's hotspot uses 10.42.0.0/24. */
export function candidateAddresses({ address, settings }: NodeIdentity): DeviceAddress[] {
  const ranges = [settings.clusterCidr, settings.serviceCidr].flatMap(splitCidrs);
  const isInside = (ip: string): boolean =>
    ranges.some((each) => cidrContains(parseCidr(each)!, parseIp(ip)!));
  return deviceAddresses(familyOf(address)).filter((each) => !isInside(each.address) || isInside(address));
}

/** Throws FatalError if a copy of this worker has taken over its Node. Must be called before the worker listens. */
export async function rejectDuplicateWorker(
  dataDir: string,
  identity: NodeIdentity,
  client: ApiClient,
  logger: Logger,
): Promise<void> {
  if (identity.state === "creating") return;
  const reading = client.get(nodes, undefined, identity.name).catch((error: unknown) => {
    logger.warn("failed to check for a clone of this node", { error: String(error) });
    return undefined;
  });
  const node = await withTimeout(reading, nodeTimeoutMs);
  const address = node?.status?.addresses?.find(({ type }) => type === "InternalIP")?.address;
  if (address !== undefined && address !== identity.address)
    await checkNotDuplicate(dataDir, identity, address);
}

export async function changeAddress(
  dataDir: string,
  identity: NodeIdentity,
  change: AddressChange,
  logger: Logger,
): Promise<NodeIdentity> {
  logger.warn("node address changed", { from: identity.address, to: change.address });
  const moved = { ...identity, ...change };
  writeIdentity(dataDir, moved);
  const { updateKubeconfigAddress } = await import("#ops/admin-client/user-kubeconfig.ts");
  await updateKubeconfigAddress(dataDir, identity, change.address, (detail) => logger.warn(detail));
  return moved;
}

export function withSecondAddress(dataDir: string, identity: NodeIdentity): NodeIdentity {
  const secondAddress = chooseSecondAddress(dataDir, identity);
  if (secondAddress !== identity.secondAddress) writeIdentity(dataDir, { ...identity, secondAddress });
  return { ...identity, secondAddress };
}

/** Chooses a dual-stack node's second address: the configured one, the previous one, or the host's default. */
export function chooseSecondAddress(dataDir: string, identity: NodeIdentity): string | undefined {
  const [, family] = familiesIn(identity.settings.serviceCidr);
  if (family === undefined) return undefined;
  const configured = filterByFamily(family, [readNodeSettings(dataDir)["second-address"] ?? []].flat());
  const previous = hostAddresses().filter((each) => each === identity.secondAddress);
  return configured[0] ?? previous[0] ?? defaultAddress(family, identity.address);
}
