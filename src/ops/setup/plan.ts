/**
 * Plans the changes of `trivet up`. For each group of related settings, it compares the desired state (`facts`) with
 * the last applied one. Changes to immutable settings are rejected before anything is applied.
 */
import { errorMessage } from "#lib/base/errors.ts";
import { equalJson } from "#lib/base/json.ts";
import type { NodeRole } from "#cluster/state/token.ts";
import { nodeSettings } from "#cluster/state/settings/node.ts";
import type { Setting } from "#cluster/state/settings/setting.ts";
import { settingKeys, settings } from "#ops/config/settings.ts";
import { readApplied } from "#ops/config/applied-record.ts";
import type { AppliedGroup, Difference } from "#ops/config/changes.ts";
import { diffItems, nothingApplied, desiredValues } from "#ops/config/changes.ts";
import { MissingFileError } from "#kube/config-file/input-file.ts";
import type { SettingsInput } from "#ops/config/sources.ts";
import { isCreationOnlyFlag } from "./ignored-flags.ts";
import { addressGroups } from "./groups/address.ts";
import { apiServerGroups } from "./groups/api-server.ts";
import { backupGroups } from "./groups/backup.ts";
import { clusterGroups } from "./groups/cluster.ts";
import { groupOf, type PreparedGroup, type SettingsGroup, type SetupContext } from "./group.ts";
import { identityGroups } from "./groups/identity.ts";
import { mtuGroup } from "./groups/mtu.ts";
import { nodeGroups } from "./groups/node.ts";
import { releaseSource } from "./release-source.ts";

export interface Plan {
  file: string | undefined;
  changes: Change[];
  /** The groups that need no action and are only recorded. */
  recordOnly: Record<string, AppliedGroup>;
  fileChecks: (() => Promise<void>)[];
}

export interface Change extends PreparedGroup {
  name: string;
  /** The node reads the setting only at startup, so it is stopped before `write`. */
  needsRestart: boolean;
  difference: Difference;
  before: AppliedGroup;
  /** The record to store once the change is complete. */
  applied: AppliedGroup;
}

const localGroups = [...identityGroups, ...nodeGroups, mtuGroup, ...apiServerGroups, releaseSource];
/** Groups are applied in this order: joining hosts may be waiting for the tokens, and add-ons for those hosts. */
const remoteGroups = [...addressGroups, ...clusterGroups, ...backupGroups];
/** A setting that only has to be stored needs no code besides its declaration. */
const plainGroups = settingKeys
  .filter((key) => key in nodeSettings || settings[key].configKey !== undefined)
  .filter((key) => ![...localGroups, ...remoteGroups].some(({ keys }) => keys.includes(key)))
  .map((key) => groupOf(key));

export const groups: readonly SettingsGroup[] = [...localGroups, ...plainGroups, ...remoteGroups];

export function planSetup(
  input: SettingsInput,
  setup: SetupContext,
  node: { role: NodeRole; isJoining: boolean },
): Plan {
  checkSyntax(input);
  const { identity, warn } = setup;
  const record = identity && readApplied(setup.dataDir);
  if (input.file === undefined && record?.file !== undefined)
    warn(`the settings from ${record.file} remain in effect; use --config to read the file again`);
  const plan: Plan = { file: input.file?.path, changes: [], recordOnly: {}, fileChecks: [] };
  for (const group of [...groups, ...setup.addonGroups]) {
    const { name, keys } = group;
    const setting: Setting = settings[keys[0]!];
    const needsRestart = setting.takesEffect === "at restart";
    // `ignoredFlagWarnings` reports these flags. They still override the file's values.
    if (identity && keys.some((key) => isCreationOnlyFlag(key, input.flags))) continue;
    const before = record?.groups[name] ?? nothingApplied;
    const desired = desiredValues(keys, input, before);
    const changedKeys = keys.filter((key) => !equalJson(desired.values[key], before.values[key]));
    const warnSkipped = (reason: string): void => {
      // A joining node uses token-file regardless of its role.
      for (const key of changedKeys)
        if (key in desired.values && key !== "token-file")
          warn(`${input.originOf(key)} is not applied: ${reason}`);
    };
    const isKept = setting.isKept || setting.takesEffect === "at creation";
    if (!appliesTo(node.role, setting) || (isKept && Object.keys(desired.values).length === 0)) {
      warnSkipped(`this node is a ${node.role}`);
      plan.recordOnly[name] = { ...desired, facts: [] };
      continue;
    }
    const origin = input.originOf(changedKeys[0] ?? keys.find((key) => key in desired.values) ?? keys[0]!);
    let prepared: PreparedGroup;
    try {
      prepared = group.prepare(desired.values, setup);
    } catch (cause) {
      const problem = `${origin}: ${errorMessage(cause)}`;
      // Provisioning tools often delete secret files after use, so a missing file is an error only if the setting
      // changed.
      if (!(cause instanceof MissingFileError) || changedKeys.length > 0) throw new Error(problem, { cause });
      warn(`${problem}; keeping the previously applied value`);
      continue;
    }
    if (prepared.checkFiles) plan.fileChecks.push(prepared.checkFiles);
    const applied = { ...desired, facts: prepared.facts };
    const difference = diffItems(name, prepared.actual ?? before.facts, prepared.facts);
    // An unchanged entry does not undo another command, but a repeated flag does if the actual state is known.
    const isRequested = name in input.flags && prepared.rejection === undefined;
    if (node.isJoining && setting.scope === "cluster") {
      warnSkipped("a joining node does not change cluster settings");
      plan.recordOnly[name] = applied;
    } else if (difference.lines.length === 0 || (!isRequested && equalJson(before.facts, prepared.facts)))
      plan.recordOnly[name] = applied;
    else if (prepared.rejection === undefined)
      plan.changes.push({ ...prepared, name, needsRestart, difference, before, applied });
    else
      throw new Error(
        `${origin} ${identity ? "cannot be changed" : "is invalid"}: ${prepared.rejection}; nothing was changed`,
      );
  }
  return plan;
}

/** Validates the values. Needs neither a node nor the files that the settings refer to. */
export function checkSyntax({ all, originOf }: SettingsInput): void {
  for (const group of groups) {
    try {
      group.check?.(all);
    } catch (cause) {
      throw new Error(`${originOf(group.keys[0]!)}: ${errorMessage(cause)}`, { cause });
    }
  }
}

/** Other roles skip the setting, so that one file works for all nodes. Every node knows the immutable settings. */
function appliesTo(role: NodeRole, { scope, takesEffect }: Setting): boolean {
  if (scope === "node" || takesEffect === "at creation") return true;
  return role === "control-plane" || (role === "worker" && scope === "kubelet");
}
