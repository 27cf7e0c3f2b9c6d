/**
 * The protocol that each node runs for its copy of a replicated volume. DESIGN.md has the safety argument. A run makes
 * at most one transition, so the caller repeats it after any step that changes something.
 */
import { reportOf } from "#kube/kinds/storage/replicated-volume.ts";
import type {
  CopyReport,
  CopySet,
  CopyState,
  ReplicationStatus,
} from "#kube/kinds/storage/replicated-volume.ts";
import { canonicalJson } from "#control-plane/controllers/hash.ts";
import { mustKeepPrimary } from "./difference.ts";
import { mayHaveMissedWrites } from "./disk-error.ts";
import { withInvariants } from "./invariants.ts";
import { step } from "./steps.ts";
import type { DeviceState, LocalCopy, Steps } from "./steps.ts";

/** After this many rejected handshakes, DRBD is assumed to find no common history, and the copy is rebuilt. */
const maxConnectAttempts = 5;

export function reconcileCopy(node: string): Steps {
  return withInvariants(node, runCopy(node));
}

function* runCopy(node: string): Steps {
  const status = yield* step("readStatus");
  if (status === undefined) return;
  const datastoreId = yield* step("readDatastoreId");
  const copy = yield* step("observe");
  const report = reportOn(node, copy, status);
  if (status.datastoreId !== datastoreId) {
    const lastKnown = copy?.known && { ...copy.known, datastoreId };
    if (copy !== undefined || status.nodes.includes(node)) yield* publish(status, { ...report, lastKnown });
    return;
  }
  if (copy !== undefined) {
    if (isRewound(node, status, copy)) return yield* step("writeStatus", { ...status, datastoreId: "" });
    if (status.epoch > (copy.known?.epoch ?? 0)) yield* step("save", { known: copySetOf(status) });
  }
  // Reporting first also invalidates any delayed write that relies on the previous report.
  const reported = status.nodes.includes(node) ? yield* publish(status, report) : status;
  if (status.primary !== node && status.current.includes(node)) yield* runSecondary(node, reported, copy);
  else if (copy === undefined) return;
  else if (status.primary === node) yield* runPrimary(node, reported, copy);
  else yield* runStale(node, reported, copy);
}

function* runPrimary(node: string, status: ReplicationStatus, copy: LocalCopy): Steps {
  const { device } = copy;
  const peer = status.current.find((each) => each !== node);
  if (peer !== undefined && stateOf(copy) !== "Primary") {
    // A device that froze after its disk error is about to be abandoned, which ends the freeze.
    if (copy.hasMissedWrites || mayHaveMissedWrites({ ...copy, wasFrozenFirst: device?.isFrozen === true })) {
      yield* commitOnly(peer, status);
      return;
    }
    // The disk may have failed to record an error, so a peer that has kept running gets the chance to take over.
    if (!copy.hasWaitedForPeer && !isIdle(status, peer)) return;
  }
  // A forced copy may have the gaps of an interrupted sync, even if an older datastore has lost `forcedEpoch`.
  if (device === undefined) return yield* attach({ reset: copy.sync === "started" });
  if (device.disk === "Failed") {
    // DRBD would keep acknowledging writes with a peer that has caught up, but is not current.
    if (device.link !== "StandAlone") yield* step("disconnect");
    return yield* detachIfUnused(copy);
  }
  if (device.disk === "Inconsistent" && status.forcedEpoch !== status.epoch) return;
  // A takeover starts by disconnecting. An unused primary does not race against it.
  const isPeerTakingOver = peer !== undefined && peer === status.desiredPrimary && !isIdle(status, peer);
  if (isPeerTakingOver && device.isFrozen && !copy.hasPods) return;
  const mustDropPeer =
    peer !== undefined &&
    (!isInSync(device) ||
      peer !== status.secondary ||
      isRetiring(reportOf(status, peer)) ||
      mustStopAlone(status, copy));
  if (device.role !== "Primary" || device.isFrozen || mustDropPeer) yield* serveAlone(node, status);
  else if (peer === undefined) yield* rebuildSecondary(node, status, copy);
}

function* runSecondary(node: string, status: ReplicationStatus, copy: LocalCopy | undefined): Steps {
  if (copy !== undefined && hasSurvivedReboot(copy)) {
    // A primary that returns is the better choice, because this disk may have failed to record an error.
    const primary = reportOf(status, status.primary);
    if (status.desiredPrimary === node || primary?.state === "Missing" || primary?.failures !== undefined)
      yield* step("attach", { reset: false });
    return;
  }
  // Any other secondary that has restarted may have lost its disk's write cache, or forgotten a disk error.
  if (copy?.device === undefined || stateOf(copy) !== "Synced") {
    yield* commitOnly(status.primary, status);
    return;
  }
  const hasPrimaryStopped =
    copy.device.peerDisk === "Failed" || reportOf(status, status.primary)?.state !== "Primary";
  if (!hasPrimaryStopped && status.desiredPrimary !== node) return;
  yield* serveAlone(node, status);
}

