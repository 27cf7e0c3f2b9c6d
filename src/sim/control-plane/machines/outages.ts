/**
 * The outages from which a seed chooses. Each starts in a healthy cluster and repairs its own faults. No machine may
 * lose a pod during the outage or the recovery, unless the outage calls `allowEviction` for it. With fencing, a node
 * that cannot renew its Lease stops its StatefulSet pods, or is reset by its watchdog, so that they can safely start
 * elsewhere.
 */

import { fencingTimes, readFencingPromise } from "#kube/contracts/fencing.ts";
import { deleteUniquePods, isLabelled, setPinLabel, runningOn, setFencing } from "./applications.ts";
import { faults, holdWatches } from "./faults.ts";
import type { FaultName } from "./faults.ts";
import type { Machine } from "./machine.ts";
import type { Layout } from "./site.ts";
import type { OutageDriver } from "./outage-driver.ts";

/** The documented maximum time from a node's failure until its pods run elsewhere. */
const moveSeconds = { web: 20, db: 45 };
const fencedSeconds = fencingTimes.fencedMs / 1000;

export const outages = {
  powerLoss: (driver) => nodeFailure(driver, "powerLoss"),
  pausedMachine: (driver) => nodeFailure(driver, "pause"),
  isolation: (driver) => nodeFailure(driver, "isolation"),
  oneWay: (driver) => nodeFailure(driver, driver.random.pick(["deafness", "muteness"] as const)!),
  deadProcess,
  hungProcess,
  upgrade,
  pairwise,
  loss: (driver) => driver.runFault("loss", driver.pickVictim(), 60, 120),
  flapping,
  clockJumps,
  leaderDiesFencing,
  lastMomentReturn,
  staleReturn,
  lostMajority,
  switchRestart: (driver) => blackout(driver, "isolation", driver.site.machines, 30),
  workersSwitchRestart: (driver) =>
    blackout(
      driver,
      "isolation",
      driver.site.machines.filter(({ isWorker }) => isWorker),
      30,
    ),
  siteBoot: (driver) => blackout(driver, "powerLoss", driver.site.machines, 90),
  siteSleep: (driver) => blackout(driver, "pause", driver.site.machines, 3),
  storm,
  slowDisks,
} satisfies Record<string, (driver: OutageDriver) => Promise<void>>;

export type OutageName = keyof typeof outages;

/** The cluster layout that an outage needs in order to be meaningful. */
export const requiredLayouts: Partial<Record<OutageName, Partial<Layout>>> = {
  hungProcess: { fencing: true },
  leaderDiesFencing: { fencing: true, voters: 3 },
  lastMomentReturn: { fencing: true, podFailover: false },
  slowDisks: { voters: 3, mixed: false },
  staleReturn: { fencing: true },
  workersSwitchRestart: { workers: 3 },
};

async function nodeFailure(driver: OutageDriver, fault: FaultName): Promise<void> {
  const { site } = driver;
  const victim = driver.pickVictim();
  const others = site.machines.filter((each) => each !== victim);
  const isAlive = fault !== "powerLoss" && fault !== "pause";
  driver.allowEviction(victim);
  const repair = driver.startFault(fault, victim);
  const moves = Promise.all([
    site.layout.podFailover ? driver.expectMove("web", victim, moveSeconds.web) : driver.wait(0),
    site.fences(victim) ? driver.expectMove("db", victim, moveSeconds.db) : driver.wait(moveSeconds.db),
  ]);
  await Promise.all([
    driver.expectRunning("db", others, moves),
    driver.expectRunning("pinned", isAlive ? site.machines : others, moves),
  ]);
  await driver.wait(0, 30);
  repair();
}

