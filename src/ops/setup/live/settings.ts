/**
 * Reads and changes the cluster-wide settings of a running cluster, for `trivet settings`. Values are
 * text, as a user types them.
 */
import { hostTimeZone } from "#lib/host/time-zone.ts";
import { readSettingsData, writeSetting } from "#kube/client/cluster-settings.ts";
import { didYouMean } from "#kube/config-file/did-you-mean.ts";
import { clusterSettings } from "#kube/contracts/cluster-settings.ts";
import { type ConfigData, type ConfigKey, valueIn } from "#kube/contracts/config-key.ts";
import { describeFormerKey } from "#kube/contracts/former-settings.ts";
import { isBuiltInAddon } from "#kube/contracts/addons.ts";
import { formatRange, parseRanges } from "#kube/kinds/ip-ranges.ts";
import { callManagement } from "#ops/admin-client/management-client.ts";
import { withAdminClient } from "#ops/admin-client/node-access.ts";
import { settings, shapeOf } from "#ops/config/settings.ts";
import { parseFlagValue, parseSetting } from "#ops/config/sources.ts";
import { type NodeStatus, readStatus } from "#ops/status/node-status.ts";
import { checkApiAddress, setApiAddress } from "../addresses/api-address.ts";
import { checkPool } from "../addresses/pool.ts";

export interface LiveSetting {
  name: string;
  description: string;
  /** Where the value is stored, if that is the ConfigMap trivet-settings. */
  configKey?: ConfigKey;
  default: string;
  /** Returns the value in the form that `read` has. Throws if it is invalid. */
  parse(text: string): string;
  read(cluster: ClusterState): string;
  /** Makes every check and changes nothing. Returns the function that writes the value. */
  plan(value: string, cluster: ClusterState, warn: (text: string) => void): Promise<() => Promise<unknown>>;
}

export interface ClusterState {
  dataDir: string;
  status: NodeStatus;
  data: ConfigData;
}

interface SettingChange {
  name: string;
  from: string;
  to: string;
  apply(): Promise<unknown>;
}

const { apiAddress, clusterName, cronJobTimeZone, directRouting, loadBalancerPool, podFailover } =
  clusterSettings;

/** A webhook may take 30 s to fail, and its error is more useful than a timeout. */
const writeOptions = { deadlineMs: 40_000 };

const refinements = new Map<ConfigKey, Partial<LiveSetting>>();
refinements.set(cronJobTimeZone, {
  default: hostTimeZone(),
  read: ({ data }) => valueIn(data, cronJobTimeZone) ?? hostTimeZone(),
});
refinements.set(clusterName, {
  default: "auto",
  parse: (text) => (text === "auto" ? text : parseSetting("cluster-name", text)),
  read: ({ data }) => valueIn(data, clusterName) ?? "auto",
});
refinements.set(directRouting, {
  parse: (text) => (text === "off" ? text : declaredSetting(directRouting).parse(text)),
});
refinements.set(podFailover, {
  parse: (text) => podFailover.type.format(parseSetting("pod-failover", text)),
});
refinements.set(apiAddress, {
  parse: (text) => parseSetting("api-address", text),
  async plan(value, { dataDir }, warn) {
    await checkApiAddress(dataDir, value);
    await planWrite(dataDir, apiAddress, value);
    return () => setApiAddress(dataDir, value, warn);
  },
});
refinements.set(loadBalancerPool, {
  parse: (text) => (text === "off" ? text : parseRanges(text).map(formatRange).join()),
  async plan(value, { dataDir }, warn) {
    await checkPool(dataDir, value === "off" ? undefined : value, warn);
    return planWrite(dataDir, loadBalancerPool, value);
  },
});

const voters: LiveSetting = {
  name: "voters",
  description: "The desired number of datastore voters: 3, 5 or 7",
  default: String(settings.voters.default),
  parse: (text) => String(parseSetting("voters", text)),
  read: ({ status }) => String(status.highAvailability.voterTarget),
  async plan(value, { dataDir, status }) {
    if (status.highAvailability.external !== undefined)
      throw new Error("cannot set the number of voters: the datastore is external, so use etcd's own tools");
    return () => callManagement(dataDir, "POST", "voters", { voters: Number(value) });
  },
};

export const liveSettings: readonly LiveSetting[] = Object.values<ConfigKey>(clusterSettings)
  .map((configKey): LiveSetting => ({ ...declaredSetting(configKey), ...refinements.get(configKey) }))
  .concat(voters)
  .toSorted((a, b) => a.name.localeCompare(b.name));

/** For a setting of another kind, the error names its command. */
export function findSetting(name: string): LiveSetting {
  const found = liveSettings.find((each) => each.name === name);
  if (found !== undefined) return found;
  const former = describeFormerKey(name);
  if (former !== undefined) throw new Error(former);
  if (Object.hasOwn(settings, name))
    throw new Error(`${name} is managed by "trivet up": set it in config.yaml, or with --${name}`);
  if (isBuiltInAddon(name)) throw new Error(`${name} is an add-on: see "trivet addons"`);
  const names = liveSettings.map((each) => each.name);
  throw new Error(`unknown setting "${name}"${didYouMean(name, names) || ': see "trivet settings list"'}`);
}

/** Reads what `needed` depends on. The number of voters is also available without a quorum. */
export async function readClusterState(dataDir: string, needed = liveSettings): Promise<ClusterState> {
  const status = await readStatus(dataDir);
  const needsData = needed.some(({ configKey }) => configKey !== undefined);
  return { dataDir, status, data: needsData ? await withAdminClient(dataDir, readSettingsData) : {} };
}

/** Checks all values before any is written. They must come from `parse`. Undefined unsets a setting. */
export async function planChanges(
  cluster: ClusterState,
  values: ReadonlyMap<LiveSetting, string | undefined>,
  warn: (text: string) => void,
): Promise<SettingChange[]> {
  const keys = new Set(values.keys().map(({ configKey }) => configKey));
  if (keys.has(apiAddress) && keys.has(loadBalancerPool))
    throw new Error(
      "api-address and load-balancer-pool are checked against each other: change one at a time",
    );
  const changes: SettingChange[] = [];
  for (const [setting, value] of values) {
    const { name, configKey } = setting;
    const to = value ?? setting.default;
    const write = await setting.plan(to, cluster, warn);
    const apply = async (): Promise<void> => {
      await write();
      // Admission lets no write remove a retention that is longer than the default, so the default is written first.
      if (value === undefined && configKey?.default !== undefined)
        await withAdminClient(
          cluster.dataDir,
          (client) => writeSetting(client, configKey, undefined),
          writeOptions,
        );
    };
    changes.push({ name, from: setting.read(cluster), to, apply });
  }
  return changes;
}

function declaredSetting(configKey: ConfigKey): LiveSetting {
  const { key, description, type } = configKey;
  const format = (value: unknown): string => (value === undefined ? "off" : type.format(value!));
  return {
    name: key,
    description,
    configKey,
    default: format(configKey.default),
    parse: (text) => format(parseFlagValue(shapeOf(configKey), key, [text])),
    read: ({ data }) => format(valueIn(data, configKey)),
    plan: (value, { dataDir }) => planWrite(dataDir, configKey, value),
  };
}

/** Lets the API server check the write. "off" removes the key if its type has no such value. */
async function planWrite(dataDir: string, key: ConfigKey, text: string): Promise<() => Promise<void>> {
  const write = (dryRun: boolean): Promise<void> =>
    withAdminClient(
      dataDir,
      (client) => writeSetting(client, key, key.type.parse(text), { dryRun }),
      writeOptions,
    );
  await write(true);
  return () => write(false);
}
