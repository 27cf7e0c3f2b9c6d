/** Injects faults. Each seed uses its own subset and rate, so that rare combinations are frequent in some seeds. */
import { initialStatus } from "#storage/replication/protocol/verification.ts";
import { copiesMatchCondition, reportOf } from "#kube/kinds/storage/replicated-volume.ts";
import { corruptSecondary } from "./corruption.ts";
import type { Host } from "./host.ts";
import { chooseSecondary, forcePromotion, removeObsoleteCopy } from "./leader.ts";
import { maintenanceFaults } from "./maintenance.ts";
import type { World } from "./world.ts";

/** Returns false if the fault does not apply now. */
type Fault = (world: World, host: Host) => boolean | void;

const faults = {
  failStep: (_world, host) => host.endRun(),
  stall,
  crash,
  failOverAfterCommit(world) {
    const { status, isVerified } = world.datastore;
    if (!isVerified || status.current.length < 2 || reportOf(status, status.primary)?.epoch === status.epoch)
      return false;
    crash(world, world.host(status.primary)!);
    return world.datastore.write({ ...status, desiredPrimary: status.secondary });
  },
  powerCut,
  rebootAfterDiskError(world) {
    const host = world.hosts.find(({ device }) => device?.hasFailed);
    if (host === undefined) return false;
    return powerCut(world, host);
  },
  sitePowerCut(world) {
    for (const host of world.hosts) powerCut(world, host);
  },
  siteOutageWithoutPrimary(world) {
    const { status, isVerified } = world.datastore;
    if (!isVerified || status.current.length < 2) return false;
    for (const host of world.hosts) powerCut(world, host);
    world.host(status.primary)!.until.stopped += 100;
    return world.datastore.write({ ...status, desiredPrimary: status.secondary });
  },
  writeThrough({ hosts, random }) {
    for (const host of hosts) host.wantsWriteThrough = random.chance(0.9);
  },
  cutLink(world, { until }) {
    until.withoutPeers = endOfFault(world);
  },
  cutApi(world, { until }) {
    until.withoutApi = endOfFault(world);
  },
  isolate(world, { until }) {
    until.withoutApi = until.withoutPeers = endOfFault(world);
  },
  resetConnection: (_world, { device }) => device?.loseConnection(),
  loseQuorum({ datastore }) {
    datastore.hasQuorum = false;
  },
  diskError,
  diskAndLinkError: (world, host) => diskError(world, host) && host.device?.loseConnection(),
  diskErrorWithoutQuorum(world, host) {
    if (world.datastore.status.current.length < 2 || !diskError(world, host)) return false;
    for (const { until } of world.hosts) until.withoutApi = endOfFault(world) + 50;
    return true;
  },
  abandon: (_world, host) => isFenceable(host) && host.abandon(),
  crashWhileAbandoning(_world, host) {
    if (!isFenceable(host)) return false;
    host.prepareToAbandon();
    return host.crash();
  },
  loseCopy(world, host) {
    const hasOtherCopy = world.hosts.some((each) => each !== host && each.copy?.saved.known);
    if (world.hasLostCopy || !hasOtherCopy) return false;
    world.hasLostCopy = true;
    world.invariants.onDataLoss(host);
    powerCut(world, host);
    host.copy = undefined;
    return true;
  },
  movePrimary({ datastore, random }) {
    const { status, isVerified } = datastore;
    return (
      isVerified &&
      datastore.write({ ...status, desiredPrimary: random.chance(0.8) ? status.secondary : undefined })
    );
  },
  moveSecondary: (world) => chooseSecondary(world, world.random.pick(world.hosts)!),
  corruptSecondary,
  removeCopy: (world) => world.hosts.some((host) => removeObsoleteCopy(world, host)),
  force: (world, host) => world.random.chance(0.2) && forcePromotion(world, host),
  restore(world) {
    for (const host of world.hosts) crash(world, host);
    rewind(world, Infinity);
  },
  recover: (world) => rewind(world, 5),
  recreateObject: (world) => mayRewind(world) && world.datastore.write(initialStatus("n1")),
  shutDown,
  siteShutDown(world) {
    for (const host of world.hosts) shutDown(world, host);
  },
  ...maintenanceFaults,
} satisfies Record<string, Fault>;

export type FaultName = keyof typeof faults;

