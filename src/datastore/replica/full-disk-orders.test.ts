/**
 * Gives one member of three a full disk, a partition and a power cut in every order, while the others write enough that
 * it needs a snapshot. FUZZ_RUNS=1260 tests all orders, for a leader and for a follower.
 */

import assert from "node:assert/strict";
import { test } from "node:test";
import { errorMessage } from "#lib/base/errors.ts";
import { seed } from "#lib/testing/fast-check.test-support.ts";
import { fuzzOptions } from "#lib/testing/fuzz.test-support.ts";
import { ManualWorld } from "./manual-world.test-support.ts";

const sequences = [["fill", "free"], ["partition", "heal"], ["power off", "power on"], ["write"]] as const;
type Step = (typeof sequences)[number][number];

const cases = interleavings(sequences).flatMap((steps) =>
  (["follower", "leader"] as const).map((role) => ({ role, steps })),
);
const { numRuns } = fuzzOptions(10);
/** It has no factor in common with the number of cases, so no case repeats. */
const stride = 127;

for (let run = 0; run < Math.min(numRuns, cases.length); run++) {
  const { role, steps } = cases[(Math.abs(seed) + run * stride) % cases.length]!;
  test(`a ${role} reports its full disk and rejoins: ${steps.join(", ")}`, () => runSteps(role, steps));
}

test("a member that has no space for a snapshot says so, also after a restart", () =>
  runSteps("follower", ["partition", "write", "fill", "heal", "power off", "power on", "free"]));

async function runSteps(role: "follower" | "leader", steps: readonly Step[]): Promise<void> {
  const world = new ManualWorld(6, { config: { memberId: "", keptLogBytes: 20_000 } });
  world.bootstrap();
  await world.until(() => world.leader() === 0, "a leader");
  await world.join();
  await world.join();
  await world.until(() => world.hosts.every(({ node }) => node?.status().highlyAvailable), "three voters");
  const victim = role === "leader" ? world.leader() : (world.leader() + 1) % 3;
  const other = (victim + 1) % 3;
  const host = world.hosts[victim]!;
  const acknowledged: string[] = [];
  for (const step of steps) {
    if (step === "fill" || step === "free") host.disk.full = host.state.full = step === "fill";
    else if (step === "partition") world.isolated.add(victim);
    else if (step === "heal") world.isolated.delete(victim);
    else if (step === "power on") world.start(victim);
    else if (step === "write") acknowledged.push(...(await write(world, other)));
    else {
      world.kill(victim);
      host.disk.powerCut();
      host.state.loseUnflushed();
    }
    await world.run(5000);
    if (host.node === undefined || world.isolated.has(victim)) continue;
    const request = { key: "/", end: "0", keysOnly: true };
    const read = await world.during(host.node.backend.range(request)).catch(errorMessage);
    if (typeof read === "string") {
      assert.ok(host.disk.full, `after "${step}", the member has not rejoined: ${read}`);
      assert.match(read, /disk is full/, `after "${step}", a read fails with: ${read}`);
      assert.match(host.node.status().writeProblem ?? "", /disk is full/);
      assert.equal(world.node(other).status().failuresToQuorumLoss, 0);
    } else {
      const keys = new Set(read.kvs.map(({ key }) => key));
      assert.ok(acknowledged.every((key) => keys.has(key)));
    }
  }
  await world.until(() => world.node(victim).status().failuresToQuorumLoss === 1, "high availability", 5000);
  assert.ok(world.node(victim).status().ready);
  assert.deepEqual(
    world.hosts.flatMap(({ fatal }) => fatal),
    [],
  );
}

/** Returns the acknowledged keys. A write can fail while a leader with a full disk hands over. */
async function write(world: ManualWorld, at: number): Promise<string[]> {
  const keys: string[] = [];
  for (let count = 0; count < 30; count++) {
    const put = { type: "put" as const, key: `/${count}`, value: new Uint8Array(4000) };
    await world.during(world.node(at).backend.transact({ compare: [], success: [put], failure: [] })).then(
      () => keys.push(put.key),
      () => undefined,
    );
  }
  assert.ok(keys.length >= 28, "the other members keep serving");
  return keys;
}

/** Returns every list that has the items of all sequences and keeps the order within each. */
function interleavings(lists: readonly (readonly Step[])[]): Step[][] {
  if (lists.every((list) => list.length === 0)) return [[]];
  return lists.flatMap(([first, ...rest], at) =>
    first === undefined ? [] : interleavings(lists.with(at, rest)).map((tail) => [first, ...tail]),
  );
}
