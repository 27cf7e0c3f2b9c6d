/**
 * Opens a replica (a node's member of the Raft datastore) in the calling thread, and reopens it automatically when it
 * must rejoin: after corruption, or if a restore or quorum recovery on another node supersedes its cluster. The replica thread calls this. A witness
 * (tie-breaker node) runs nothing else, so it calls this from its main thread.
 */

import type { Logger } from "#lib/base/ports.ts";
import { toError } from "#lib/base/errors.ts";
import { holdDescriptorReserve } from "#lib/host/descriptors.ts";
import { RejoinRequiredError } from "./errors.ts";
import { InterruptibleReplica } from "./interruptible-replica.ts";
import { type ReplicaSettings, realHost } from "./real-host.ts";
import { openReplica } from "./open-replica.ts";
import { Revocations } from "./peers/revocations.ts";
import type { ReplicaStatus } from "./types.ts";

interface InterruptibleEvents {
  /** See `ReplicaHandle.onStatus`. */
  onStatus(status: ReplicaStatus): void;
  /** Called after the replica was reopened, possibly with a new member ID and cluster ID. */
  onReopened(replica: InterruptibleReplica): void;
  /** Called at most once. */
  onFatal(error: Error): void;
}

const replacementWaitMs = 3000;

export async function openInterruptible(
  settings: ReplicaSettings,
  logger: Logger,
  events: InterruptibleEvents,
): Promise<InterruptibleReplica> {
  holdDescriptorReserve();
  // The replica is still unset if a fatal error occurs while it is being opened.
  const ref: { replica?: InterruptibleReplica } = {};
  let onReopened = (replica: InterruptibleReplica): void => events.onReopened(replica);
  let hasFailed = false;
  const onFailure = (error: Error): void => {
    if (hasFailed) return;
    hasFailed = true;
    events.onFatal(error);
  };
  const onFatal = (error: Error): void => {
    const { replica } = ref;
    if (!(error instanceof RejoinRequiredError) || replica === undefined) {
      onFailure(error);
      return;
    }
    logger.warn("restarting replica", { reason: error.message });
    replica.reopen().then(
      () => onReopened(replica),
      (failure: unknown) => onFailure(toError(failure)),
    );
  };
  ref.replica = await InterruptibleReplica.open(
    async (port, tls = settings.tls) => {
      const current = { ...(port === undefined ? settings : withPort(settings, port)), tls };
      const revocations = new Revocations();
      const opened = await openReplica(current, realHost({ ...current, revocations }, logger), onFatal);
      // A local read completes before the first handshake can.
      void revocations.follow(opened.node.backend, () => opened.node.replica.stopped);
      return opened;
    },
    { onStatus: (status) => events.onStatus(status), onFailure },
  );
  if (ref.replica.opened.isStandIn) {
    // A healthy cluster permits the replacement at once. The node should not start on a replica that is about to reopen.
    const notify = onReopened;
    await new Promise<void>((resolve) => {
      onReopened = () => resolve();
      setTimeout(resolve, replacementWaitMs).unref();
    });
    onReopened = notify;
  }
  return ref.replica;
}

/** Pins the port, so that a restart keeps the port that the first start was assigned. */
function withPort(settings: ReplicaSettings, port: number): ReplicaSettings {
  return { ...settings, listen: { ...settings.listen, port } };
}
