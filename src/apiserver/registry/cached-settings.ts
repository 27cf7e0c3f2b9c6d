/** Reads the cluster-wide settings from the watch cache. */
import { succeeds } from "#lib/base/errors.ts";
import { protections } from "#kube/contracts/cluster-settings.ts";
import type { ConfigData } from "#kube/contracts/config-key.ts";
import { settingsName, settingsNamespace } from "#kube/contracts/settings.ts";
import type { Entry } from "./cache/entry.ts";
import { objectKey } from "./registry.ts";
import type { ResourceRegistry } from "./registry.ts";
import { storedOf } from "./stored.ts";

/** Each version of the ConfigMap is decoded once, because most requests read it. */
const decoded = new WeakMap<Entry, ConfigData | undefined>();
/** Replaces a ConfigMap that cannot be decrypted. An invalid value selects a protection's safe value. */
const unreadable = Object.fromEntries(protections.map(({ key }) => [key, ""]));

export function cachedSettings(registry: ResourceRegistry): ConfigData | undefined {
  const stored = storedOf(registry.builtIn("", "configmaps"));
  const key = objectKey(stored, settingsNamespace, settingsName);
  const entry = stored.cache.get(key);
  if (entry === undefined) return succeeds(() => stored.cache.getServed(key)) ? undefined : unreadable;
  return decoded.getOrInsertComputed(entry, () => entry.decode()["data"] as ConfigData | undefined);
}
