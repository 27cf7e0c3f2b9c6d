/** Executes the steps of one protocol run against the models, as `node/reconciler.ts` does against the real things. */
import type { LocalCopy, StepExecutor } from "#storage/replication/protocol/steps.ts";
import { reportOf } from "#kube/kinds/storage/replicated-volume.ts";
import type { ReplicationStatus } from "#kube/kinds/storage/replicated-volume.ts";
import type { Datastore, Versioned } from "./datastore.ts";
import { Device } from "./device.ts";
import type { Host } from "./host.ts";
import { StepFailure } from "./step-failure.ts";
import type { World } from "./world.ts";

const peerTakeoverTicks = 60;

export function createExecutor(world: World, host: Host): StepExecutor {
  let last: Versioned;
  function datastore(): Datastore {
    if (!world.datastore.hasQuorum || host.until.withoutApi > world.tick)
      throw new StepFailure("no datastore");
    return world.datastore;
  }
  function device(): Device {
    if (host.device === undefined) throw new StepFailure("no device");
    return host.device;
  }
  function detach(): void {
    if (host.device?.role === "Primary" && host.device.isFrozen) host.abandon();
    if (host.pod !== undefined) throw new StepFailure("the device is open");
    host.device?.disconnect();
    host.device = undefined;
  }
  return {
    readStatus() {
      const { status, version } = datastore();
      last = { status, version };
      return status;
    },
    writeStatus(status) {
      const write = { status, version: last.version };
      if (world.random.chance(world.timeoutRate)) {
        datastore().delayed.push(write);
        throw new StepFailure("the request is delayed");
      }
      if (!datastore().compareAndSwap(write)) throw new StepFailure("conflict");
      if (world.random.chance(world.timeoutRate)) throw new StepFailure("the response is lost");
      last = { status, version: datastore().version };
    },
    readDatastoreId: () => datastore().id,
    observe: () => observe(world, host, last.status),
    save: (change) => void Object.assign(host.copy!.saved, change),
    attach({ reset }) {
      detach();
      if (reset) host.copy!.image.resetMetadata();
      host.device = new Device(host.copy!.image, world.nextId);
      host.memory.connectAttempts = 0;
      host.memory.hasNewSectorSize = false;
    },
    detach,
    applyWriteThrough: () => (host.copy!.image.isWriteThrough = host.wantsWriteThrough),
    connect() {
      device().connect(host.copy!.saved.peer!.node);
      host.memory.connectAttempts++;
    },
    disconnect: () => host.device?.disconnect(),
    seal: () => device().seal(),
    arm: () => device().setArmed(true),
    disarm() {
      device().resume();
      if (world.random.chance(world.timeoutRate)) throw new StepFailure("the second command failed");
      device().setArmed(false);
    },
    promote({ force }) {
      host.memory.hasNewSectorSize = false;
      device().promote(force);
      world.invariants.onPromoted(host);
    },
    demote() {
      if (host.pod === undefined) device().role = "Secondary";
      else host.abandon();
    },
    flush: () => host.copy!.image.flush(),
  };
}

function observe(world: World, host: Host, status: ReplicationStatus): LocalCopy | undefined {
  const { name, copy, device, memory, pod } = host;
  if (copy === undefined) return undefined;
  if (device?.peer !== undefined) memory.connectAttempts = 0;
  const report = reportOf(status, name);
  const hasStopped = status.primary === name && report?.state !== "Primary" && report?.epoch === status.epoch;
  memory.stoppedSinceTick = hasStopped ? (memory.stoppedSinceTick ?? world.tick) : undefined;
  const hasWaitedForPeer = world.tick - (memory.stoppedSinceTick ?? world.tick) >= peerTakeoverTicks;
  if (hasWaitedForPeer && device === undefined) world.invariants.onTakeoverTimeout();
  return {
    ...copy.saved,
    address: name,
    bootId: String(host.boots),
    device: device?.state,
    hasPods: pod !== undefined,
    isMounted: pod !== undefined,
    isShuttingDown: memory.shutdownEndTick !== undefined,
    mustDetach:
      memory.shutdownEndTick !== undefined ||
      (device?.state !== undefined && memory.hasNewSectorSize === true),
    hasWaitedForPeer,
    connectAttempts: memory.connectAttempts,
  };
}
