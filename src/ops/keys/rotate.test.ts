/** Runs rotations and lock-outs against a model of the cluster. */
import assert from "node:assert/strict";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import type { TestContext } from "node:test";
import type { Machine } from "#cluster/pki/machines.ts";
import { initialPosition, phases } from "#cluster/pki/phases.ts";
import type { Position } from "#cluster/pki/phases.ts";
import type { RotationStatus } from "#cluster/rotation/messages.ts";
import type { NodeRole } from "#cluster/state/token.ts";
import { Progress } from "#lib/async/progress.ts";
import { NotRunningError, StatusError } from "#lib/base/errors.ts";
import { readGoal, removeGoal } from "./goal.ts";
import type { RotationRequest } from "./goal.ts";
import { parseStatus, retryWhileUnavailable } from "./keys-client.ts";
import type { KeysClient } from "./keys-client.ts";
import { selectBlockers } from "./blockers.ts";
import { choosePlan, rotateKeys } from "./rotate.ts";

const [routine, immediate] = [{ isImmediate: false }, { isImmediate: true }];
const lockOut = (name: string, argument = name, machine?: "former" | "current"): RotationRequest => ({
  ...routine,
  lostNode: { name, argument, machine },
});

/** Advances by one phase at each query, unless n1 has an error. */
class ModelCluster implements KeysClient {
  readonly all: Machine[] = [];
  readonly events: string[] = [];
  position: Position = initialPosition;
  error: string | undefined;

  constructor() {
    for (const name of ["n1", "n2"]) this.join(name, "control-plane");
    for (const role of ["worker", "witness"] as const) this.join(role, role);
  }

  join(name: string, role: NodeRole, address = `192.0.2.${this.all.length + 1}`): void {
    this.all.push({ name, role, address, held: role, epoch: this.all.length, isCurrent: true });
  }

  async machines(): Promise<Machine[]> {
    return structuredClone(this.all);
  }

  async status(): Promise<RotationStatus> {
    const { error } = this;
    const next = error === undefined ? phases[phases.indexOf(this.position.phase) + 1] : undefined;
    const position = (this.position = { ...this.position, phase: next ?? this.position.phase });
    const nodes = this.all
      .filter(({ isCurrent }) => isCurrent)
      .map(({ name, role }) => ({
        name,
        role: role!,
        isOnline: true,
        isVoter: false,
        position,
        ...(name === "n1" && error !== undefined && { position: initialPosition, error }),
      }));
    return { position, nodes, secrets: [], blockers: [] };
  }

  start(generation: number, isImmediate: boolean): Promise<RotationStatus> {
    assert.partialDeepStrictEqual(this.position, { generation: generation - 1, phase: "done" });
    this.events.push(isImmediate ? "immediate" : "routine");
    for (const each of this.all) each.isLockedOut ||= !each.isCurrent;
    this.position = { generation, phase: "accept", isImmediate };
    return this.status();
  }

  async removeNode(name: string, epoch?: number): ReturnType<KeysClient["removeNode"]> {
    const machine = this.all.findLast((each) => each.name === name && each.epoch === (epoch ?? each.epoch));
    if (!machine?.isCurrent) return machine ? "already removed" : "unknown";
    machine.isCurrent = false;
    this.events.push(`remove ${name}`);
    return "removed";
  }
}

const cases: [title: string, running: RotationRequest | undefined, RotationRequest, events: string[]][] = [
  ["a rotation is routine by default", undefined, routine, ["routine"]],
  ["a rotation in progress is followed", routine, routine, []],
  ["a routine rotation does not count as an immediate one", routine, immediate, ["immediate"]],
  ["a control-plane node is locked out immediately", undefined, lockOut("n2"), ["remove n2", "immediate"]],
  ["a worker's lock-out is routine", undefined, lockOut("worker"), ["remove worker", "routine"]],
  ["a witness's lock-out is routine", undefined, lockOut("witness"), ["remove witness", "routine"]],
  [
    "a lock-out needs a rotation that starts after the removal",
    immediate,
    lockOut("n2"),
    ["remove n2", "immediate"],
  ],
];
for (const [title, running, request, events] of cases)
  test(title, async (t) => {
    const { cluster, run } = setUp(t);
    if (running) cluster.position = { generation: 2, phase: "accept", ...running };
    await run(request);
    assert.deepEqual([cluster.events, cluster.position.phase], [events, "done"]);
  });

test("an interrupted command resumes, even if the cluster has finished, and the next one rotates again", async (t) => {
  for (const phase of ["sign", "done"] as const)
    for (const [first, again] of [
      [routine, routine],
      [lockOut("n2"), lockOut("n2")],
      [lockOut("worker", "192.0.2.3"), lockOut("192.0.2.3")],
    ] as const) {
      const { cluster, run, interrupt } = setUp(t);
      await interrupt(first, phase);
      await run(again);
      assert.partialDeepStrictEqual(cluster.position, { generation: 2, phase: "done" });
      await run(first);
      assert.equal(cluster.position.generation, 3);
    }
});

