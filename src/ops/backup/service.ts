/**
 * Wires up the controller for scheduled backups. It gets the leader and the members from this node's replica of the
 * Raft datastore, and runs each backup in a child process.
 */
import { forkBackupJob } from "./fork-job.ts";
import type { BackupControllerOptions, Membership } from "./controller.ts";
import { BackupController } from "./controller.ts";
import { writeDestinationCache } from "./destination-cache.ts";
import { handleBackupRequest } from "./route.ts";
import type { CurrentPki } from "#cluster/pki/current-pki.ts";
import type { HttpRequest } from "#lib/base/http.ts";
import { systemClock } from "#lib/async/system-clock.ts";
import type { ReplicaHandle, ReplicaStatus } from "#datastore/replica/types.ts";

export interface BackupServiceOptions extends Omit<
  BackupControllerOptions,
  "clock" | "run" | "cacheDestination" | "trust"
> {
  currentPki: CurrentPki;
  replica: Pick<ReplicaHandle, "status" | "onStatus">;
  /** See `ForkOptions`. */
  volumeProcess: URL;
}

export interface BackupService {
  controller: BackupController;
  handleRequest(request: HttpRequest): Promise<object>;
  close(): void;
}

export async function startBackupService({
  currentPki,
  replica,
  volumeProcess,
  ...options
}: BackupServiceOptions): Promise<BackupService> {
  const controller = new BackupController(
    {
      ...options,
      trust: () => currentPki.pki.trust,
      clock: systemClock,
      run: (job, signal, report) => forkBackupJob(job, { volumeProcess, signal, report }),
      cacheDestination: (entry) => writeDestinationCache(options.dataDir, entry),
    },
    membershipOf(await replica.status()),
  );
  const unsubscribe = replica.onStatus((status) => controller.setMembership(membershipOf(status)));
  const unsubscribeFromKeys = currentPki.onChange(() => controller.onKeysChanged());
  return {
    controller,
    handleRequest: (request) => handleBackupRequest(controller, request),
    close() {
      unsubscribe();
      unsubscribeFromKeys();
      controller.close();
    },
  };
}

function membershipOf({ clusterId, leaderId, memberId, members }: ReplicaStatus): Membership {
  return { clusterId, isLeader: leaderId === memberId, members: members.map(({ name }) => name) };
}
