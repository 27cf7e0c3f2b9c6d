/** Brings the ConfigMap trivet-settings into today's form. No setting changes its value. */
import type { Client } from "#kube/client/types.ts";
import { writeSetting } from "#kube/client/cluster-settings.ts";
import { clusterSettings } from "#kube/contracts/cluster-settings.ts";
import type { ConfigData, ConfigKey } from "#kube/contracts/config-key.ts";
import { formerKeys, removedKeys, storedText } from "#kube/contracts/former-settings.ts";
import { settingsName, settingsNamespace } from "#kube/contracts/settings.ts";
import { configMaps, cronJobs } from "#kube/kinds/resources.ts";
import { ignoreReasons } from "#lib/base/errors.ts";
import { equalJson } from "#lib/base/json.ts";

export async function migrateSettings(client: Client): Promise<void> {
  const map = await client.get(configMaps, settingsNamespace, settingsName).catch(ignoreReasons("NotFound"));
  // Nobody can update an immutable ConfigMap. It stays readable, and `trivet status` reports it.
  if (map?.immutable) return;
  const stored = map?.data ?? {};
  const data = withCurrentKeys(stored);
  if (map !== undefined && !equalJson(data, stored)) await client.update(configMaps, { ...map, data });
  const { cronJobTimeZone } = clusterSettings;
  if (cronJobTimeZone.key in data) return;
  const { items } = await client.list(cronJobs);
  if (items.some(({ spec }) => spec?.timeZone === undefined))
    await writeSetting(client, cronJobTimeZone, "UTC");
}

/** An invalid value stays under its former key, because admission would reject it under a new one. */
function withCurrentKeys(stored: ConfigData): Record<string, string> {
  const data = { ...stored };
  for (const key of removedKeys) delete data[key];
  for (const { key, type } of Object.values<ConfigKey>(clusterSettings)) {
    const [formerKey, text] = [formerKeys.get(key), storedText(stored, key)];
    const value = text === undefined ? undefined : type.parse(text);
    if (formerKey === undefined || value === undefined) continue;
    data[key] = type.format(value);
    delete data[formerKey];
  }
  return data;
}