test("an interrupted command does not stand in for a later or stricter one", async (t) => {
  const { cluster, run, interrupt } = setUp(t);
  async function assertRotates(...command: Parameters<typeof run>): Promise<void> {
    const { generation } = cluster.position;
    await run(...command);
    assert.equal(cluster.position.generation, generation + 1);
  }
  await interrupt(routine);
  await assertRotates(immediate);
  await interrupt(immediate);
  await assertRotates(immediate, Date.now() + 25 * 3_600_000);
  await interrupt(immediate);
  await cluster.removeNode("worker");
  await assertRotates(lockOut("worker"));
  await interrupt(lockOut("n2"));
  cluster.join("n2", "worker");
  await assertRotates(lockOut("n2", "n2", "current"));
  await cluster.removeNode("witness");
  cluster.join("witness", "worker");
  await interrupt(lockOut("witness", "witness", "current"));
  await assertRotates(lockOut("witness", "witness", "former"));
});

test("a lock-out never removes a replacement that has the lost machine's name or address, unless it is told to", async (t) => {
  for (const [name, argument] of [
    ["n2", "n2"],
    ["new", "192.0.2.2"],
  ] as const) {
    const { cluster, run, interrupt } = setUp(t);
    await assert.rejects(run(lockOut("n2", "n2", "former")), /no record of a former machine/);
    await cluster.removeNode("n2");
    await assert.rejects(run(lockOut("n2", "n2", "current")), /has already been removed/);
    cluster.join(name, "worker", "192.0.2.2");
    await assert.rejects(
      run(lockOut(name, argument)),
      /--machine former +n2 \(control-plane.*\n.*--machine current/,
    );
    await interrupt(lockOut(name, argument, "former"));
    await run(lockOut(name, argument));
    assert.deepEqual(cluster.events, ["remove n2", "immediate"]);
    await run(lockOut(name, argument));
    assert.deepEqual(cluster.events.slice(2), [`remove ${name}`, "routine"]);
  }
});

test("a node locks out the machine whose name it has taken, but not itself", async (t) => {
  const { cluster, run } = setUp(t);
  await assert.rejects(run(lockOut("n1")), /cannot lock itself out/);
  await cluster.removeNode("n1");
  cluster.join("n1", "control-plane");
  await assert.rejects(run(lockOut("n1")), /--machine former[^\n]*$/);
  await run(lockOut("n1", "n1", "former"));
  assert.deepEqual(cluster.events, ["remove n1", "immediate"]);
});

test("a worker that may have held more is locked out immediately", async (t) => {
  const { cluster, run } = setUp(t);
  cluster.all.find(({ name }) => name === "worker")!.held = undefined;
  await run(lockOut("worker"));
  assert.deepEqual(cluster.events, ["remove worker", "immediate"]);
});

test("a node that was removed earlier can be locked out, but a misspelled name rotates nothing", async (t) => {
  const { cluster, run } = setUp(t);
  await assert.rejects(run(lockOut("n22")), /there is no node "n22"/);
  await cluster.removeNode("n2");
  await run(lockOut("n2"));
  assert.deepEqual(cluster.events, ["remove n2", "immediate"]);
});

test("calls outlast restarts and retired certificates, but not a refusal", async () => {
  const errors = [
    new NotRunningError("down"),
    new StatusError("Unauthorized", "old"),
    new StatusError("Conflict", "too old"),
  ];
  await assert.rejects(
    retryWhileUnavailable(() => Promise.reject(errors.shift()), 60_000),
    /too old/,
  );
});

test("an unreported node and a running upgrade are blockers, unless their node is being locked out", () => {
  const blockers = ["new", "lost"].map((node) => ({ node, message: `${node} has no report` }));
  const during = (node: string, isRunning: boolean) =>
    selectBlockers({ blockers }, { node, isRunning }, "lost");
  assert.match(during("n1", true).join(), /^an upgrade is running/);
  assert.deepEqual(
    [during("lost", true), during("n1", false)],
    [["new has no report"], ["new has no report"]],
  );
});

function setUp(t: TestContext) {
  const dataDir = mkdtempSync(join(tmpdir(), "trivet-keys-"));
  t.after(() => rmSync(dataDir, { recursive: true }));
  const cluster = new ModelCluster();
  const options = {
    dataDir,
    client: cluster,
    timeoutMs: 0,
    progress: new Progress(() => undefined, Date.now),
  };
  async function run(request: RotationRequest, nowMs = Date.now()): Promise<void> {
    const facts = { status: await cluster.status(), machines: await cluster.machines(), self: "n1" };
    await rotateKeys(options, choosePlan(request, facts, readGoal(dataDir), nowMs));
    removeGoal(dataDir);
  }
  /** Lets the command time out, and the cluster continue to `phase`. */
  async function interrupt(request: RotationRequest, phase: Position["phase"] = "done"): Promise<void> {
    cluster.error = "the disk is full";
    await assert.rejects(run(request), /waiting for n1 \(the disk is full\).*run the same command again/);
    cluster.error = undefined;
    cluster.position = { ...cluster.position, phase };
  }
  return { cluster, run, interrupt };
}

test("the status of a node of the previous release is understood", () => {
  const blockers = [{ node: "n2", message: "n2 has no report" }];
  const common = { position: initialPosition, nodes: [], secrets: [] };
  for (const name of ["obstacles", "blockers"])
    assert.deepEqual(parseStatus({ ...common, [name]: blockers }), { ...common, blockers });
});