function* runStale(node: string, status: ReplicationStatus, copy: LocalCopy): Steps {
  const { device } = copy;
  if (stateOf(copy) === "Primary") {
    // A connection that outlived the role would let DRBD start a sync that this node has not recorded.
    yield* step("disconnect");
    yield* step("demote");
    if (!copy.hasPods) yield* step("detach");
    return;
  }
  const isWanted = status.secondary === node && !copy.mustDetach;
  if (device === undefined) {
    // DRBD counts synchronized blocks as done before they are durable, so an interrupted sync may have left gaps.
    if (isWanted) yield* attach({ reset: copy.sync === "started" });
    return;
  }
  const isRejected = device.link === "StandAlone" && copy.connectAttempts >= maxConnectAttempts;
  if (device.disk === "Failed" || device.isFrozen || isRejected || !isWanted)
    return yield* detachIfUnused(copy);
  if (isInSync(device) && copy.sync === "started") return yield* completeSync();
  const primary = reportOf(status, status.primary);
  if (primary?.state !== "Primary" || primary.epoch !== status.epoch) return;
  if (isConnectingTo(primary, copy) && (copy.sync === "started" || isInSync(device))) return;
  if (copy.sync === "complete") {
    // The report is withdrawn first, which fails if the primary has just listed this copy as current.
    yield* publish(status, reportOn(node, { ...copy, sync: "none" }, status));
    yield* step("disconnect");
    return yield* step("save", { sync: "none" });
  }
  yield* connect(primary, copy, { isStale: true });
}

/** Continues without the peer. The compare-and-swap decides a race with a peer that is taking over. */
function* serveAlone(node: string, status: ReplicationStatus): Steps {
  // While the copies are connected, this disk can still fail and miss writes that the peer's disk acknowledges.
  yield* step("disconnect");
  const { device, sync } = (yield* step("observe")) ?? {};
  if (device === undefined || device.disk === "Failed") return;
  // From the commit on, this copy is trusted even after a power cut.
  if (device.role === "Secondary") yield* step("flush");
  if (sync === "started") yield* step("save", { sync: "none" });
  if (!(yield* commitOnly(node, status))) return;
  yield* step("disarm");
  yield* step("promote", { force: device.disk === "Inconsistent" });
}

/**
 * Makes `primary` the only current copy. Returns false if the datastore was restored or recovered meanwhile, because
 * the compare-and-swap then proves nothing.
 */
export function* commitOnly(primary: string, status: ReplicationStatus): Steps<boolean> {
  const known = { epoch: status.epoch + 1, primary, current: [primary] };
  const secondary = primary === status.primary ? status.secondary : status.primary;
  const forcedEpoch = status.forcedEpoch === status.epoch ? known.epoch : undefined;
  yield* step("writeStatus", { ...status, ...known, secondary, forcedEpoch });
  if ((yield* step("readDatastoreId")) !== status.datastoreId) return false;
  if ((yield* step("observe")) !== undefined) yield* step("save", { known });
  return true;
}

/** Connects the primary to its stale secondary, and lists that copy as current once it has caught up. */
function* rebuildSecondary(node: string, status: ReplicationStatus, copy: LocalCopy): Steps {
  const secondary = reportOf(status, status.secondary);
  if (secondary?.address === undefined || mustStopAlone(status, copy)) {
    if (copy.device?.link !== "StandAlone") yield* step("disconnect");
    return;
  }
  if (!isConnectingTo(secondary, copy)) {
    // The device may still be armed, and then freezes here. The next run must see that: a new connection would resume
    // I/O without a commit, and without a generation identifier that tells the former peer's data from the new data.
    if (copy.device?.link !== "StandAlone") return yield* step("disconnect");
    return yield* connect(secondary, copy, { isStale: false });
  }
  if (!isInSync(copy.device) || secondary.state !== "Synced" || secondary.epoch !== status.epoch) return;
  yield* step("seal");
  yield* step("arm");
  // Writes did not wait for the peer until now, and the connection may have been lost just before.
  if (!isInSync((yield* step("observe"))?.device)) return;
  // Save first: from the commit on, the peer may take over, and a verification must know to ask it.
  const known = { epoch: status.epoch + 1, primary: node, current: [node, secondary.node] };
  yield* step("save", { known, isAbandoned: false });
  yield* step("writeStatus", { ...status, ...known, forcedEpoch: undefined });
}

function* completeSync(): Steps {
  yield* step("seal");
  if (!isInSync((yield* step("observe"))?.device)) return;
  yield* step("flush");
  yield* step("save", { sync: "complete" });
}

function* attach(options: { reset: boolean }): Steps {
  // A reset must be repeated if it is interrupted, whereas "complete" must be gone before the device is back.
  if (!options.reset) yield* step("save", { sync: "none", isAbandoned: false });
  yield* step("attach", options);
}

