/** Reads and writes the cluster-wide settings in the ConfigMap kube-system/trivet-settings. */
import { hasReason, ignoreReasons } from "#lib/base/errors.ts";
import { valueIn } from "#kube/contracts/config-key.ts";
import type { ConfigData, ConfigKey } from "#kube/contracts/config-key.ts";
import type { ConfigMap } from "#kube/kinds/types/core-v1.d.ts";
import { settingsName, settingsNamespace } from "#kube/contracts/settings.ts";
import { configMaps } from "#kube/kinds/resources.ts";
import type { Client, WriteOptions } from "./types.ts";

export async function readSetting<T>(client: Client, setting: ConfigKey<T>): Promise<T> {
  return valueIn(await readSettingsData(client), setting);
}

export async function readSettingsData(client: Client): Promise<ConfigData> {
  const found = await client
    .get(configMaps, settingsNamespace, settingsName)
    .catch(ignoreReasons("NotFound"));
  return found?.data ?? {};
}

/** Passing undefined removes the setting. Other settings are unchanged. */
export async function writeSetting<T>(
  client: Client,
  { key, type }: ConfigKey<T>,
  value: NoInfer<NonNullable<T>> | undefined,
  options?: WriteOptions,
): Promise<void> {
  const data = value === undefined ? {} : { [key]: type.format(value) };
  const metadata = { namespace: settingsNamespace, name: settingsName };
  try {
    await client.create<ConfigMap>(
      configMaps,
      { apiVersion: "v1", kind: "ConfigMap", metadata, data },
      options,
    );
  } catch (error) {
    if (!hasReason(error, "AlreadyExists")) throw error;
    const patch = { data: { [key]: null, ...data } };
    await client.patch(configMaps, settingsNamespace, settingsName, "merge", patch, options);
  }
}
