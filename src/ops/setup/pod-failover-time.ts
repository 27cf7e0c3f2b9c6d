/** Parses the `pod-failover` setting: how soon the pods of a failed node are replaced. */
import { podFailoverSeconds } from "#kube/contracts/pod-failover.ts";
import type { InitialSettings } from "#cluster/state/identity.ts";
import { readNamed } from "#kube/config-file/shapes.ts";
import { podFailover as shape } from "#cluster/state/settings/values.ts";

const { newClusterDefault: defaultSeconds } = podFailoverSeconds;

/** Converts "45s", "1m30s" or "45" to seconds. Returns undefined for "off". */
export function parsePodFailover(text: string): number | undefined {
  const time = readNamed(shape, text, "/", () => "pod-failover");
  return time === "off" ? undefined : time;
}

export function initialSettings(podFailover: string | undefined): InitialSettings {
  const seconds = podFailover === undefined ? defaultSeconds : parsePodFailover(podFailover);
  return seconds === undefined ? {} : { podFailoverSeconds: seconds };
}
