/**
 * Defines a group of config.yaml settings that `trivet up` applies together. `prepare` computes the desired state. If
 * that differs from the last applied state, `up` calls `write` and then `send`. Every step must be idempotent.
 */
import type { OperationContext } from "#lib/async/progress.ts";
import type { NodeIdentity } from "#cluster/state/identity.ts";
import type { NodeRole } from "#cluster/state/token.ts";
import type { Difference, SettingItem } from "#ops/config/changes.ts";
import type { SettingKey, Settings } from "#ops/config/settings.ts";

export interface SettingsGroup {
  /** Appears in output, and is the group's key in applied-config.json. */
  name: string;
  keys: readonly SettingKey[];
  /** Nodes with other roles skip the group, so that one file works for all nodes. Defaults to all roles. */
  roles?: readonly NodeRole[];
  /** A joining node does not apply the group, and keeps the cluster's values. */
  isClusterWide?: true;
  /** Throws if a value is invalid. Used for syntax whose parser is too large to load with every command. */
  check?(values: Settings): unknown;
  /** Reads the files that the values refer to. Changes nothing, and throws if a value is unusable. */
  prepare(values: Settings, setup: SetupContext): PreparedGroup;
}

export interface SetupContext {
  context: OperationContext;
  dataDir: string;
  /** Undefined if the node has not been created yet. */
  identity: NodeIdentity | undefined;
  timeoutMs: number;
  /** Groups that the add-ons package implements. They are applied last. */
  addonGroups: readonly SettingsGroup[];
  warn: (text: string) => void;
}

/** The result for a setting that remains in effect after it is removed from the file. */
export const unchanged: PreparedGroup = { facts: [], actual: [] };

export interface PreparedGroup {
  /** The desired state, as items that are compared with those in applied-config.json. */
  facts: SettingItem[];
  /** The node's actual state, if known. It is used for the diff instead of the last applied record. */
  actual?: SettingItem[] | undefined;
  /** The reason why the setting cannot be changed. Ignored if there is no change. */
  rejection?: string | undefined;
  /** The node reads the setting only at startup, so it is stopped before `write`. */
  needsRestart?: true;
  /** Rejects if the node would fail to start with the new value. */
  verify?(): Promise<void>;
  /** Rejects if a file that the node reads directly is invalid. Runs even if the setting is unchanged. */
  checkFiles?: () => Promise<void>;
  /** Set if a failed `send` changes nothing, unless it has called `markStarted`. */
  isAtomic?: true;
  /** Writes the setting to the data directory, after the node has been created. */
  write?(): void;
  /** Sends the change to the cluster once the node is Ready. Undefined if creating the node already applies it. */
  send?: ((difference: Difference, markStarted: () => void) => Promise<unknown>) | undefined;
}