/** The controller deletes the pods of a failed copy, but they cannot exit while their I/O is frozen. */
function* detachIfUnused({ device, hasPods }: LocalCopy): Steps {
  if (device?.role !== "Primary" || !hasPods) yield* step("detach");
  else if (device.isFrozen) yield* step("demote");
}

function* connect(
  { node, address = "" }: CopyReport,
  { bootId }: LocalCopy,
  options: { isStale: boolean },
): Steps {
  yield* step("disconnect");
  const sync = options.isStale ? "started" : "none";
  const writeThroughBootId = (yield* step("applyWriteThrough")) ? bootId : undefined;
  yield* step("save", { peer: { node, address }, sync, hasMissedWrites: false, writeThroughBootId });
  yield* step("connect", options);
}

/** Writes the node's report if it has changed, and returns the resulting status. */
function* publish(status: ReplicationStatus, report: CopyReport): Steps<ReplicationStatus> {
  const old = reportOf(status, report.node);
  if (old !== undefined && canonicalJson(old) === canonicalJson(report)) return status;
  const others = status.copies.filter(({ node }) => node !== report.node);
  const updated = { ...status, copies: [...others, report].sort((a, b) => (a.node < b.node ? -1 : 1)) };
  yield* step("writeStatus", updated);
  return updated;
}

function reportOn(
  node: string,
  copy: LocalCopy | undefined,
  { epoch, primary, forcedEpoch }: ReplicationStatus,
): CopyReport {
  if (copy === undefined) return { node, state: "Missing", epoch };
  const address = copy.mustDetach && node !== primary ? undefined : copy.address;
  const { device, hasPods, isMounted, failures } = copy;
  // Without an error, `volumes promote` would take this copy for available, and refuse.
  const needsForce = node === primary && device?.disk === "Inconsistent" && forcedEpoch !== epoch;
  const error = copy.error ?? (needsForce ? "its data is inconsistent" : undefined);
  const state = stateOf(copy);
  const inUse = device?.role === "Primary" && (hasPods || isMounted);
  const syncedPercent = state === "Syncing" ? copy.syncedPercent : undefined;
  const writeThrough = copy.writeThroughBootId !== undefined || undefined;
  // An incomplete sync changes the image without making it any more recent.
  const isConsistent =
    device === undefined ? copy.known !== undefined && copy.sync !== "started" : device.disk === "UpToDate";
  const lastWriteTime = state === "Idle" && isConsistent ? copy.lastWriteTime : undefined;
  return { node, state, epoch, address, inUse, writeThrough, lastWriteTime, syncedPercent, failures, error };
}

function stateOf({ device, sync }: LocalCopy): CopyState {
  if (device === undefined) return "Idle";
  if (device.disk === "Failed") return "Failed";
  if (device.role === "Primary") return "Primary";
  if (sync === "complete" && device.disk === "UpToDate") return "Synced";
  return device.link === "Syncing" || device.link === "Connected" ? "Syncing" : "Idle";
}

/** A device that has vanished without a reboot does not qualify: DRBD hides a failed secondary once it is disconnected. */
function hasSurvivedReboot({
  device,
  sync,
  hasMissedWrites,
  writeThroughBootId,
  bootId,
}: LocalCopy): boolean {
  const hasAllWrites = sync === "complete" && writeThroughBootId !== undefined && !hasMissedWrites;
  return hasAllWrites && device === undefined && writeThroughBootId !== bootId;
}

/** A current secondary is idle only after a restart. */
function isIdle(status: ReplicationStatus, node: string): boolean {
  const report = reportOf(status, node);
  return report?.state === "Idle" && report.epoch === status.epoch;
}

/** Detects a datastore that went back in time but kept its ID, as an external etcd does when it is restored. */
export function isRewound(
  node: string,
  { epoch, current }: ReplicationStatus,
  { known }: LocalCopy,
): boolean {
  // A primary that serves alone saves the next epoch before it commits it.
  const maxEpoch = current.length === 1 && current[0] === node ? epoch + 1 : epoch;
  return known !== undefined && known.epoch > maxEpoch;
}

/** A stale secondary cannot take over, so the volume waits for this host instead of moving to a copy that differs. */
function mustStopAlone(status: ReplicationStatus, { isShuttingDown }: LocalCopy): boolean {
  return isShuttingDown && mustKeepPrimary(status);
}

function isRetiring(report: CopyReport | undefined): boolean {
  return report?.state === "Synced" && report.address === undefined;
}

function isInSync(device: DeviceState | undefined): boolean {
  return device?.link === "Connected" && device.disk === "UpToDate" && device.peerDisk === "UpToDate";
}

function isConnectingTo({ node, address }: CopyReport, { device, peer }: LocalCopy): boolean {
  return device?.link !== "StandAlone" && peer?.node === node && peer.address === address;
}

function copySetOf({ epoch, primary, current }: CopySet): CopySet {
  return { epoch, primary, current };
}
