/** Finds settings that do not have the effect that their author expects, for `trivet status`. */
import { describeProblems } from "#apiserver/admission/trivet-config-maps.ts";
import type { RuleLoaders } from "#apiserver/admission/trivet-config-maps.ts";
import type { ResourceRegistry } from "#apiserver/registry/registry.ts";
import { cachedObject } from "#apiserver/registry/stored.ts";
import { dnsSettingsName, settingsNamespace } from "#kube/contracts/settings.ts";

/** Omits kube-dns, whose blocklists can take a second to parse. Its problems are also events. */
export async function settingsWarnings(registry: ResourceRegistry, loaders: RuleLoaders): Promise<string[]> {
  const warnings: string[] = [];
  for (const [name, load] of loaders) {
    const map = cachedObject(registry, "", "configmaps", settingsNamespace, name);
    if (map && name !== dnsSettingsName) warnings.push(...describeProblems(map, await load()));
  }
  return warnings;
}
