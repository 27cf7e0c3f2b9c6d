/** Keeps backups without a passphrase on the machine that takes them, unless the administrator has allowed otherwise. */
import { isRemote } from "./destination.ts";
import type { Policy } from "./policy.ts";
import { destinationLocation } from "./policy.ts";

type Target = Pick<Policy, "destination" | "passphrase" | "unencrypted">;

export const exposureRemedy =
  'set a passphrase with "trivet backups schedule --passphrase-file FILE", or accept the risk with --unencrypted';

/** May block on a network file system, so a node calls it only in the backup's process. */
export function exposesKeys({ destination, passphrase, unencrypted }: Target, dataDir: string): boolean {
  // The data directory has the keys anyway.
  if (destination.type === "directory" && destination.path === undefined) return false;
  return passphrase === undefined && unencrypted !== true && isRemote(destination, dataDir);
}

export function refuseExposure(target: Target, dataDir: string, remedy = exposureRemedy): void {
  if (!exposesKeys(target, dataDir)) return;
  throw new Error(
    `a backup to ${destinationLocation(target.destination, dataDir)} would send the cluster's keys off this machine unencrypted: ${remedy}`,
  );
}
