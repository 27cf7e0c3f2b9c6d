/** Pins the order of steps in races that are rare in `sim/replication`, which tests the protocol as a whole. */
import assert from "node:assert/strict";
import { test } from "node:test";
import type { CopyReport, ReplicationStatus } from "#kube/kinds/storage/replicated-volume.ts";
import { reconcileCopy } from "./copy.ts";
import type { DeviceState, LocalCopy, Step } from "./steps.ts";
import { initialStatus } from "./verification.ts";

interface Situation {
  status?: Partial<ReplicationStatus>;
  copy?: Partial<LocalCopy>;
  device?: Partial<DeviceState>;
}

/** Returns the changes that the node makes after its report. By default, "a" is the only current node, and in sync with "b". */
function changesOf(node: "a" | "b", situation: Situation): string {
  const [report, ...changes] = stepsOf(node, situation).map(({ name }) => name);
  assert.equal(report, "writeStatus");
  return changes.join(" ");
}

function stepsOf(node: "a" | "b", situation: Situation): Step[] {
  const status: ReplicationStatus = {
    ...initialStatus("a"),
    datastoreId: "id",
    secondary: "b",
    nodes: ["a", "b"],
    copies: [
      { node: "a", state: "Primary", epoch: 0, address: "a" },
      { node: "b", state: "Synced", epoch: 0, address: "b" },
    ],
    ...situation.status,
  };
  const role = node === "a" ? "Primary" : "Secondary";
  const copy: LocalCopy = {
    address: node,
    bootId: "this boot",
    sync: node === "a" ? "none" : "complete",
    device: {
      role,
      disk: "UpToDate",
      peerDisk: "UpToDate",
      link: "Connected",
      isFrozen: false,
      ...situation.device,
    },
    isAbandoned: false,
    hasPods: false,
    isMounted: false,
    mustDetach: false,
    isShuttingDown: false,
    hasWaitedForPeer: false,
    connectAttempts: 0,
    ...situation.copy,
  };
  const reads: Record<string, unknown> = { readStatus: status, readDatastoreId: "id", observe: copy };
  const changes: Step[] = [];
  const steps = reconcileCopy(node);
  for (let next = steps.next(); !next.done; next = steps.next(reads[next.value.name]))
    if (!(next.value.name in reads)) changes.push(next.value);
  return changes;
}

const moving = { current: ["a", "b"], desiredPrimary: "b" };
const frozen = { link: "Connecting", peerDisk: "Unknown", isFrozen: true } as const;
const servesAlone = "disconnect writeStatus save disarm promote";

test("a takeover disconnects and flushes before it commits", () => {
  assert.equal(changesOf("b", { status: moving }), "disconnect flush writeStatus save disarm promote");
});

test("a frozen primary competes with a takeover only if it has pods", () => {
  assert.equal(changesOf("a", { status: moving, device: frozen }), "");
  assert.equal(changesOf("a", { status: moving, device: frozen, copy: { hasPods: true } }), servesAlone);
});

test("a secondary that shuts down stays connected until the primary has dropped it", () => {
  const [current, copy] = [["a", "b"], { mustDetach: true }];
  assert.equal(changesOf("b", { status: { current }, copy }), "");
  const copies = [{ node: "b", state: "Synced", epoch: 0 } as const];
  assert.equal(changesOf("a", { status: { current, copies } }), servesAlone);
  assert.equal(changesOf("a", { status: { copies } }), "disconnect");
  assert.equal(changesOf("b", { copy }), "detach");
  assert.equal(changesOf("b", { copy: { ...copy, device: undefined } }), "");
});

