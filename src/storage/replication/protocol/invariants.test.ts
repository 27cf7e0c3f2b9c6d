/** Checks that broken runs of the protocol trip its assertions, and that no input does. */
import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "#lib/testing/fast-check.test-support.ts";
import type { ReplicationStatus } from "#kube/kinds/storage/replicated-volume.ts";
import { commitOnly, reconcileCopy } from "./copy.ts";
import { withInvariants } from "./invariants.ts";
import { releaseCopy } from "./release.ts";
import { step } from "./steps.ts";
import type { Steps } from "./steps.ts";
import { initialStatus } from "./verification.ts";

const pair = { ...initialStatus("a"), datastoreId: "id", current: ["a", "b"] };
const alone = { ...pair, current: ["a"] };
const write = (change: Partial<ReplicationStatus>) => step("writeStatus", { ...pair, ...change });

/** Each run is named after the assertion that must stop it. The node's device is frozen. */
const brokenRuns: [message: string, node: string, status: ReplicationStatus, run: () => Steps<unknown>][] = [
  ["a node serves alone only after it has committed that", "a", pair, () => step("disarm")],
  [
    "a node serves alone only after it has committed that",
    "a",
    alone,
    () => step("promote", { force: false }),
  ],
  [
    "a copy's metadata is reset only after an interrupted sync",
    "a",
    alone,
    () => step("attach", { reset: true }),
  ],
  ["a current copy is never overwritten", "a", alone, () => step("connect", { isStale: true })],
  ["two current copies never connect", "a", pair, () => step("connect", { isStale: false })],
  ["a frozen device never connects", "a", alone, () => step("connect", { isStale: false })],
  [
    "a node changes only a verified copy set",
    "a",
    { ...pair, datastoreId: "old" },
    () => commitOnly("b", pair),
  ],
  ["each copy set has the next epoch", "a", pair, () => write({ current: ["a"] })],
  ["only a current node changes the copy set", "b", alone, () => commitOnly("a", alone)],
  ["only an administrator promotes a stale copy", "a", alone, () => commitOnly("b", alone)],
  ["a second copy becomes current only once it is sealed and armed", "a", alone, () => write({ epoch: 1 })],
  ["a node disconnects before it continues alone", "b", pair, () => commitOnly("b", pair)],
];

test("a run that breaks a rule ends before that step", () => {
  for (const [message, node, status, run] of brokenRuns) {
    function* broken(): Steps {
      for (const name of ["readStatus", "readDatastoreId", "observe"] as const) yield* step(name);
      yield* run();
    }
    const steps = withInvariants(node, broken());
    for (const result of [undefined, status, "id"]) steps.next(result);
    assert.throws(() => steps.next({ device: { isFrozen: true } }), { name: "AssertionError", message });
  }
});

test("no status and no state of a copy trips an assertion, even if they contradict each other", async () => {
  const node = fc.constantFrom("a", "b", "c");
  const epoch = fc.integer({ min: 0, max: 1 });
  const optional = <T>(value: fc.Arbitrary<T>) => fc.option(value, { nil: undefined });
  const datastoreId = fc.constantFrom("id", "id", "id", "id", "other");
  const disk = fc.constantFrom("UpToDate", "UpToDate", "UpToDate", "Inconsistent", "Failed");
  const state = fc.constantFrom("Primary", "Synced", "Synced", "Syncing", "Idle", "Failed", "Missing");
  const reportOf = (name: string) =>
    fc.record({ node: fc.constant(name), state, epoch, address: optional(fc.constant(name)) });
  const status = fc.record({
    epoch,
    primary: node,
    current: fc.array(node, { maxLength: 3 }),
    datastoreId,
    forcedEpoch: optional(epoch),
    secondary: optional(node),
    desiredPrimary: optional(node),
    nodes: fc.array(node, { maxLength: 3 }),
    copies: fc.tuple(reportOf("a"), reportOf("b"), reportOf("c")),
  });
  const device = fc.record({
    role: fc.constantFrom("Primary", "Secondary"),
    disk,
    peerDisk: disk,
    link: fc.constantFrom("Connected", "Connected", "StandAlone", "Connecting", "Syncing"),
    isFrozen: fc.boolean(),
  });
  const copy = fc.record({
    device: optional(device),
    peer: node.map((name) => ({ node: name, address: name })),
    sync: fc.constantFrom("none", "started", "complete"),
    writeThroughBootId: optional(fc.constant("earlier")),
    hasMissedWrites: fc.boolean(),
    hasPods: fc.boolean(),
    hasWaitedForPeer: fc.boolean(),
  });
  const twice = <T>(value: fc.Arbitrary<T>) => fc.tuple(value, value);
  const protocol = fc.constantFrom<(node: string) => Steps<unknown>>(
    reconcileCopy,
    reconcileCopy,
    releaseCopy,
  );
  const seen = new Set<string>();
  await fc.assert(
    fc.property(protocol, status, twice(datastoreId), twice(optional(copy)), (run, stored, ids, copies) => {
      const results: Record<string, unknown[]> = {
        readStatus: [stored],
        readDatastoreId: [...ids],
        observe: [...copies],
      };
      const steps = run("a");
      for (let next = steps.next(); !next.done; next = steps.next(results[next.value.name]?.shift()))
        seen.add(next.value.name);
    }),
    { numRuns: Number(process.env["FUZZ_RUNS"] ?? 10_000) },
  );
  for (const name of ["attach", "connect", "arm", "disarm", "promote"]) assert.ok(seen.has(name), name);
});
