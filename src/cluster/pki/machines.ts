/**
 * Decides which machines have had a node name, and what each of them has ever held. A role stands for what its machine
 * gets: the CA keys, a copy of the datastore, or only its pods' Secrets. A machine is identified by the name and by
 * the name's epoch, which rises whenever a machine loses the name. Pure.
 */
import * as v from "valibot";
import { nodeRoleSchema } from "#cluster/state/token.ts";
import type { NodeRole } from "#cluster/state/token.ts";
import { epochOf, isRemoval } from "#datastore/replica/peers/revocations.ts";

/**
 * One record for each node name, which is never deleted. It is separate from the name's credential, because the
 * mere existence of a credential revokes certificates.
 */
export const machinePrefix = "/trivet/machines/";

const entrySchema = v.object({
  epoch: v.number(),
  /** Absent if no trace tells. */
  role: v.optional(nodeRoleSchema),
  /** The machine may have had another role in a time for which there is no record. */
  hasGap: v.optional(v.boolean()),
  address: v.optional(v.string()),
  joinedMs: v.optional(v.number()),
  /** When the machine lost the name, which is also the name's next epoch. */
  removedMs: v.optional(v.number()),
  /** A rotation that is strict enough for the machine has started since it lost the name. */
  isLockedOut: v.optional(v.boolean()),
});
export type MachineEntry = v.InferOutput<typeof entrySchema>;
/** Oldest first. */
export const machineRecordSchema = v.array(entrySchema);

export const machineSchema = v.object({
  ...entrySchema.entries,
  name: v.string(),
  /** The machine still has the name. */
  isCurrent: v.boolean(),
  /** The role that says what the machine has ever held. If it is absent, assume the CA keys. */
  held: v.optional(nodeRoleSchema),
});
export type Machine = v.InferOutput<typeof machineSchema>;

/** What the rest of the cluster's state shows of the machine that has a name now. */
export interface Traces {
  /** The role in the Raft configuration. */
  memberRole?: NodeRole | undefined;
  /** Counts only if nothing else tells the role. */
  likelyRole?: NodeRole | undefined;
  address?: string | undefined;
  hasNode?: boolean;
}

/** Adds the machines that the record lacks: upstream kubelets, and those of a backup that has not been migrated. */
export function completeRecord(
  stored: readonly MachineEntry[],
  credential: unknown,
  traces?: Traces,
): MachineEntry[] {
  const current = currentEntry(stored, credential);
  const epoch = current?.epoch ?? epochOf(credential);
  const isExplained =
    epoch === 0 || current !== undefined || stored.some(({ removedMs = 0 }) => removedMs >= epoch);
  const entries = isExplained ? [...stored] : withEntry(stored, { epoch: epoch - 1, removedMs: epoch });
  if (isRemoval(credential) || (credential ?? traces ?? current) === undefined) return entries;
  const role = traces?.memberRole ?? roleIn(credential) ?? current?.role ?? traces?.likelyRole;
  return withEntry(entries, { epoch, role, address: traces?.address });
}

/** Merges `entry` with the entry of its epoch, if there is one. */
export function withEntry(entries: readonly MachineEntry[], entry: MachineEntry): MachineEntry[] {
  const earlier = entries.find(({ epoch }) => epoch === entry.epoch);
  const known = Object.fromEntries(Object.entries(entry).filter(([, value]) => value !== undefined));
  const merged = { epoch: entry.epoch, ...earlier, ...known };
  if (earlier?.role !== undefined && earlier.role !== merged.role) merged.hasGap = true;
  return [...entries.filter((each) => each !== earlier), merged].sort((a, b) => a.epoch - b.epoch);
}

/** A name without a credential accepts every machine, so it counts as that of the last one. */
export function currentEntry(
  entries: readonly MachineEntry[],
  credential: unknown,
): MachineEntry | undefined {
  if (credential === undefined) return entries.at(-1);
  return isRemoval(credential) ? undefined : entries.find(({ epoch }) => epoch === epochOf(credential));
}

/** Rises even if the clock has been set back, or a restore has reverted the credential. */
export function nextEpoch(entries: readonly MachineEntry[], credential: unknown, nowMs: number): number {
  return Math.max(Math.ceil(nowMs), epochOf(credential) + 1, (entries.at(-1)?.epoch ?? 0) + 1);
}

/** The records must be complete. A revoked machine has its name until its Node is deleted. */
export function describeMachines(
  records: ReadonlyMap<string, readonly MachineEntry[]>,
  credentials: ReadonlyMap<string, unknown>,
  traces?: ReadonlyMap<string, Traces>,
): Machine[] {
  const machines = [...records].flatMap(([name, entries]) => {
    const current =
      currentEntry(entries, credentials.get(name)) ??
      (traces?.get(name)?.hasNode ? entries.at(-1) : undefined);
    return entries.map((entry): Machine => ({ ...entry, name, isCurrent: entry === current }));
  });
  const byName = Map.groupBy(machines, ({ name }) => name);
  const byAddress = Map.groupBy(machines, ({ address }) => address);
  return machines.map((machine) => {
    const { name, address, role } = machine;
    // A machine that is reset and joins again still has the deleted files of its earlier role on its disk.
    const maybeSame = [
      ...byName.get(name)!,
      ...(address === undefined ? [] : byAddress.get(address)!),
    ].filter((other) => other === machine || other.name !== name || !other.isCurrent);
    const hasOneRole = maybeSame.every((each) => each.role === role && each.hasGap !== true);
    return { ...machine, held: role === "control-plane" || hasOneRole ? role : undefined };
  });
}

export function mayHoldAuthorities(held: NodeRole | undefined): boolean {
  return (held ?? "control-plane") === "control-plane";
}

/** A join stores the role. Only a control-plane node has a member group. */
function roleIn(credential: unknown): NodeRole | undefined {
  if (v.is(v.object({ role: nodeRoleSchema }), credential)) return credential.role;
  return v.is(v.object({ memberGroup: v.string() }), credential) ? "control-plane" : undefined;
}
