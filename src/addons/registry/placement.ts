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
  /** The standby, if it has every acknowledged push. Only the primary sets it. */
  currentCopy?: string;
  /** The store's version at the last push that was acknowledged without the standby, until that has caught up. */
  unreplicatedPush?: string;
  /** A former primary that was replaced by a node without a complete copy. */
  lost?: string;
}

export const placementRules = rulesOfKeys([
  "primary",
  "primaryState",
  "standby",
  "standbyState",
  "currentCopy",
  "unreplicatedPush",
  "lost",
]);

export const serving = "serving";
export const copying = "copying";
export const copied = "copied";
export const disconnected = "copied until it lost contact";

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
export function promote(placement: Placement, self: string): Placement {
  const { primary, standby } = placement;
  const hasAllImages = primary === undefined || (standby === self && hasCurrentCopy(placement));
  return { primary: self, ...(hasAllImages ? {} : { lost: primary }) };
}

export function hasCurrentCopy({ standby, currentCopy }: Placement): boolean {
  return standby !== undefined && currentCopy === standby;
}

/** Whether a push should wait for the standby. */
export function isReplicating(placement: Placement, nodes: Nodes): boolean {
  const { standby = "", standbyState = copying } = placement;
  return (
    hasCurrentCopy(placement) &&
    nodes.get(standby)?.isReady === true &&
    [copying, copied].includes(standbyState)
  );
}

export function withCurrentCopy({ unreplicatedPush: _push, ...rest }: Placement): Placement {
  return { ...rest, currentCopy: rest.standby ?? "" };
}

/** `version` makes each call a write. Without it, the copy is incomplete, but none of its tags is outdated. */
export function withStaleCopy({ currentCopy: _copy, ...rest }: Placement, version?: string): Placement {
  return { ...rest, ...(version !== undefined && { unreplicatedPush: version }) };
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
  const { primary = "", primaryState = "starting", standby = "", lost } = placement;
  const node = nodes.get(primary);
  if (node === undefined)
    return { error: `waiting for ${standby || "a node"} to become the primary`, notes: [] };
  if (!node.isReady) {
    const hasCopy = nodes.get(standby)?.isReady === true && hasCurrentCopy(placement);
    const impact = hasCopy
      ? `${standby} serves pulls, and pushes fail until ${primary} is back or you run "trivet registry move" on ${standby}`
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

function describeRedundancy(placement: Placement, nodes: Nodes): string {
  const { primary, standby = "", standbyState = copying } = placement;
  const risk = `pulls fail while ${primary} is down, and losing that node loses the images`;
  const node = nodes.get(standby);
  if (node === undefined) return `no copy without a second control-plane node: ${risk}`;
  if (!node.isReady) return `the copy is on ${standby}, which is not Ready: ${risk}`;
  if (standbyState === copying || (standbyState === copied && !hasCurrentCopy(placement)))
    return `${standby} is copying the images`;
  if (standbyState === disconnected)
    return `${standby} cannot reach ${primary}: new pushes are not replicated`;
  if (standbyState !== copied) return `no complete copy on ${standby} (${standbyState}): ${risk}`;
  return `${standby} has a copy: it serves pulls while ${primary} is down, and takes over if ${primary} is removed`;
}
