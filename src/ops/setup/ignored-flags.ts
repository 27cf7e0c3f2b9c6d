/**
 * Handles the flags of `trivet up` that apply only to a new node or cluster. An existing node ignores them without an
 * error, because scripts pass them at every boot. Flags that differ from the node's values produce a warning. Pure.
 */
import { equalJson } from "#lib/base/json.ts";
import type { DatastoreSettings, NodeIdentity } from "#cluster/state/identity.ts";
import type { SettingKey, Settings } from "#ops/config/settings.ts";
import { datastoreKeys, identityKeys, settings } from "#ops/config/settings.ts";
import { immutableValues } from "./groups/identity.ts";
import { canCorrectDatastore } from "./datastore.ts";

const creationOnlyKeys: SettingKey[] = [
  ...identityKeys,
  ...datastoreKeys,
  "ip-families",
  "cluster-cidr",
  "service-cidr",
  "voters",
  "pod-failover",
];

/**
 * Returns whether `key` was passed as such a flag. `--etcd-api PORT` is saved for the next start, but causes no
 * restart.
 */
export function isCreationOnlyFlag(key: SettingKey, flags: Settings): boolean {
  return key === "etcd-api" ? typeof flags[key] === "number" : key in flags && creationOnlyKeys.includes(key);
}

/**
 * Returns a warning for each ignored flag, with what to do instead. `datastore` is the parsed value of the datastore
 * flags.
 */
export function ignoredFlagWarnings(
  identity: NodeIdentity,
  flags: Settings,
  datastore?: DatastoreSettings,
): string[] {
  const currentValues = { ...immutableValues(identity), address: identity.address };
  const lines = creationOnlyKeys.flatMap((key) => {
    const [flag, current] = [flags[key], currentValues[key]];
    if (flag === undefined || current === undefined || [flag].flat().map(String).join() === current)
      return [];
    const hint = key === "address" ? 'use "trivet restart --address"' : "the flag applies only to a new node";
    return `--${key} is ignored: the current value is ${current || "empty"}; ${hint}`;
  });
  const { voters, "pod-failover": time } = flags;
  if (voters !== undefined && voters !== (identity.settings.voters ?? settings.voters.default))
    lines.push(`--voters is ignored: the cluster already exists; use "trivet settings set voters=${voters}"`);
  if (time !== undefined)
    lines.push(
      `--pod-failover is ignored: the cluster already exists; use "trivet settings set pod-failover=${time === "off" ? time : `${time}s`}"`,
    );
  if (datastore && !canCorrectDatastore(identity) && !equalJson(datastore, identity.settings.datastore))
    lines.push("--datastore is ignored: an existing cluster cannot change its datastore");
  for (const key of datastoreKeys)
    if (key in flags && !("datastore" in flags))
      lines.push(`--${key} is ignored: the cluster already exists; declare the datastore in config.yaml`);
  return lines;
}
