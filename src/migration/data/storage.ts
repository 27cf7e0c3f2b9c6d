/**
 * Sends storage calls to Trivet's nodes. Volumes are created and filled before any API object refers to them, because on
 * the same machine Trivet can start only after the source has stopped.
 */
import { existsSync, statfsSync } from "node:fs";
import { dirname } from "node:path";
import { callNodeUntilDone } from "#storage/local/inventory.ts";
import { largestVolumeBytes } from "#storage/local/node/disk-sizes.ts";
import { StorageCallHandler } from "#storage/local/node/call-handler.ts";
import { storeOf } from "#storage/local/node/removal.ts";
import { validateCallResponse } from "#storage/local/plan/calls.ts";
import type { Placement, RequestOf, CallName, ResultOf } from "#storage/local/plan/calls.ts";
import { remainingCapacity } from "#storage/local/plan/placement.ts";
import { nodePaths } from "#cluster/state/paths.ts";
import { systemClock } from "#lib/async/system-clock.ts";
import { StatusError } from "#lib/base/errors.ts";
import { withAdminClient } from "#ops/admin-client/node-access.ts";

export interface Storage {
  /** Resolves when the operation has finished. */
  call<C extends CallName>(node: string, call: C, request: RequestOf<C>): Promise<ResultOf<C>>;
  /** Returns the space for new volumes, and changes nothing. */
  capacityBytes(node: string, placement: Placement): Promise<number>;
}

export function clusterStorage(dataDir: string): Storage {
  const call: Storage["call"] = (node, name, request) =>
    withAdminClient(dataDir, (client) => callNodeUntilDone(client, node, name, request));
  return { call, capacityBytes: (node, placement) => call(node, "room", { placement }) };
}

/** Runs the future node's volume store in this process. */
export function offlineStorage(dataDir: string): Storage {
  const directory = nodePaths(dataDir).storage;
  const store = storeOf(dataDir);
  const handler = new StorageCallHandler(store, systemClock);
  let started: Promise<void> | undefined;
  const call: Storage["call"] = async (_node, name, request) => {
    await (started ??= store.start());
    for (;;) {
      const response = validateCallResponse(name, await handler.handle(name, request));
      if (response.state === "failed") throw new StatusError("ServiceUnavailable", response.message);
      if (response.state === "done") return response.result;
    }
  };
  return {
    call,
    capacityBytes: (_node, placement) => Promise.resolve(estimateCapacity(directory, placement)),
  };
}

/** Starting the store would create its directory, which a dry run must not do. Creating a volume checks again. */
function estimateCapacity(
  defaultDirectory: string,
  { directory, volumeGroup, overcommit, fsType }: Placement,
): number {
  if (volumeGroup !== undefined) return Infinity;
  let existing = defaultDirectory;
  while (!existsSync(existing)) existing = dirname(existing);
  const { blocks, bavail, bsize } = statfsSync(directory ?? existing);
  const space = {
    totalBytes: blocks * bsize,
    availableBytes: bavail * bsize,
    isNodeDisk: directory === undefined,
  };
  return largestVolumeBytes(
    remainingCapacity({ ...space, committedBytes: 0, usedBytes: 0 }, overcommit),
    fsType,
  );
}
