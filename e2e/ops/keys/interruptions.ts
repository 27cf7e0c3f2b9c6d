/**
 * Injects a fault in a chosen phase of a key rotation. Most phases last less than a second, so the test holds the
 * rotation: it waits for a follower that is online but cannot write its keys. Two followers take turns, each for one phase.
 */
import assert from "node:assert/strict";
import type { TestContext } from "node:test";
import { readTrust } from "#cluster/pki/key-state.ts";
import { isBefore, phases } from "#cluster/pki/phases.ts";
import type { Phase, Position } from "#cluster/pki/phases.ts";
import { waitFor } from "../../harness/harness.ts";
import type { Cluster } from "./cluster.ts";
import { assertKeysReplaced, readKeys } from "./inventory.ts";

export const faults = ["the leader is killed", "all power is cut"] as const;
type Fault = (typeof faults)[number];

const pki = "/var/lib/trivet/pki";

/** Needs three control-plane nodes. Only a routine rotation has the phase `refresh`; the others are immediate. */
export async function interruptRotation(
  t: TestContext,
  cluster: Cluster,
  fault: Fault,
  phase: Phase,
): Promise<void> {
  const { lab } = cluster;
  const servers = cluster.nodes("control-plane");
  const leader = await waitFor("high availability", async () => {
    const { highAvailability } = await cluster.status();
    return highAvailability.enabled && servers.includes(highAvailability.leader) && highAvailability.leader;
  });
  const followers = servers.filter((node) => node !== leader) as [string, string];
  const keys = await readKeys(cluster);
  const generation = (await cluster.rotation()).position.generation + 1;
  const target = { generation, phase, isImmediate: phase !== "refresh" };
  t.after(async () => {
    for (const node of cluster.nodes()) await lab.start(node);
    for (const node of followers) await unblock(cluster, node);
  });

  await cluster.underWrites(async () => {
    await block(cluster, followers[0]);
    const flags = target.isImmediate ? ["--immediate"] : [];
    const rotate = () => cluster.trivet(followers[1], "rotate-keys", "--yes", ...flags);
    const outcome = rotate().then(() => "succeeded", String);
    const blocked = await advanceTo(cluster, target, followers).catch(async (cause: unknown) => {
      throw new Error(
        `the command's outcome: ${await Promise.race([outcome, Promise.resolve("none yet")])}`,
        { cause },
      );
    });

    const isPowerCut = fault === "all power is cut";
    const victims = isPowerCut ? cluster.nodes() : [(await cluster.status()).highAvailability.leader];
    // Stop all nodes first, so that none sees another one fail.
    for (const node of victims) await lab.pause(node);
    for (const node of victims) await lab.kill(node, { power: isPowerCut });
    for (const node of servers) {
      const { position } = readTrust(cluster.dataDir(node));
      if (node === blocked) assert.ok(isBefore(position, target), `the fault missed the phase ${phase}`);
      else assert.deepEqual(position, target);
    }

    const faultMs = Date.now();
    if (!victims.includes(blocked)) await unblock(cluster, blocked);
    // The command must succeed while the leader is off.
    if (!victims.includes(followers[1])) assert.equal(await outcome, "succeeded");
    for (const node of victims) await lab.start(node);
    await cluster.waitForGeneration(generation);
    t.diagnostic(`all nodes had the new keys ${Date.now() - faultMs} ms after the fault`);
    // The cluster has finished without the interrupted command, so repeating it only prints the report.
    if (victims.includes(followers[1]))
      assert.match(await rotate(), new RegExp(`generation ${generation}\\)`));
  });
  await assertKeysReplaced(cluster, keys);
}

/** Returns the blocked node, which is one phase behind the other control-plane nodes. */
async function advanceTo(
  cluster: Cluster,
  target: Position,
  [blocked, free]: [string, string],
): Promise<string> {
  const { generation, isImmediate } = target;
  for (const phase of phases.filter((each) => each !== "refresh" || !isImmediate)) {
    await waitFor(`the phase ${phase}`, async () => {
      const { nodes } = await cluster.rotation(free);
      for (const { name, role, position } of nodes)
        if (role === "control-plane" && name !== blocked)
          assert.deepEqual(position, { generation, phase, isImmediate }, JSON.stringify(nodes));
      return true;
    });
    if (phase === target.phase) break;
    await block(cluster, free);
    await unblock(cluster, blocked);
    [blocked, free] = [free, blocked];
  }
  return blocked;
}

/** Makes the node's keys read-only, until `unblock` or the next boot. */
async function block({ lab }: Cluster, node: string): Promise<void> {
  await lab.mustRun(node, ["mount", "--bind", "-o", "ro", pki, pki]);
}

async function unblock({ lab }: Cluster, node: string): Promise<void> {
  await lab.mustRun(node, ["sh", "-c", `! mountpoint -q ${pki} || umount --lazy ${pki}`]);
}