export class Adversary {
  readonly #world: World;
  readonly #faults: [string, Fault][];
  readonly #rate: number;

  constructor(world: World, only: readonly string[] | undefined) {
    const { random } = world;
    const unknown = only?.find((name) => !Object.hasOwn(faults, name));
    if (unknown !== undefined)
      throw new Error(`unknown fault ${unknown}; valid faults: ${Object.keys(faults).join(", ")}`);
    this.#world = world;
    this.#faults = Object.entries(faults).filter(([name]) => only?.includes(name) ?? random.chance(0.35));
    this.#rate = random.pick([0.002, 0.005, 0.015])!;
    world.timeoutRate = random.pick([0, 0.03, 0.15])!;
  }

  /** Faults are more likely while the host is about to change something, because races are there. */
  act(host: Host, isChanging: boolean): void {
    const { random, datastore, hosts, trace } = this.#world;
    datastore.hasQuorum ||= random.chance(0.01);
    if (datastore.delayed.length > 0 && random.chance(0.03))
      datastore.compareAndSwap(datastore.delayed.shift()!);
    if (this.#world.tick >= (host.memory.shutdownEndTick ?? Infinity)) endShutdown(this.#world, host);
    if (this.#faults.length === 0 || !random.chance(this.#rate * (isChanging ? 8 : 1))) return;
    const [name, inject] = random.pick(this.#faults)!;
    const victim = isChanging && random.chance(0.5) ? host : random.pick(hosts.filter(({ copy }) => copy))!;
    if (inject(this.#world, victim) !== false) trace?.(`FAULT ${name} ${victim.name}`);
  }

  stop(): void {
    for (const host of this.#world.hosts)
      if (host.memory.shutdownEndTick !== undefined) endShutdown(this.#world, host);
    this.#world.timeoutRate = 0;
    this.#world.hasPodChurn = false;
    this.#world.datastore.hasQuorum = true;
    for (const host of this.#world.hosts) host.until = { stopped: 0, withoutApi: 0, withoutPeers: 0 };
  }
}

function stall(world: World, { until }: Host): void {
  until.stopped = endOfFault(world);
}

function crash(world: World, host: Host): void {
  host.crash();
  stall(world, host);
}

function powerCut(world: World, host: Host): void {
  const { random, invariants } = world;
  // A write in progress may have reached only the peer.
  for (const block of host.device?.pending.keys() ?? [])
    if (random.chance(0.5)) host.copy?.image.blocks.delete(block);
  invariants.onPowerCut(host, host.copy?.image.loseCache(random) ?? []);
  host.dropDevice();
  host.boots++;
  host.pod = undefined;
  crash(world, host);
}

/** The shutdown ends at a random time, because each of its waits can time out. */
function shutDown(world: World, { memory }: Host): void {
  const { datastore, tick } = world;
  // A primary then drops its secondary.
  const conditions = [{ type: copiesMatchCondition, status: "False" }];
  if (tick % 4 === 0) datastore.write({ ...datastore.status, conditions });
  memory.shutdownEndTick ??= endOfFault(world);
}

/** A cancelled shutdown restarts the process. Otherwise, the power may go before the disk has flushed its cache. */
function endShutdown(world: World, host: Host): void {
  world.trace?.(`${host.name} ends its shutdown`);
  if (world.random.chance(0.2)) return crash(world, host);
  if (host.device?.role === "Primary" && host.device.isFrozen) host.abandon();
  powerCut(world, host);
}

function diskError({ invariants, random }: World, host: Host): boolean {
  if (host.device === undefined || host.device.hasFailed) return false;
  invariants.onDiskError(host);
  host.device.isDiskDead = random.chance(0.3);
  host.device.failDisk();
  return true;
}

function rewind(world: World, maxVersions: number): boolean {
  const { datastore, random } = world;
  if (!mayRewind(world)) return false;
  datastore.restore(random.pick(datastore.history.slice(-maxVersions))!);
  return true;
}

/** A stated limit: an older datastore can undo a forced promotion until every copy has learned of it. */
function mayRewind({ hosts, invariants }: World): boolean {
  return !hosts.some((host) => invariants.isOverruled(host));
}

function isFenceable({ device, pod }: Host): boolean {
  return device?.isFrozen === true && pod !== undefined;
}

function endOfFault({ tick, random }: World): number {
  return tick + random.integer(random.pick([10, 60, 250])!);
}
