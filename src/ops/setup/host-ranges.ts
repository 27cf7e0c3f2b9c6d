/** Checks a cluster's pod and Service ranges against this host's network. */
import type { NodeIdentity } from "#cluster/state/identity.ts";
import { cutOffReason } from "#cluster/state/range-overlaps.ts";
import type { RangeSettings } from "#cluster/state/range-overlaps.ts";
import { readHostNetwork, usedNetworks } from "#network/overlay/host-networks.ts";
import { hostRangeProblems } from "#ops/service/range-checks.ts";

/** Throws if the host would lose one of its networks to a cluster that already has these ranges. */
export function requireUsableRanges(settings: RangeSettings): void {
  const reason = cutOffReason(settings, usedNetworks(readHostNetwork()));
  if (reason !== undefined) throw new Error(`${reason}: disconnect or renumber that network first`);
}

/**
 * Throws if starting the node would cut the host off. A node that has run before may have coexisted with a smaller
 * overlap, and may use one of its Services as a resolver.
 */
export function requireSafeStart({ role, state, settings }: NodeIdentity): void {
  if (role === "witness") return;
  if (state === "creating") return requireUsableRanges(settings);
  const uplinks = usedNetworks({ ...readHostNetwork(), resolvers: [] }).filter(({ isUplink }) => isUplink);
  const reason = cutOffReason(settings, uplinks);
  if (reason !== undefined)
    throw new Error(`${reason}: disconnect that network, or run "trivet start" to start the node anyway`);
}

export function rangeWarnings(node: Pick<NodeIdentity, "role" | "address" | "settings">): string[] {
  return hostRangeProblems(node).map(({ cause, nextStep }) => `warning: ${cause}. ${nextStep}`);
}
