/**
 * Keeps a cluster's new keys from a locked-out machine. That machine knows the backup destination, its credentials and
 * the passphrase, and may have chosen them. While a policy is on hold, its backups stay in each node's data directory.
 */
import type { Trust } from "#cluster/pki/trust.ts";
import type { Destination, Policy } from "./policy.ts";
import { destinationLocation, localDestination } from "./policy.ts";
import type { ActivePolicy } from "./state.ts";

/** A routine rotation trusts the key that it replaces until its last step, which seals the policy again. */
export function needsHold({ destination }: Policy, sealingKey: string, { newest, position }: Trust): boolean {
  if (accessTo(destination) === undefined || sealingKey === newest.serviceAccountKey) return false;
  const isRoutine = !position.isImmediate && position.phase !== "done";
  return !(isRoutine && sealingKey === newest.predecessors?.at(-1)?.serviceAccountKey);
}

/** Repeating the old settings does not end a hold, because provisioning tools do that unattended. */
export function keepsHold(before: ActivePolicy, after: Policy): boolean {
  const hasNewPassphrase = after.passphrase !== undefined && after.passphrase !== before.passphrase;
  return (
    before.isHeld === true &&
    !hasNewPassphrase &&
    accessTo(after.destination) === accessTo(before.destination)
  );
}

/** Volume data is left out during a hold or a pause, because it could fill the node's disk. */
export function effectivePolicy(policy: ActivePolicy): ActivePolicy {
  return isDiverted(policy) ? { ...policy, destination: localDestination, volumes: undefined } : policy;
}

export function isDiverted({ isHeld, isPaused }: ActivePolicy): boolean {
  return isHeld === true || isPaused === true;
}

/** Returns the reasons why backups do not reach the policy's destination. */
export function describeDiversion(policy: ActivePolicy, dataDir: string): string[] {
  return [
    ...(policy.isHeld ? [describeHold(policy, dataDir)] : []),
    ...(policy.isPaused ? [describePause(policy, dataDir)] : []),
  ];
}

function describePause({ destination, volumes }: Policy, dataDir: string): string {
  const location = destinationLocation(destination, dataDir);
  return (
    `backups to ${location} are paused${volumes ? ", including all volume data" : ""}, because this cluster was restored and the original may still write there; ` +
    `unless this is a rehearsal, run "trivet backups schedule --to ${location}"`
  );
}

function describeHold({ destination, volumes }: Policy, dataDir: string): string {
  const alternative =
    destination.type === "s3" ? "new S3 keys with --s3-credentials-file" : "another directory with --to";
  return (
    `backups to ${destinationLocation(destination, dataDir)} are on hold${volumes ? ", including all volume data" : ""}, because a holder of the old keys may be able to read them; ` +
    `set a new passphrase with "trivet backups schedule --passphrase-file FILE", or ${alternative}`
  );
}

/** Returns what a reader of the destination must know. Any chosen directory may be shared or copied elsewhere. */
export function accessTo(destination: Destination): string | undefined {
  return destination.type === "s3" ? destination.credentials.secretAccessKey : destination.path;
}
