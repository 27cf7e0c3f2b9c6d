/** Reads and writes the records of the machines that have had each node name (`machines.ts`). */
import * as v from "valibot";
import type { NodeIdentity } from "#cluster/state/identity.ts";
import { listStored, readStored, updateStored } from "#cluster/state/stored-json.ts";
import { credentialPrefix } from "#datastore/replica/peers/revocations.ts";
import type { Backend } from "#lib/backend/backend.ts";
import { equalJson } from "#lib/base/json.ts";
import {
  completeRecord,
  describeMachines,
  machinePrefix,
  machineRecordSchema,
  mayHoldAuthorities,
  withEntry,
} from "./machines.ts";
import type { Machine, MachineEntry, Traces } from "./machines.ts";

/** Changes nothing. `readTraces` runs after the credentials are read, so no machine gets the traces of its predecessor. */
export async function listMachines(
  backend: Backend,
  readTraces?: (credentials: ReadonlyMap<string, unknown>) => Promise<ReadonlyMap<string, Traces>>,
): Promise<Machine[]> {
  const credentials = await listStored(backend, credentialPrefix, v.unknown());
  const records = await listStored(backend, machinePrefix, machineRecordSchema);
  const traces = await readTraces?.(credentials);
  for (const name of new Set([...records.keys(), ...credentials.keys(), ...(traces?.keys() ?? [])]))
    records.set(name, completeRecord(records.get(name) ?? [], credentials.get(name), traces?.get(name)));
  return describeMachines(records, credentials, traces);
}

/** Adds the entries to the name's record. Writes only a change. */
export async function recordMachines(
  backend: Backend,
  name: string,
  entries: readonly (MachineEntry | Machine)[],
): Promise<void> {
  const merge = (stored: MachineEntry[] = []): MachineEntry[] =>
    entries.map((each) => v.parse(machineRecordSchema.item, each)).reduce(withEntry, stored);
  const stored = (await readStored(backend, machinePrefix + name, machineRecordSchema)) ?? [];
  if (!equalJson(stored, merge(stored)))
    await updateStored(backend, machinePrefix + name, machineRecordSchema, merge);
}

/** Records a control-plane node that has not joined, because it created or restored the cluster. */
export function recordOwnMachine(
  backend: Backend,
  { name, epoch = 0, address }: Pick<NodeIdentity, "name" | "epoch" | "address">,
  joinedMs: number,
): Promise<void> {
  return recordMachines(backend, name, [{ epoch, role: "control-plane", address, joinedMs }]);
}

/** `machines` were listed before the rotation started. Only an immediate rotation locks out a holder of the CA keys. */
export async function recordLockOuts(
  backend: Backend,
  machines: readonly Machine[],
  isImmediate: boolean,
): Promise<void> {
  for (const machine of machines)
    if (!machine.isCurrent && !machine.isLockedOut && (isImmediate || !mayHoldAuthorities(machine.held)))
      await recordMachines(backend, machine.name, [{ ...machine, isLockedOut: true }]);
}
