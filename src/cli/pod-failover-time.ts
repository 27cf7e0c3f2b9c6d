/** The pod failover time as it is typed. */
import { isPodFailover, podFailoverSeconds } from "#base/pod-failover.ts";
import type { InitialSettings } from "#cluster/identity.ts";
import { parseDuration } from "#kinds/time.ts";

const { least, most, ofNewClusters } = podFailoverSeconds;

export const podFailoverFlag = [
  "--pod-failover <duration>",
  `for a new cluster: how soon pods of a dead node run elsewhere, or "off" for Kubernetes' 5 minutes (default ${ofNewClusters}s)`,
] as const;

/** Seconds of "45s", "1m30s" or "45". Undefined for "off". */
export function parsePodFailover(text: string): number | undefined {
  if (text === "off") return undefined;
  const duration = /^\d+$/.test(text) ? `${text}s` : text;
  const seconds = /^(\d+(\.\d+)?[hms])+$/.test(duration) ? parseDuration(duration) / 1000 : NaN;
  if (isPodFailover(seconds)) return seconds;
  throw new Error(
    `pod-failover takes whole seconds from ${least}s to ${most / 3600}h, such as 20s or 2m, or "off" for Kubernetes' 5 minutes, not "${text}"`,
  );
}

export function initialSettings(podFailover: string | undefined): InitialSettings {
  const seconds = podFailover === undefined ? ofNewClusters : parsePodFailover(podFailover);
  return seconds === undefined ? {} : { podFailoverSeconds: seconds };
}
