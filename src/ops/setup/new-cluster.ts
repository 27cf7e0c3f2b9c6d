/** Converts the settings of `trivet up` or `trivet serve` into those that a new cluster stores in node.json. */
import { defaultSettings } from "#cluster/state/defaults.ts";
import type { ClusterSettings, InitialSettings } from "#cluster/state/identity.ts";
import { chooseRanges } from "#cluster/state/ranges.ts";
import { type Settings, settings } from "#ops/config/settings.ts";
import { declaredDatastore } from "./datastore.ts";

/** `address` is that of the first node. Throws if the settings conflict. */
export function newClusterSettings(values: Settings, address: string): ClusterSettings {
  const datastore = declaredDatastore(values);
  return {
    ...defaultSettings,
    ...chooseRanges(values, address),
    voters: values.voters ?? settings.voters.default,
    hostLayout: values["host-layout"] ?? "standard",
    signedReleases: true,
    ...(values.cni === "none" && { cni: "none" }),
    ...(values["service-proxy"] === "none" && { serviceProxy: "none" }),
    ...(values.wireguard === true && { wireguard: true }),
    ...(datastore && { datastore }),
  };
}

export function initialSettings(time: number | "off" = settings["pod-failover"].default): InitialSettings {
  return time === "off" ? {} : { podFailoverSeconds: time };
}
