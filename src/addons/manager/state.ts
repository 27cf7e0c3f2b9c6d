/**
 * Reads and updates the set of enabled add-ons. The ConfigMap kube-system/trivet-addons has one key per enabled add-on,
 * so the set is replicated, watched and backed up like any other object.
 */
import { isBuiltInAddon } from "#kube/contracts/addons.ts";
import { textType, errorsFor } from "#kube/contracts/config-key.ts";
import type { ConfigMapRules } from "#kube/contracts/config-key.ts";
import type { AddonName } from "#kube/contracts/addons.ts";
import { hasReason } from "#lib/base/errors.ts";
import type { Client } from "#kube/client/types.ts";
import { addonsName, enabledValue, settingsNamespace } from "#kube/contracts/settings.ts";
import { configMaps } from "#kube/kinds/resources.ts";
import type { ConfigMap } from "#kube/kinds/resources.ts";
import type { Unsaved } from "#kube/kinds/object.ts";
import { unlessMissing } from "./custom/dynamic-client.ts";

const maxAttempts = 10;

const addonState = textType('"enabled" or "disabled"', (text) => [enabledValue, "disabled"].includes(text));

export const addonsRules: ConfigMapRules = {
  errorsOf: (key, text) => (isBuiltInAddon(key) ? errorsFor(addonState, text) : undefined),
  effectOfDeletion(data) {
    const enabled = enabledAddonsIn({ metadata: {}, data });
    return enabled.size === 0 ? undefined : `turn off ${[...enabled].join(", ")}`;
  },
};

export function enabledAddonsIn(state: Unsaved<ConfigMap> | undefined): Set<string> {
  const entries = Object.entries(state?.data ?? {});
  return new Set(entries.filter(([, value]) => value === enabledValue).map(([name]) => name));
}

export async function isAddonEnabled(client: Client, name: AddonName): Promise<boolean> {
  return enabledAddonsIn(await unlessMissing(client.get(configMaps, settingsNamespace, addonsName))).has(
    name,
  );
}

/** Updates the set atomically, and returns the stored ConfigMap. `change` is called again after a conflict. */
export async function updateEnabledAddons(
  client: Client,
  change: (enabled: ReadonlySet<string>) => ReadonlySet<string>,
): Promise<ConfigMap> {
  for (let attempt = 1; ; attempt++) {
    const current = await unlessMissing(client.get(configMaps, settingsNamespace, addonsName));
    const enabled = change(enabledAddonsIn(current));
    const data = Object.fromEntries([...enabled].sort().map((name) => [name, enabledValue]));
    if (current !== undefined && JSON.stringify(data) === JSON.stringify(current.data ?? {})) return current;
    try {
      if (current !== undefined) return await client.update(configMaps, { ...current, data });
      return await client.create<ConfigMap>(configMaps, {
        apiVersion: "v1",
        kind: "ConfigMap",
        metadata: { name: addonsName, namespace: settingsNamespace },
        data,
      });
    } catch (error) {
      if (!hasReason(error, "Conflict", "AlreadyExists", "NotFound") || attempt >= maxAttempts) throw error;
    }
  }
}
