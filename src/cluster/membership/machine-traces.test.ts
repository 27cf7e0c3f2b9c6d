/** Whatever happens to a cluster, it never understates what a machine has held, and never takes one machine for another. */
import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "#lib/testing/fast-check.test-support.ts";
import { createRequest } from "#cluster/pki/certificates.ts";
import { recordLockOuts } from "#cluster/pki/machine-records.ts";
import { machinePrefix } from "#cluster/pki/machines.ts";
import type { Machine } from "#cluster/pki/machines.ts";
import { credentialPrefix, readCredential } from "#cluster/pki/node-credentials.ts";
import { initialPosition } from "#cluster/pki/phases.ts";
import type { RotationOptions } from "#cluster/rotation/options.ts";
import { listParticipants } from "#cluster/rotation/participants.ts";
import { readReports, writeReport } from "#cluster/rotation/records.ts";
import { writeStored } from "#cluster/state/stored-json.ts";
import type { NodeRole } from "#cluster/state/token.ts";
import { epochOf } from "#datastore/replica/peers/revocations.ts";
import type { Client } from "#kube/client/types.ts";
import { surveyMachines } from "./machine-traces.ts";
import { backfillMachines } from "./machines-migration.ts";
import { admin, createTestCluster } from "./management.test-support.ts";

const { request: certificateRequest } = await createRequest("n2");
const roles = ["control-plane", "witness", "worker"] as const;

test("no sequence of events makes the cluster understate what a machine has held", async () => {
  const events = [
    ...roles,
    "remove",
    "remove without a record",
    "recover",
    "delete Node",
    "migrate",
    "upgrade",
  ] as const;
  await fc.assert(
    fc.property(fc.array(fc.constantFrom(...events), { minLength: 4, maxLength: 8 }), async (sequence) => {
      const cluster = await setUp();
      const history: NodeRole[] = [];
      for (const event of sequence) {
        if (event === "remove") await cluster.remove().catch(ignore(/^Error: 404/));
        else if (event === "remove without a record") await cluster.removeWithoutRecord();
        else if (event === "recover") cluster.members.length = 1;
        else if (event === "delete Node") cluster.state.nodes = [];
        else if (event === "migrate") await backfillMachines(cluster.options);
        else if (event === "upgrade") await writeStored(cluster.backend, `${machinePrefix}n2`, undefined);
        else await cluster.join(event).then(() => history.push(event), ignore(/^Error: 409/));
        const machines = await cluster.machines();
        assert.ok(machines.length > 0 || history.length === 0, "a machine was forgotten");
        const held = machines.at(-1)?.held ?? "control-plane";
        assert.ok(
          held === "control-plane" || history.every((role) => role === held),
          `${held} after ${history.join()}`,
        );
        const participant = (await cluster.participants()).find(({ name }) => name === "n2");
        assert.equal(participant?.role ?? history.at(-1), history.at(-1));
      }
    }),
    {
      numRuns: 40,
      examples: [[["control-plane", "recover"]], [["control-plane", "remove", "upgrade", "worker"]]],
    },
  );
});

for (const role of roles)
  test(`a ${role} stays on record as itself after a recovery, a removal and the reuse of its name`, async () => {
    const { join, remove, machines, members, backend } = await setUp();
    await join(role);
    members.length = 1;
    assert.deepEqual(await remove(), { removed: "n2", role, held: role });
    await join("control-plane", { address: "10.0.0.3" });
    await assert.rejects(remove("force=true&epoch=0"), /has already been removed/);
    assert.partialDeepStrictEqual(await machines(), [
      { isCurrent: false, held: role, address: "10.0.0.2" },
      { isCurrent: true, held: "control-plane", address: "10.0.0.3" },
    ]);
    const lockedOut = async () => (await machines()).map(({ isLockedOut }) => isLockedOut === true);
    await recordLockOuts(backend, await machines(), false);
    assert.deepEqual(await lockedOut(), [role !== "control-plane", false]);
    await recordLockOuts(backend, await machines(), true);
    assert.deepEqual(await lockedOut(), [true, false]);
  });

test("a replacement inherits neither the epoch nor the rotation key of a node that was never removed", async () => {
  const { join, machines, members, backend } = await setUp();
  await join("control-plane");
  await writeReport(backend, "n2", { position: initialPosition, publicKey: "on the lost disk" });
  members.length = 1;
  await join("control-plane");
  assert.deepEqual(
    (await machines()).map(({ isCurrent }) => isCurrent),
    [false, true],
  );
  assert.ok(epochOf(await readCredential(backend, "n2")) > 0);
  assert.equal((await readReports(backend)).size, 0);
});

test("a worker at the address of a former control-plane node may be that machine", async () => {
  const { join, remove, options } = await setUp();
  await join("control-plane");
  await remove();
  await join("worker", { name: "renamed" });
  await join("worker", { name: "other", address: "10.0.0.3" });
  const held = Object.fromEntries((await surveyMachines(options)).map((each) => [each.name, each.held]));
  assert.deepEqual(held, { n1: "control-plane", n2: "control-plane", renamed: undefined, other: "worker" });
});

test("the migration records the first node, which has no other trace after a recovery, and then writes nothing", async () => {
  const { options, members, backend } = await setUp();
  await backfillMachines(options);
  const revision = await backend.readRevision();
  await backfillMachines(options);
  assert.equal(await backend.readRevision(), revision);
  members.length = 0;
  assert.partialDeepStrictEqual(await surveyMachines(options), [{ name: "n1", held: "control-plane" }]);
});

test("a Node that nothing explains is not taken for a worker", async () => {
  const { state, remove } = await setUp();
  state.nodes.push({ name: "n2", address: undefined, hasControlPlaneLabel: false, runsTrivet: true });
  assert.deepEqual(await remove(), { removed: "n2", role: "control-plane" });
});

async function setUp() {
  const cluster = await createTestCluster();
  const { call, state, members, backend, options } = cluster;
  state.nodes = [];
  const replica = { backend, status: async () => ({ members }) } as unknown as RotationOptions["replica"];
  const status = { nodeInfo: { kubeletVersion: "v1.36.0+trivet.0.5.0" } };
  const client = { list: async () => ({ items: state.nodes.map((metadata) => ({ metadata, status })) }) };
  return {
    ...cluster,
    async join(role: NodeRole, { name = "n2", address = "10.0.0.2" } = {}): Promise<void> {
      // Earlier claims of the name and the address expire.
      state.nowMs += 3_600_000;
      await call("POST", "join", {
        ...(await cluster.createJoinRequest(role)),
        name,
        address,
        certificateRequest,
      });
      if (role !== "witness")
        state.nodes.push({ name, address, hasControlPlaneLabel: false, runsTrivet: true });
    },
    remove: (query = "force=true") => call("DELETE", "nodes/n2", undefined, admin, query),
    async removeWithoutRecord(): Promise<void> {
      [members.length, state.nodes] = [1, []];
      await writeStored(backend, `${credentialPrefix}n2`, { sinceMs: ++state.nowMs });
    },
    async machines(): Promise<Machine[]> {
      const { machines } = await call<{ machines: Machine[] }>("GET", "machines", undefined, admin);
      return machines.filter(({ name }) => name === "n2");
    },
    participants: () => listParticipants(replica, client as unknown as Client),
    options,
  };
}

function ignore(expected: RegExp): (error: unknown) => void {
  return (error) => assert.match(String(error), expected);
}
