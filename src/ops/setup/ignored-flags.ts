/**
 * Handles the flags of `trivet up` that apply only to a new node or cluster. An existing node ignores them without an
 * error, because scripts pass them at every boot. Flags that differ from the node's values produce a warning. Pure.
 */
import { equalJson } from "#lib/base/json.ts";
import type { DatastoreSettings, NodeIdentity } from "#cluster/state/identity.ts";
import type { SettingKey, Settings } from "#ops/config/settings.ts";
import { datastoreKeys, defaultVoters, identityKeys } from "#ops/config/settings.ts";
import { familiesIn } from "#kube/kinds/ip-families.ts";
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
  const { ports, settings } = identity;
  const currentValues: [key: SettingKey, current: string | number, hint?: string][] = [
    ["name", identity.name],
    ["address", identity.address, 'use "trivet restart --address"'],
    ["failure-domain", identity.failureDomain],
    ["api-port", ports.api],
    ["peer-port", ports.peer],
    ["agent-port", ports.agent],
    ["ip-families", familiesIn(settings.serviceCidr).join()],
    ["cluster-cidr", settings.clusterCidr],
    ["service-cidr", settings.serviceCidr],
  ];
  const lines = currentValues
    .filter(
      ([key, current]) =>
        key in flags && String(flags[key] as string | number | string[]) !== String(current),
    )
    .map(
      ([key, current, hint = "the flag applies only to a new node"]) =>
        `--${key} is ignored: the current value is ${current === "" ? "empty" : current}; ${hint}`,
    );
  const { voters, "pod-failover": time } = flags;
  if (voters !== undefined && voters !== (settings.voters ?? defaultVoters))
    lines.push(`--voters is ignored: the cluster already exists; use "trivet voters ${voters}"`);
  if (time !== undefined)
    lines.push(
      `--pod-failover is ignored: the cluster already exists; use "trivet pod-failover ${time === "off" ? time : `${time}s`}"`,
    );
  if (datastore !== undefined && !canCorrectDatastore(identity) && !equalJson(datastore, settings.datastore))
    lines.push("--datastore is ignored: an existing cluster cannot change its datastore");
  for (const key of datastoreKeys)
    if (key in flags && !("datastore" in flags))
      lines.push(`--${key} is ignored: the cluster already exists; declare the datastore in config.yaml`);
  return lines;
}
