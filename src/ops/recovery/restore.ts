/** Restores a backup as a single-node cluster on this host, replacing any existing node. */
import { mkdtempDisposable } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import * as v from "valibot";
import type { OperationContext } from "#lib/async/progress.ts";
import type { StateQuery } from "#lib/base/state-query.ts";
import type { BackupSecrets, BackupSummary } from "#cluster/recovery/backup.ts";
import type { NodeIdentity } from "#cluster/state/identity.ts";
import { clusterSettingsSchema, readIdentity } from "#cluster/state/identity.ts";
import type { NewNode } from "#cluster/membership/join.ts";
import type { NodeSettings } from "#cluster/state/node-settings.ts";
import { updateNodeSettings, readNodeSettings } from "#cluster/state/node-settings.ts";
import { abortRestore, prepareRestore, commitRestore, restoreKeys } from "#cluster/recovery/restore.ts";
import { writeRestoreMark } from "#cluster/recovery/restore-mark.ts";
import type { MachineRecords } from "#cluster/recovery/restored-machines.ts";
import { keysOnDisk, restoreDataKeys } from "#apiserver/encryption/offline.ts";
import { requireControlPlane } from "#ops/admin-client/node-access.ts";
import { namedError } from "#ops/backup/backup-file.ts";
import type { BackupInput } from "#ops/backup/backup-file.ts";
import { followRotation } from "#ops/keys/follow.ts";
import { keysClient } from "#ops/keys/keys-client.ts";
import { withDataDirectory } from "#ops/reset/data-directory.ts";
import { parseNewAddress } from "#ops/setup/address-change.ts";
import { requireFreeHost } from "#ops/service/host-owner.ts";
import { isPaused } from "#ops/service/pause-mark.ts";
import { endPause } from "#ops/service/paused-node.ts";
import { isStarted, stopNode, stopTimeoutMs } from "#ops/service/process-control.ts";
import { checkApiServerFiles } from "#ops/setup/groups/api-server.ts";
import { requireUsableRanges } from "#ops/setup/host-ranges.ts";
import { checkHost, installHostPackages, requireFreePorts, startAndWait } from "#ops/setup/start.ts";
import { kubectlUsers } from "#ops/admin-client/user-kubeconfig.ts";
import type { StartOptions } from "#ops/setup/start.ts";
import { readCurrentPolicies } from "./current-policies.ts";

export interface RestoreOptions extends StartOptions {
  address?: string;
  encryptionKeyFile?: string;
  encryptionProviderConfig?: string;
  takeOver?: boolean;
  newKeys?: boolean;
}

interface RestorePlan {
  input: BackupInput;
  summary: BackupSummary;
  node: NewNode;
  at: StateQuery["at"];
  /** The nodes that were removed after the backup. */
  removedNodes: readonly string[];
  machines: MachineRecords;
}

/** Makes the checks of `restoreCluster`. The backup is unpacked into a temporary directory. */
export async function previewRestore(
  context: OperationContext,
  plan: RestorePlan,
  options: RestoreOptions,
): Promise<void> {
  await checkRestore(context, plan, options);
  await using scratch = await scratchDirectory();
  await unpack(context, { ...plan, node: { ...plan.node, dataDir: scratch.path } }, options);
}

export async function restoreCluster(
  context: OperationContext,
  plan: RestorePlan,
  options: RestoreOptions,
): Promise<void> {
  const { node } = plan;
  await installHostPackages(context, options.dataDir, await checkRestore(context, plan, options));
  // Unpack first, so that an invalid backup fails before the existing node is touched.
  await unpack(context, plan, options);
  const currentPolicies = await readCurrentPolicies(context, options.dataDir);
  try {
    if (isStarted(options.dataDir))
      await context.progress.step("stopping the node (containers keep running)", () =>
        stopNode(options.dataDir, stopTimeoutMs),
      );
    await endPause(options.dataDir);
    await requireFreePorts(node.ports);
  } catch (error) {
    abortRestore(options.dataDir);
    throw error;
  }
  writeRestoreMark(options.dataDir, currentPolicies);
  const oldDataDir = commitRestore(options.dataDir, Date.now());
  saveFlags(options);
  if (oldDataDir !== undefined) context.progress.line(`  the previous data was moved to ${oldDataDir}`);
  await startAndWait(context, options, kubectlUsers());
  if (options.newKeys && options.start) {
    const timeoutMs = options.timeout * 1000;
    await followRotation({
      client: keysClient(options.dataDir, timeoutMs),
      progress: context.progress,
      timeoutMs,
    });
  }
}

