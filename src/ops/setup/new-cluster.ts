/** Converts the settings of `trivet up` or `trivet serve` into those that a new cluster stores in node.json. */
import { defaultSettings } from "#cluster/state/defaults.ts";
import type { ClusterSettings } from "#cluster/state/identity.ts";
import { cutOffReason, findOverlap, rangesOf } from "#cluster/state/range-overlaps.ts";
import { chooseRanges } from "#cluster/state/ranges.ts";
import { familiesIn } from "#kube/kinds/ip-families.ts";
import { usedNetworks } from "#network/overlay/host-networks.ts";
import type { HostNetwork } from "#network/overlay/host-networks.ts";
import { rangeRater } from "#network/overlay/range-conflicts.ts";
import { type Settings, settings } from "#ops/config/settings.ts";
import { declaredDatastore } from "./datastore.ts";

/**
 * `address` is that of the first node. Throws if the settings conflict, or if a range would cut `host` off from one of
 * its networks. Without `host`, the default ranges count as free.
 */
export function newClusterSettings(values: Settings, address: string, host?: HostNetwork): ClusterSettings {
  const datastore = declaredDatastore(values);
  const rate = host && rangeRater(host);
  const cluster: ClusterSettings = {
    ...defaultSettings,
    ...chooseRanges(values, address, rate && ((range) => rate({ ...range, isExternal: false }))),
    voters: values.voters ?? settings.voters.default,
    hostLayout: values["host-layout"] ?? "standard",
    ...(values.cni === "none" && { cni: "none" }),
    ...(values["service-proxy"] === "none" && { serviceProxy: "none" }),
    ...(values.wireguard === true && { wireguard: true }),
    ...(datastore && { datastore }),
  };
  const reason = host && cutOffReason(cluster, usedNetworks(host));
  if (reason !== undefined)
    throw new Error(`${reason}: choose free ranges with --cluster-cidr and --service-cidr`);
  return cluster;
}

/** Says which ranges a new cluster gets, and why it does not get a default. */
export function describeRanges(values: Settings, cluster: ClusterSettings, host: HostNetwork): string[] {
  const { "cluster-cidr": pods, "service-cidr": services } = values;
  const defaults = chooseRanges({ "ip-families": familiesIn(cluster.serviceCidr) }, "");
  const chosen = rangesOf(cluster);
  const avoided = rangesOf(defaults).filter(
    ({ cidr, purpose }, index) =>
      (purpose === "pod" ? pods : services) === undefined && cidr !== chosen[index]!.cidr,
  );
  const networks = usedNetworks(host);
  return [
    `address ranges: pods ${cluster.clusterCidr}, Services ${cluster.serviceCidr}`,
    ...avoided.map((range) => {
      const overlap = findOverlap(range, networks);
      const reason = overlap ? `overlaps ${overlap.network.description}` : "is not free";
      return `the default ${range.purpose} range ${range.cidr} ${reason}`;
    }),
  ];
}
