/** The operations that a node performs between two runs of the protocol, at the request of the leader or a command. */
import { releaseCopy } from "#storage/replication/protocol/release.ts";
import { step } from "#storage/replication/protocol/steps.ts";
import type { Steps } from "#storage/replication/protocol/steps.ts";
import { Violation } from "../violation.ts";
import type { Host } from "./host.ts";
import type { World } from "./world.ts";

export const maintenanceFaults = {
  unreplicate(world: World, host: Host): void {
    host.nextRun = unreplicate(world, host);
  },
  changeSectors(_world: World, host: Host): void {
    if (host.device?.role === "Primary") host.nextRun = detachUnused();
    else host.memory.hasNewSectorSize = true;
  },
  expand(_world: World, host: Host): void {
    host.nextRun = growPrimary(host);
  },
};

/** Checks the copy when it would become a local volume, and continues as if that last write had failed. */
function* unreplicate({ datastore, invariants }: World, host: Host): Steps {
  if ((yield* releaseCopy(host.name)) !== undefined) return;
  invariants.onPromoted(host);
  if (datastore.isVerified && datastore.status.current.length > 1 && !invariants.isOverruled(host))
    throw new Violation(`${host.name} made its copy a local volume, but its peer is still current`);
}

/** A model of `Copy.detachIfUnmountable`. */
function* detachUnused(): Steps {
  yield* step("readStatus");
  const { device, hasPods } = (yield* step("observe")) ?? {};
  if (device?.role !== "Primary" || device.isFrozen || device.disk === "Failed" || hasPods) return;
  yield* step("demote");
  yield* step("detach");
}

/** A model of `growCopies` and `Copy.growAlone`. */
function* growPrimary(host: Host): Steps {
  yield* step("readStatus");
  const { device } = host;
  if (device?.role !== "Primary" || device.isFrozen || device.hasFailed) return;
  const size = ++device.image.size;
  if (device.link !== "Connected") yield* step("disconnect");
  if (device.isFrozen || device.hasFailed) return;
  for (const { image } of [device, device.peer ?? []].flat()) image.size = image.deviceSize = size;
}

/** A model of `geometryController`, which expands a copy that has missed an expansion. */
export function alignSize({ hosts, tick }: World, { copy, until }: Host): void {
  if (copy !== undefined && Math.max(until.stopped, until.withoutApi) <= tick)
    copy.image.size = Math.max(...hosts.map((each) => each.copy?.image.size ?? 0));
}