test("a primary that shuts down leaves a differing copy stale, so that it cannot take over", () => {
  const conditions = [{ type: "CopiesMatch", status: "False" }];
  const [status, copy] = [
    { current: ["a", "b"], conditions },
    { isShuttingDown: true, peer: { node: "b", address: "b" } },
  ];
  assert.equal(changesOf("a", { status, copy }), servesAlone);
  assert.equal(changesOf("a", { status: { conditions }, copy }), "disconnect");
  assert.equal(changesOf("a", { status }), "");
  for (const change of [{ conditions: [] }, { unreadableOn: "a" }, { switchEpoch: 0 }])
    assert.equal(changesOf("a", { status: { ...status, ...change }, copy }), "");
});

test("a failed primary stops writing to a stale peer without waiting for its pods", () => {
  assert.equal(changesOf("a", { device: { disk: "Failed" }, copy: { hasPods: true } }), "disconnect");
});

test("a primary that fails while it is frozen does not hand over, and releases its pods", () => {
  const device = { ...frozen, disk: "Failed" } as const;
  assert.equal(changesOf("a", { status: moving, device }), "");
  assert.equal(changesOf("a", { device, copy: { hasPods: true } }), "disconnect demote");
});

test("a restarted primary that has recorded a disk error hands over, however long its peer takes", () => {
  const status = { current: ["a", "b"] };
  const copy = { device: undefined, hasWaitedForPeer: true };
  assert.equal(changesOf("a", { status, copy }), "save attach");
  assert.equal(changesOf("a", { status, copy: { ...copy, hasMissedWrites: true } }), "writeStatus save");
});

const rebooted = { device: undefined, writeThroughBootId: "an earlier boot" };

test("a rebooted write-through secondary stays current, and attaches only in order to take over", () => {
  const primary = { node: "a", state: "Idle", epoch: 0 } as const;
  const changesFor = (report: CopyReport) =>
    changesOf("b", { status: { current: ["a", "b"], copies: [report] }, copy: rebooted });
  assert.equal(changesFor(primary), "");
  assert.equal(changesFor({ ...primary, state: "Missing" }), "attach");
  assert.equal(changesFor({ ...primary, failures: 1 }), "attach");
  assert.equal(changesOf("b", { status: moving, copy: rebooted }), "attach");
});

test("a secondary that may have lost writes retires", () => {
  for (const change of [
    { writeThroughBootId: undefined },
    { writeThroughBootId: "this boot" },
    { hasMissedWrites: true },
  ])
    assert.equal(changesOf("b", { status: moving, copy: { ...rebooted, ...change } }), "writeStatus save");
});

test("a primary does not wait for a rebooted secondary", () => {
  const status = { ...moving, copies: [{ node: "b", state: "Idle" as const, epoch: 0 }] };
  assert.equal(changesOf("a", { status, copy: rebooted }), "save attach");
  assert.equal(changesOf("a", { status, device: frozen }), servesAlone);
});

test("a primary never connects to another node while it may be frozen", () => {
  const copy = { peer: { node: "c", address: "c" } };
  assert.equal(changesOf("a", { copy }), "disconnect");
  assert.equal(changesOf("a", { copy, device: { ...frozen, link: "StandAlone" } }), servesAlone);
});

test("a stale copy withdraws its report before it gives up its synced state", () => {
  assert.equal(changesOf("b", { device: { link: "Connecting" } }), "writeStatus disconnect save");
});

test("a deposed primary disconnects before it is demoted", () => {
  assert.equal(changesOf("a", { status: { primary: "b", current: ["b"] } }), "disconnect demote detach");
});

test("a copy with an interrupted sync is distrusted after a recovery has lost its forced promotion", () => {
  const attach = stepsOf("a", { copy: { sync: "started", device: undefined } }).at(-1);
  assert.deepEqual(attach, { name: "attach", args: [{ reset: true }] });
  const device = { role: "Secondary", disk: "Inconsistent", link: "StandAlone" } as const;
  assert.equal(changesOf("a", { device }), "");
  assert.match(JSON.stringify(stepsOf("a", { device })), /"error":"its data is inconsistent"/);
  assert.doesNotMatch(JSON.stringify(stepsOf("a", { device, status: { forcedEpoch: 0 } })), /"error"/);
});
