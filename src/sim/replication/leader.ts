/** The leader's and the administrator's changes to a volume. Verification and forced promotion are the real code. */
import { forcePrimary, verifyCopySet } from "#storage/replication/protocol/verification.ts";
import { reportOf } from "#kube/kinds/storage/replicated-volume.ts";
import type { Host } from "./host.ts";
import type { World } from "./world.ts";

/** Does the least that the volume needs to heal. The adversary makes the arbitrary choices. */
export function runLeader(world: World): void {
  const { datastore, random, hosts } = world;
  const { status } = datastore;
  if (!datastore.hasQuorum) return;
  if (!datastore.isVerified) {
    const result = verifyCopySet(status, datastore.id);
    if ("verified" in result) datastore.write(result.verified);
  } else if (world.host(status.secondary)?.copy === undefined && status.current.length === 1)
    chooseSecondary(world, random.pick(hosts)!);
}

/** Reuses the host's old copy, unless the administrator has discarded the secondary. */
export function chooseSecondary({ datastore }: World, host: Host): boolean {
  const { status, isVerified } = datastore;
  if (!isVerified || host.name === status.primary || reportOf(status, status.primary)?.state !== "Primary")
    return false;
  if (status.secondary === undefined) {
    const hasSaved = reportOf(status, status.primary)?.epoch === status.epoch;
    if (status.current.length > 1 || !hasSaved || host.pod !== undefined) return false;
    host.dropDevice();
    host.copy = undefined;
  }
  if (host.copy === undefined) host.endRun();
  host.createCopy();
  const nodes = [...new Set([...status.nodes, host.name])];
  datastore.write({ ...status, nodes, secondary: host.name, desiredPrimary: undefined });
  return true;
}

export function removeObsoleteCopy({ datastore }: World, host: Host): boolean {
  const { status, isVerified } = datastore;
  const isNeeded = status.current.length < 2 || [...status.current, status.secondary].includes(host.name);
  if (!isVerified || isNeeded || host.copy === undefined || host.pod !== undefined) return false;
  host.endRun();
  host.dropDevice();
  host.copy = undefined;
  datastore.write({
    ...status,
    nodes: status.nodes.filter((node) => node !== host.name),
    copies: status.copies.filter(({ node }) => node !== host.name),
  });
  return true;
}

export function forcePromotion({ datastore, invariants }: World, host: Host): boolean {
  const { status, isVerified, id } = datastore;
  const report = reportOf(status, host.name);
  const hasReported = isVerified ? report !== undefined : report?.lastKnown?.datastoreId === id;
  if (host.copy === undefined || !hasReported) return false;
  datastore.write(forcePrimary(status, host.name, id));
  invariants.onForced(host, datastore.status.epoch);
  return true;
}

/** Returns whether the volume waits for data that a lost copy or an earlier forced promotion has taken away. */
export function needsAdministrator(world: World): boolean {
  const { status, isVerified, id } = world.datastore;
  if (!world.hasLostCopy && world.invariants.counts.forcedPromotions === 0) return false;
  if (isVerified) return status.current.every((name) => !world.host(name)?.copy?.image.isConsistent);
  const result = verifyCopySet(status, id);
  return "waitingFor" in result && result.waitingFor.some((name) => !world.host(name)?.copy?.saved.known);
}

/** A stated limit: a stale copy that an older datastore does not list cannot replace a lost one. */
export function needsBackup(world: World): boolean {
  const { status, isVerified } = world.datastore;
  return (
    world.hasLostCopy && isVerified && status.nodes.every((name) => world.host(name)?.copy === undefined)
  );
}