/** With flushes of 2 s, only the node that fails loses its pods. They move later, because each write takes longer. */
async function slowDisks(driver: OutageDriver): Promise<void> {
  const { site } = driver;
  const victim = site.quorum.leader ?? driver.pickVictim();
  site.quorum.flushMs = 2000;
  await driver.expectRunning("db", site.machines, driver.wait(0, 40));
  driver.allowEviction(victim);
  const repair = driver.startFault("powerLoss", victim);
  const move = site.fences(victim)
    ? driver.expectMove("db", victim, 3 * moveSeconds.db)
    : driver.wait(moveSeconds.db);
  await driver.expectRunning(
    "db",
    site.machines.filter((each) => each !== victim),
    move,
  );
  site.quorum.flushMs = 0;
  repair();
}

/** With fencing, the outage must be brief, because the watchdog resets a host whose Trivet process stays down. */
async function deadProcess(driver: OutageDriver): Promise<void> {
  const victim = driver.pickVictim();
  const isBrief = driver.site.fences(victim);
  const outage = driver.runFault("kill", victim, 1, isBrief ? 8 : 120).then(() => driver.wait(20));
  const extraFault = isBrief ? undefined : driver.random.pick([undefined, "loss", "election"] as const);
  await Promise.all([
    driver.expectRunning("db", driver.site.machines, outage),
    extraFault && driver.wait(0, 30).then(() => driver.runFault(extraFault, victim, 60)),
  ]);
}

/** A process that hangs and is then killed delays the watchdog reset the longest. */
async function hungProcess(driver: OutageDriver): Promise<void> {
  const victim = driver.pickVictim();
  driver.allowEviction(victim);
  const repair = driver.startFault("isolation", victim);
  await driver.wait(0, 18);
  driver.startFault("hang", victim);
  await driver.wait(0, 15);
  await driver.runFault("kill", victim, 45);
  repair();
}

async function upgrade(driver: OutageDriver): Promise<void> {
  const { machines, quorum } = driver.site;
  for (const machine of machines) {
    // Stopping the only control-plane node is a quorum loss, so keep it brief.
    const maxSeconds = machine.isWorker || quorum.voters.length > 1 ? 45 : 8;
    await driver.expectRunning(
      "db",
      machines,
      driver.runFault("upgrade", machine, 2, maxSeconds).then(() => driver.wait(10)),
    );
  }
}

/**
 * Cuts one link. Other nodes still reach both ends, so nothing is evicted. StatefulSet pods that fencing stopped must
 * run again.
 */
async function pairwise(driver: OutageDriver): Promise<void> {
  const { machines, layout, invariants, world } = driver.site;
  // Upstream's kubelet does not probe hosts on behalf of other nodes.
  if (layout.mixed) driver.allowEviction(...machines);
  invariants.mayFenceProtected = true;
  const repair = driver.startFault("pairwise", driver.pickVictim());
  await driver.wait(moveSeconds.db, 90);
  if (!layout.mixed && runningOn(machines, "db").length < machines.length)
    world.fail("a db pod is not running on any node");
  repair();
}

/** Repeated short outages must not add up to a node failure. */
async function flapping(driver: OutageDriver): Promise<void> {
  const victim = driver.pickVictim();
  const isBrief = driver.random.chance(0.5);
  if (!isBrief) driver.allowEviction(victim);
  for (let round = 0; round < 5; round++) {
    await driver.runFault(
      isBrief || driver.random.chance(0.7) ? "isolation" : "powerLoss",
      victim,
      1,
      isBrief ? 8 : 40,
    );
    await driver.wait(isBrief ? 5 : 0.5, 12);
  }
}

/** Clock jumps must neither speed up nor delay pod failover. */
async function clockJumps(driver: OutageDriver): Promise<void> {
  const jumps = driver.site.machines.map(async (machine) => {
    for (let round = 0; round < 6; round++) await driver.runFault("clockJump", machine, 2, 20);
  });
  await driver.wait(10, 20);
  await Promise.all([...jumps, nodeFailure(driver, "isolation")]);
}

