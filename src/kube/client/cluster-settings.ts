/** Reads and writes the cluster-wide settings in the ConfigMap kube-system/trivet-settings. */
import { hasReason, ignoreReasons } from "#lib/base/errors.ts";
import { valueIn } from "#kube/contracts/config-key.ts";
import type { ConfigData, ConfigKey } from "#kube/contracts/config-key.ts";
import { formerKeys } from "#kube/contracts/former-settings.ts";
import type { ConfigMap } from "#kube/kinds/types/core-v1.d.ts";
import { settingsName, settingsNamespace } from "#kube/contracts/settings.ts";
import { configMaps, nodes } from "#kube/kinds/resources.ts";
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

/** Passing undefined removes the key, so that the default applies. Other settings are unchanged. */
export async function writeSetting<T>(
  client: Client,
  setting: ConfigKey<T>,
  value: NoInfer<NonNullable<T>> | undefined,
  options?: WriteOptions,
): Promise<void> {
  const { key } = setting;
  const formerKey = formerKeys.get(key);
  const needsFormerForm = (formerKey !== undefined || value === undefined) && (await isUpgrading(client));
  const data = needsFormerForm ? inFormerForm(setting, value) : inCurrentForm(setting, value);
  const metadata = { namespace: settingsNamespace, name: settingsName };
  try {
    await client.create<ConfigMap>(
      configMaps,
      { apiVersion: "v1", kind: "ConfigMap", metadata, data },
      options,
    );
  } catch (error) {
    if (!hasReason(error, "AlreadyExists")) throw error;
    const patch = { data: { [key]: null, [formerKey ?? key]: null, ...data } };
    await client.patch(configMaps, settingsNamespace, settingsName, "merge", patch, options);
  }
}

function inCurrentForm<T>({ key, type }: ConfigKey<T>, value: T | undefined): ConfigData {
  return value === undefined || value === null ? {} : { [key]: type.format(value) };
}

/** The previous release takes a missing key to be off, and has no other way to store a failover time of "off". */
function inFormerForm<T>(setting: ConfigKey<T>, given: T | undefined): ConfigData {
  const [formerKey, value] = [formerKeys.get(setting.key), given ?? setting.default];
  if (formerKey === undefined || value === undefined || value === "off") return inCurrentForm(setting, value);
  return { [formerKey]: String(value) };
}

async function isUpgrading(client: Client): Promise<boolean> {
  const { mayRunPreviousRelease } = await import("#kube/contracts/rollback.ts");
  return (await client.list(nodes)).items.some(mayRunPreviousRelease);
}
