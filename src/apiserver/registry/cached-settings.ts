/** Reads the cluster-wide settings from the watch cache. */
import type { ConfigData } from "#kube/contracts/config-key.ts";
import { settingsName, settingsNamespace } from "#kube/contracts/settings.ts";
import type { Entry } from "./cache/entry.ts";
import { objectKey } from "./registry.ts";
import type { ResourceRegistry } from "./registry.ts";

/** Each version of the ConfigMap is decoded once, because most requests read it. */
const decoded = new WeakMap<Entry, ConfigData | undefined>();

export function cachedSettings(registry: ResourceRegistry): ConfigData | undefined {
  const { stored } = registry.builtIn("", "configmaps");
  const entry = stored?.cache.get(objectKey(stored, settingsNamespace, settingsName));
  return entry && decoded.getOrInsertComputed(entry, () => entry.decode()["data"] as ConfigData | undefined);
}