async function leaderDiesFencing(driver: OutageDriver): Promise<void> {
  const { random, site } = driver;
  const victim = driver.pickVictim();
  driver.allowEviction(...site.machines);
  const isReleasing = random.chance(0.3);
  const absence = driver.runFault("isolation", victim, fencedSeconds + 1, fencedSeconds + 30);
  await Promise.race([
    waitForLeaseState(driver, victim, isReleasing ? "clean" : "fenced"),
    absence.then(() => driver.wait(15)),
  ]);
  // The fault can occur between any two of the leader's writes.
  await driver.wait(0, 0.06);
  const fault = random.pick(["powerLoss", "kill", "hang", "election"] as const)!;
  await Promise.all([absence, driver.runFault(fault, site.quorum.leader ?? victim, 1, 30)]);
}

/** The node renews its fencing Lease just as the leader, whose watch is delayed, considers it expired. */
async function lastMomentReturn(driver: OutageDriver): Promise<void> {
  const victim = driver.pickVictim();
  driver.allowEviction(...driver.site.machines);
  await driver.runFault("isolation", victim, fencedSeconds - 8, fencedSeconds);
  const leader = driver.site.quorum.leader ?? victim;
  const repairs = [holdWatches(leader, "leases"), holdWatches(victim, "nodes"), holdWatches(victim, "pods")];
  await driver.wait(10);
  for (const repair of repairs) repair();
}

/** The node is back in service before its watch reports that its pods have moved. */
async function staleReturn(driver: OutageDriver): Promise<void> {
  const victim = driver.pickVictim();
  driver.allowEviction(victim);
  const repair = holdWatches(victim, "pods");
  await driver.runFault("isolation", victim, moveSeconds.db);
  await driver.wait(20);
  repair();
}

function lostMajority(driver: OutageDriver): Promise<void> {
  const { voters } = driver.site.quorum;
  const survivor = voters.length > 1 ? driver.random.pick(voters) : undefined;
  const lost = voters.filter((each) => each !== survivor);
  return blackout(driver, driver.random.pick(["powerLoss", "isolation"] as const)!, lost, 60);
}

/** The machines fail within one second, and return one by one within `spread` seconds. */
async function blackout(
  driver: OutageDriver,
  fault: FaultName,
  machines: readonly Machine[],
  spread: number,
): Promise<void> {
  const seconds = driver.random.between(10, 60);
  await Promise.all(
    machines.map((machine) =>
      driver.wait(0, 1).then(() => driver.runFault(fault, machine, seconds, seconds + spread)),
    ),
  );
}

/** Injects overlapping random faults, mostly on one machine, while the administrator changes which pods are fenced. */
async function storm(driver: OutageDriver): Promise<void> {
  const { random, site } = driver;
  const names: FaultName[] = [
    "isolation",
    ...(Object.keys(faults) as FaultName[]).filter(() => random.chance(0.5)),
  ];
  const mainVictim = driver.pickVictim();
  const activeFaults: Promise<void>[] = [];
  driver.allowEviction(...site.machines);
  for (let round = 0; round < 14; round++) {
    const victim = random.chance(0.7) ? mainVictim : random.pick(site.machines)!;
    activeFaults.push(driver.runFault(random.pick(names)!, victim, 0.5, random.pick([5, 25, 70])));
    await driver.wait(0, 15);
    if (random.chance(0.3)) await runAdminAction(driver, victim);
  }
  await Promise.all(activeFaults);
}

async function runAdminAction(driver: OutageDriver, victim: Machine): Promise<void> {
  const { random, site } = driver;
  if (random.chance(0.3)) return await deleteUniquePods(site, victim);
  const togglesFencing = isLabelled(site, victim) || random.chance(0.4);
  await (togglesFencing ? setFencing(site, !site.layout.fencing) : setPinLabel(site, victim, true));
  await driver.wait(0, 20);
  await (togglesFencing ? setFencing(site, site.layout.fencing) : setPinLabel(site, victim, false));
}

function waitForLeaseState({ site }: OutageDriver, machine: Machine, state: string): Promise<void> {
  return new Promise((resolve) => {
    site.world.truth.onChange(({ kind, object }) => {
      if (
        kind === "Lease" &&
        object?.metadata.name === machine.name &&
        readFencingPromise(object)?.state === state
      )
        resolve();
    });
  });
}
