/**
 * Chooses the nodes of the built-in image registry: the primary, which accepts pushes, and the standby, which holds a
 * read-only copy. It also orders them for pulls, and describes their state for `trivet status`. It does no I/O.
 */
import { joinHostPort } from "#lib/base/host-port.ts";
import { rulesOfKeys } from "#kube/contracts/config-key.ts";
import { registryHost, registryPort } from "#kube/contracts/registry.ts";

/** The data of the registry's ConfigMap. Each of the two nodes writes its own state. */
export interface Placement {
  primary?: string;
  /** `serving`, or an error message. */
  primaryState?: string;
  standby?: string;
  /** `copying`, `copied`, `disconnected`, or an error message. */
  standbyState?: string;
  /** A former primary that was replaced by a node without a complete copy. */
  lost?: string;
}

export const placementRules = rulesOfKeys(["primary", "primaryState", "standby", "standbyState", "lost"]);

export const serving = "serving";
export const copying = "copying";
export const copied = "copied";
export const disconnected = "copied until it lost contact";
const completeStates = new Set<string | undefined>([copied, disconnected]);

export type Nodes = ReadonlyMap<string, { address: string; isReady: boolean }>;

/**
 * Returns the placement that node `self` wants to store. A node nominates only itself, so a node that cannot run the
 * add-on is never chosen. A primary that is only down keeps its role, because it may have pushes that the standby is
 * missing.
 */
export function nextPlacement(placement: Placement, nodes: Nodes, self: string): Placement {
  const { primary = "", standby = "", standbyState: _state, ...rest } = placement;
  if (!nodes.has(self)) return placement;
  if (!nodes.has(primary))
    return standby === self || !nodes.has(standby) ? promote(placement, self) : placement;
  if (nodes.has(standby) && standby !== primary) return placement;
  return { ...rest, primary, ...(primary === self ? {} : { standby: self }) };
}

/**
 * Makes `self` the primary with the images that it has. The standby role becomes vacant, so a running node can take it.
 */
export function promote({ primary, standby, standbyState }: Placement, self: string): Placement {
  const hasAllImages = primary === undefined || (standby === self && completeStates.has(standbyState));
  return { primary: self, ...(hasAllImages ? {} : { lost: primary }) };
}

/** Returns the server addresses in the order in which nodes try them. */
export function servingAddresses(placement: Placement, nodes: Nodes): string[] {
  const { primary = "", standby = "", primaryState = serving } = placement;
  const isUp = nodes.get(primary)?.isReady === true && primaryState === serving;
  return (isUp ? [primary, standby] : [standby, primary]).flatMap((name) => nodes.get(name)?.address ?? []);
}

export function describePlacement(
  placement: Placement,
  nodes: Nodes,
): { error: string | undefined; notes: string[] } {
  const { primary = "", primaryState = "starting", standby = "", standbyState, lost } = placement;
  const node = nodes.get(primary);
  if (node === undefined)
    return { error: `waiting for ${standby || "a node"} to become the primary`, notes: [] };
  if (!node.isReady) {
    const hasCopy = nodes.get(standby)?.isReady === true && completeStates.has(standbyState);
    const impact = hasCopy
      ? `${standby} serves pulls, and pushes fail until ${primary} is back or you run "trivet registry move --force" on ${standby}`
      : `no other node has all images, so pushes and pulls fail until ${primary} is back`;
    return { error: `${primary} is not Ready: ${impact}`, notes: [] };
  }
  return {
    error: primaryState === serving ? undefined : `on ${primary}: ${primaryState}`,
    notes: [
      `${registryHost}, stored on ${primary} (${joinHostPort(node.address, registryPort)})`,
      describeRedundancy(placement, nodes),
      ...(lost === undefined
        ? []
        : [`taken over from ${lost} without a complete copy: images may be missing`]),
    ],
  };
}

function describeRedundancy(
  { primary, standby = "", standbyState = copying }: Placement,
  nodes: Nodes,
): string {
  const risk = `pulls fail while ${primary} is down, and losing that node loses the images`;
  const node = nodes.get(standby);
  if (node === undefined) return `no copy without a second control-plane node: ${risk}`;
  if (!node.isReady) return `the copy is on ${standby}, which is not Ready: ${risk}`;
  if (standbyState === copying) return `${standby} is copying the images`;
  if (standbyState === disconnected)
    return `${standby} cannot reach ${primary}: new pushes are not replicated`;
  if (standbyState !== copied) return `no complete copy on ${standby} (${standbyState}): ${risk}`;
  return `${standby} has a copy: it serves pulls while ${primary} is down, and takes over if ${primary} is removed`;
}
