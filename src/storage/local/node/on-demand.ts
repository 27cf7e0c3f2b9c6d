/** Loads the local volume code lazily: at start-up if the node has volumes, and otherwise on the first request. */
import { readdir } from "node:fs/promises";
import { ignoreErrorCodes } from "#lib/base/errors.ts";
import type { Logger } from "#lib/base/ports.ts";
import { systemClock } from "#lib/async/system-clock.ts";
import { Lazy } from "#lib/async/on-demand.ts";
import type { NodeStorage, ReplicationService } from "./node-storage.ts";
import { callsPath, driverName } from "../plan/calls.ts";
import type { VolumeContext } from "#node/volumes/context.ts";

export function nodeStorage(
  directory: string,
  logger: Logger,
  loadReplication: () => Promise<ReplicationService>,
) {
  let replication: ReplicationService | undefined;
  async function start(): Promise<NodeStorage> {
    const { startNodeStorage } = await import("./node-storage.ts");
    replication = await loadReplication();
    return startNodeStorage({ directory, clock: systemClock, logger }, replication);
  }
  const storage = new Lazy(start);
  // Load at start-up, because disk images must be preallocated even if no pod uses them.
  readdir(directory)
    .then((names) => (names.length > 0 ? storage.get() : undefined), ignoreErrorCodes("ENOENT"))
    .catch((error: unknown) => logger.warn("failed to load local volumes", { error: String(error) }));
  return {
    prepareShutdown: async () => replication?.prepareShutdown(),
    finishShutdown: async () => replication?.finishShutdown(),
    close: async () => (await storage.requested)?.close(),
    store: async () => (await storage.get()).store,
    /** The kubelet calls this once a pod uses a PVC. */
    plugins: async (context: VolumeContext) => (await storage.get()).plugins(context),
    drivers: [driverName],
    /** Purges the oldest deleted volume on the path's file system. Resolves with false if there is none. */
    freeDisk: async (path: string) => (await storage.requested)?.freeDisk(path) ?? false,
    /** The handlers for the storage controllers' RPCs, which the kubelet's server exposes. */
    calls: {
      [callsPath]: async (call: string, request: unknown) => (await storage.get()).handleCall(call, request),
    },
  };
}
