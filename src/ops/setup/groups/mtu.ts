/** Defines how `trivet up` applies `mtu`: the size of the largest packet that the node's tunnels send to other nodes. */
import type { ClusterSettings } from "#cluster/state/identity.ts";
import { familiesIn } from "#kube/kinds/ip-families.ts";
import { ipv6MtuMin, vxlanOverheadBytes } from "#network/overlay/compile-overlay.ts";
import { tunnel } from "#network/wireguard/tunnel.ts";
import { groupOf } from "../group.ts";

export const mtuGroup = groupOf("mtu", (mtu, { identity, warn }) => {
  if (mtu !== undefined && identity?.settings.cni === "none")
    warn("mtu does not apply to the pods of another CNI plugin: set their MTU in that plugin");
  return { rejection: identity && mtuProblem(mtu, identity.settings) };
});

/** Returns the reason why a cluster with these settings cannot work with this MTU. */
export function mtuProblem(mtu: number | undefined, settings: ClusterSettings): string | undefined {
  const families = familiesIn(settings.clusterCidr);
  const overheadBytes =
    (settings.cni === "none" ? 0 : vxlanOverheadBytes[families[0]!]) +
    (settings.wireguard ? tunnel.overheadBytes : 0);
  const mtuMin = ipv6MtuMin + overheadBytes;
  if (mtu === undefined || mtu >= mtuMin || !families.includes("IPv6")) return undefined;
  return `this cluster needs at least ${mtuMin}, because IPv6 requires ${ipv6MtuMin} bytes and tunnel headers take ${overheadBytes}`;
}