/** Changes nothing. Returns the packages to install. */
async function checkRestore(
  context: OperationContext,
  { node, summary }: RestorePlan,
  options: RestoreOptions,
): Promise<string[]> {
  if (options.start) requireFreeHost(options.dataDir);
  await checkEncryptionFiles(options);
  const { settings } = summary.header;
  const current = tryReadIdentity(options.dataDir)?.settings;
  // The restore itself rejects invalid settings. A host that already has these ranges loses nothing.
  if (
    v.is(clusterSettingsSchema, settings) &&
    (settings.clusterCidr !== current?.clusterCidr || settings.serviceCidr !== current.serviceCidr)
  )
    requireUsableRanges(settings);
  // A running or paused node frees its ports when it is stopped.
  if (!isStarted(options.dataDir) && !isPaused(options.dataDir)) await requireFreePorts(node.ports);
  return checkHost(context, options.dataDir);
}

/** Stages the restored node in `node.dataDir`. */
async function unpack(
  context: OperationContext,
  { input, summary, node, at, removedNodes, machines }: RestorePlan,
  options: RestoreOptions,
): Promise<void> {
  await context.progress.step(
    node.dataDir === options.dataDir ? "restoring" : "restoring into a temporary directory",
    async (report) => {
      try {
        const restored = await withDataDirectory(node.dataDir, () =>
          prepareRestore({
            node,
            source: input.read(),
            takeOver: options.takeOver === true,
            ...(options.newKeys && { newKeys: { removedNodes } }),
            machines,
            nowMs: Date.now(),
            keepSecrets: dataKeyRestorer(options),
            onChunk: (chunks) => {
              if (chunks % 400 === 0) report(`${chunks} of ${summary.chunks} chunks`);
            },
            ...(at === undefined ? {} : { at }),
          }),
        );
        return `restored revision ${restored.content}; the cluster starts at revision ${restored.revision}`;
      } catch (error) {
        throw namedError(input, error);
      }
    },
  );
}

/** Repairs a stopped node whose keys are corrupt but whose datastore is intact. */
export async function restoreKeysOnly(
  context: OperationContext,
  input: BackupInput,
  options: RestoreOptions,
): Promise<void> {
  await checkEncryptionFiles(options);
  await context.progress.step("restoring keys", async () => {
    const oldDataDir = await restoreKeys(options.dataDir, input.read(), Date.now(), dataKeyRestorer(options));
    saveFlags(options);
    return oldDataDir === undefined ? "restored" : `restored; the old keys were moved to ${oldDataDir}`;
  });
  await startAndWait(context, options);
}

/** Makes the checks of `restoreKeysOnly`. */
export async function previewKeysOnly(input: BackupInput, options: RestoreOptions): Promise<void> {
  await checkEncryptionFiles(options);
  await using scratch = await scratchDirectory();
  await restoreKeys(scratch.path, input.read(), Date.now(), dataKeyRestorer(options));
}

function checkEncryptionFiles(options: RestoreOptions): Promise<void> {
  return checkApiServerFiles({ ...readNodeSettings(options.dataDir), ...encryptionSettings(options) });
}

/** Only its owner can read the directory, which receives the cluster's keys. */
function scratchDirectory(): ReturnType<typeof mkdtempDisposable> {
  return mkdtempDisposable(join(tmpdir(), "trivet-restore-"));
}

function encryptionSettings({
  encryptionKeyFile,
  encryptionProviderConfig,
}: RestoreOptions): Partial<NodeSettings> {
  return {
    ...(encryptionKeyFile && { "encryption-key-file": resolve(encryptionKeyFile) }),
    ...(encryptionProviderConfig && { "encryption-provider-config": resolve(encryptionProviderConfig) }),
  };
}

function saveFlags(options: RestoreOptions): void {
  if (options.encryptionKeyFile ?? options.encryptionProviderConfig)
    updateNodeSettings(options.dataDir, encryptionSettings(options));
}

function dataKeyRestorer(
  options: RestoreOptions,
): (directory: string, secrets: Partial<BackupSecrets>) => void {
  const keyFile = { ...readNodeSettings(options.dataDir), ...encryptionSettings(options) }[
    "encryption-key-file"
  ];
  return (directory, { encryptionKeys = {}, needsNodeKey }) =>
    restoreDataKeys(
      options.dataDir,
      directory,
      needsNodeKey ? keysOnDisk(options.dataDir) : encryptionKeys,
      keyFile,
    );
}

/** Treats an unreadable identity as missing. The restore moves the file aside with the other data. */
export function tryReadIdentity(dataDir: string): NodeIdentity | undefined {
  try {
    return readIdentity(dataDir);
  } catch {
    return undefined;
  }
}

/** An existing node keeps its name, ports and network device. */
export function restoredNode(existing: NodeIdentity, options: RestoreOptions): NewNode {
  requireControlPlane(options.dataDir);
  const node = { ...existing, dataDir: options.dataDir };
  if (options.address === undefined) return node;
  return { ...node, address: parseNewAddress(options.address, existing), addressGiven: true };
}
