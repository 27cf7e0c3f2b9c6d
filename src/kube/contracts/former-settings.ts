/**
 * Describes the form of trivet-settings that the previous release reads. A cluster keeps that form until no node can run
 * that release, and a restore or an undo can bring it back, so every reader understands it.
 */

/** Maps a setting to the key under which it was stored. */
export const formerKeys: ReadonlyMap<string, string> = new Map([
  ["pod-failover", "podFailoverSeconds"],
  ["api-address", "apiAddress"],
  ["load-balancer-pool", "loadBalancerPool"],
]);

/** Switches for behavior that is now always on. */
export const removedKeys: readonly string[] = [
  "huge-page-limits",
  "load-balancer-finalizer",
  "network-policy-aliases",
  "ingress-nginx-rules",
  "coredns-custom",
];

/** The previous release turns these protections off if their key is missing. */
export const formerProtections: readonly string[] = [
  "audit-log",
  "priority-and-fairness",
  "private-images",
  "huge-page-limits",
  "vxlan-filter",
  "volume-trash",
  "undo-history",
];

/** Returns the stored text of a setting. The former key wins, because the previous release writes only that one. */
export function storedText(data: Readonly<Record<string, string>>, key: string): string | undefined {
  const text = data[formerKeys.get(key) ?? key] ?? data[key];
  // "pod-failover off" removed the key. Every cluster that began with a failover time also has huge-page-limits.
  return key === "pod-failover" && "huge-page-limits" in data ? (text ?? "off") : text;
}

/** Returns the setting that was stored under `key`, if that is a former key. */
export function renamedTo(key: string): string | undefined {
  return formerKeys.entries().find(([, former]) => former === key)?.[0];
}

/** Says what became of a key. Returns undefined for a current or an unknown one. */
export function describeFormerKey(key: string): string | undefined {
  if (removedKeys.includes(key)) return `${key} was removed, and its behavior is always on`;
  const name = renamedTo(key);
  return name && `${key} was renamed to ${name}`;
}
