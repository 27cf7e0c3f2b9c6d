/** Carries the records of machines across a restore, which would otherwise forget what happened after the backup. */
import * as v from "valibot";
import { recordOwnMachine } from "#cluster/pki/machine-records.ts";
import { completeRecord, machinePrefix, machineRecordSchema, withEntry } from "#cluster/pki/machines.ts";
import type { MachineEntry } from "#cluster/pki/machines.ts";
import { credentialPrefix, reclaimNodeName } from "#cluster/pki/node-credentials.ts";
import type { NodeIdentity } from "#cluster/state/identity.ts";
import { writeStored } from "#cluster/state/stored-json.ts";
import type { Backend } from "#lib/backend/backend.ts";
import { parseJson, tryParseJson } from "#lib/base/validate.ts";
import { readIfExists, removeDurably, writeFileAtomicSync } from "#lib/host/files.ts";
import { restoredMachinesPath } from "./restore-mark.ts";
import type { Records } from "./revival.ts";

const recordsSchema = v.array(v.tuple([v.string(), machineRecordSchema]));
/** By node name. */
export type MachineRecords = Map<string, MachineEntry[]>;

/** Returns the complete records in a datastore's `records`. `members` are in its Raft configuration. */
export function machineRecordsIn(
  records: Records,
  members: readonly { name: string; witness?: boolean }[] = [],
): MachineRecords {
  const names = [machinePrefix, credentialPrefix].flatMap((prefix) =>
    [...records.keys()].flatMap((key) => (key.startsWith(prefix) ? key.slice(prefix.length) : [])),
  );
  return new Map(
    [...names, ...members.map(({ name }) => name)].map((name) => {
      const member = members.find((each) => each.name === name);
      const entries = completeRecord(
        tryParseJson(machineRecordSchema, records.get(machinePrefix + name) ?? "") ?? [],
        tryParseJson(v.unknown(), records.get(credentialPrefix + name) ?? ""),
        member && { memberRole: member.witness === true ? "witness" : "control-plane" },
      );
      return [name, entries];
    }),
  );
}

/** What a machine knows of the cluster whose backup it restores. */
export interface LaterMachines {
  records: MachineRecords;
  /** The node that this machine was until now. Its entry gives way to that of the restored node. */
  self: Pick<NodeIdentity, "name" | "epoch"> | undefined;
}

/** Without `later`, any machine may have joined again in another role since the backup. */
export function mergeMachineRecords(
  backup: MachineRecords,
  later: LaterMachines | undefined,
): MachineRecords {
  const merged: MachineRecords = new Map();
  for (const name of new Set([...backup.keys(), ...(later?.records.keys() ?? [])])) {
    const entries = (backup.get(name) ?? []).map((each) => (later ? each : { ...each, hasGap: true }));
    // A lock-out after the backup does not hold for the backup's keys.
    const revived = later?.records
      .get(name)
      ?.map((each): MachineEntry => ({ ...each, isLockedOut: undefined }));
    const isOther = ({ epoch }: MachineEntry): boolean =>
      name !== later?.self?.name || epoch !== (later.self.epoch ?? 0);
    merged.set(name, (revived ?? []).reduce(withEntry, entries).filter(isOther));
  }
  return merged;
}

export function stageMachineRecords(directory: string, records: MachineRecords): void {
  writeFileAtomicSync(restoredMachinesPath(directory), JSON.stringify([...records]));
}

/** Returns undefined unless the node has yet to start after a restore. */
export function readStagedMachineRecords(dataDir: string): MachineRecords | undefined {
  const path = restoredMachinesPath(dataDir);
  const text = readIfExists(path);
  return text === undefined ? undefined : new Map(parseJson(recordsSchema, text, path));
}

/** Runs at the restored node's first start, before the API port opens. Can be repeated after a crash. */
export async function storeStagedMachineRecords(
  dataDir: string,
  backend: Backend,
  self: Pick<NodeIdentity, "name" | "epoch" | "address"> & { certificate: string },
  nowMs: number,
): Promise<void> {
  for (const [name, entries] of readStagedMachineRecords(dataDir) ?? [])
    await writeStored(backend, machinePrefix + name, entries);
  await recordOwnMachine(backend, self, nowMs);
  await reclaimNodeName(backend, self, self.certificate, nowMs);
  removeDurably(restoredMachinesPath(dataDir));
}
