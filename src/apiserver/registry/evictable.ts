/**
 * Decides which objects the watch cache may evict. These are the kinds that hold users' data of any size: Secrets,
 * ConfigMaps and custom resources. The exceptions are the objects that the server reads without waiting, through
 * `ResourceCache.get` and `list`.
 */
import { gatewayApiGroup } from "#kube/contracts/host-claims.ts";
import { settingsNamespace } from "#kube/contracts/settings.ts";
import type { AnyKind } from "#kube/kinds/kind.ts";

/** Returns a test for the part of a key after the resource's prefix, or undefined if no object may be evicted. */
export function evictableKeys(
  { group, plural }: AnyKind,
  isCustom: boolean,
): ((relativeKey: string) => boolean) | undefined {
  if (isCustom) return group === gatewayApiGroup || /(^|\.)trivet\.dev$/.test(group) ? undefined : () => true;
  if (group !== "") return undefined;
  if (plural === "configmaps") return (key) => !key.startsWith(`${settingsNamespace}/`);
  if (plural === "secrets") return (key) => !key.startsWith("kube-system/bootstrap-token-");
  return undefined;
}
