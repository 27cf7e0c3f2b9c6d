/** Reads the cluster-wide settings from the watch cache. */
import type { ConfigData } from "#kube/contracts/config-key.ts";
import { settingsName, settingsNamespace } from "#kube/contracts/settings.ts";
import type { Entry } from "./cache/entry.ts";
import { objectKey } from "./registry.ts";
import type { ResourceRegistry } from "./registry.ts";
import { storedOf } from "./stored.ts";

/** Each version of the ConfigMap is decoded once, because most requests read it. */
const decoded = new WeakMap<Entry, ConfigData | undefined>();

/** Returns undefined if the ConfigMap is missing, not yet read or undecryptable. The defaults keep all protections on. */
export function cachedSettings(registry: ResourceRegistry): ConfigData | undefined {
  const stored = storedOf(registry.builtIn("", "configmaps"));
  const key = objectKey(stored, settingsNamespace, settingsName);
  const entry = stored.cache.get(key);
  if (entry === undefined) return undefined;
  return decoded.getOrInsertComputed(entry, () => entry.decode()["data"] as ConfigData | undefined);
}
