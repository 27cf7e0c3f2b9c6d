/** Writes histories with wrong clocks that no leader has corrected, as in a small cluster. */
import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "#lib/testing/fast-check.test-support.ts";
import { StatusError } from "#lib/base/errors.ts";
import type { Operation } from "#lib/backend/backend.ts";
import { forkStore } from "./fork.ts";
import { Store } from "./store.ts";
import { openDatabase } from "./tables.ts";

const startMs = 1_700_000_000_000;
const lengthMs = 400_000;
const renewMs = 20_000;
const dayMs = 86_400_000;

interface Write {
  atMs: number;
  node: number;
  type: "create" | "update" | "renew";
}

/** The clock of node 0 is off by `offsetMs` during this period. */
interface Fault {
  fromMs: number;
  forMs: number;
  offsetMs: number;
}

interface Scenario {
  /** When each node first renews its Lease. */
  phasesMs: number[];
  writes: Write[];
  compactedMs: number;
  askedMs: number;
}

const times = fc.noBias(fc.nat(lengthMs - 1));
const scenarios = (minNodes: number, maxNodes: number) =>
  fc.record<Scenario>({
    phasesMs: fc.array(fc.nat(renewMs - 1), { minLength: minNodes, maxLength: maxNodes }),
    writes: fc.array(fc.record({ atMs: times, node: fc.nat(2), type: fc.constantFrom("create", "update") }), {
      maxLength: 60,
      size: "max",
    }),
    compactedMs: fc.nat(100_000),
    askedMs: times,
  });
const offsets = fc.constantFrom(60_000, 200_000, dayMs).chain((ms) => fc.constantFrom(ms, -ms));

test("with right clocks, every time within the history gives its state", async () => {
  await fc.assert(
    fc.property(scenarios(1, 3), (scenario) => {
      fc.pre(scenario.askedMs > scenario.compactedMs + renewMs);
      assert.equal(restore(scenario), "right");
    }),
  );
});

test("whichever of several clocks is wrong, a time gives its state or a refusal", async () => {
  const faults = fc.record({
    fromMs: fc.integer({ min: -renewMs, max: lengthMs - renewMs }),
    forMs: times.map((ms) => ms + renewMs),
    offsetMs: offsets,
  });
  await fc.assert(
    fc.property(scenarios(2, 3), faults, fc.nat(2), (scenario, fault, backupNode) => {
      assert.notEqual(restore(scenario, fault, backupNode), "wrong");
    }),
  );
});

test("after the only clock is corrected, a time gives its state or a refusal", async () => {
  const faults = fc.record({
    fromMs: fc.nat(150_000),
    forMs: fc.integer({ min: renewMs, max: 200_000 }),
    offsetMs: offsets,
  });
  await fc.assert(
    fc.property(scenarios(1, 1), faults, (scenario, fault) => {
      assert.notEqual(restore(scenario, fault), "wrong");
    }),
  );
});

test("one write from a clock that is ahead causes refusals until it is compacted", () => {
  const writes: Write[] = [
    { atMs: 10_500, node: 0, type: "update" },
    { atMs: 205_000, node: 1, type: "create" },
    { atMs: 230_000, node: 1, type: "update" },
  ];
  const outcome = (compactedMs: number, askedMs: number) =>
    restore(
      { phasesMs: [0, 100], writes, compactedMs, askedMs },
      { fromMs: 10_000, forMs: 1000, offsetMs: dayMs },
    );
  assert.equal(outcome(0, 208_000), "refused");
  assert.equal(outcome(50_000, 208_000), "right");
  assert.equal(outcome(50_000, 225_000), "refused", "the update has no time");
});

test("a delayed write causes refusals only around its time", () => {
  const writes: Write[] = [{ atMs: 101_000, node: 0, type: "create" }];
  const outcome = (askedMs: number) =>
    restore(
      { phasesMs: [0], writes, compactedMs: 0, askedMs },
      { fromMs: 101_000, forMs: 1, offsetMs: -8000 },
    );
  assert.deepEqual([50_000, 100_500, 150_000].map(outcome), ["right", "refused", "right"]);
});

function restore(
  { phasesMs, writes, compactedMs, askedMs }: Scenario,
  { fromMs, forMs, offsetMs }: Fault = { fromMs: 0, forMs: 0, offsetMs: 0 },
  backupNode = 0,
): "right" | "wrong" | "refused" {
  const clockOf = (node: number, atMs: number): number =>
    startMs + atMs + (node % phasesMs.length === 0 && atMs >= fromMs && atMs < fromMs + forMs ? offsetMs : 0);
  const renewals = phasesMs.flatMap((phaseMs, node) =>
    Array.from({ length: lengthMs / renewMs }, (_, count): Write => ({
      atMs: phaseMs + count * renewMs,
      node,
      type: "renew",
    })),
  );
  const history = [...renewals, ...writes].sort((a, b) => a.atMs - b.atMs);
  using database = openDatabase(":memory:");
  const store = new Store(":memory:", { database });
  const first = store.revision;
  const revisionAt = (ms: number): number => first + history.filter(({ atMs }) => atMs <= ms).length;
  store.batch(() => {
    for (const [index, write] of history.entries()) {
      const timeMs = clockOf(write.node, write.atMs);
      const transaction = { compare: [], success: operationsOf(write, index, timeMs), failure: [] };
      store.apply(index + 1, 1, { type: "transact", timeMs, transaction });
    }
    store.apply(history.length + 1, 1, { type: "compact", timeMs: 0, revision: revisionAt(compactedMs) });
  });
  store.commit();
  try {
    const takenMs = clockOf(backupNode, lengthMs);
    const { content } = forkStore(database, {
      at: { timeMs: startMs + askedMs },
      takenMs,
      metadata: () => ({}),
    });
    return content >= revisionAt(askedMs - 1000) && content <= revisionAt(askedMs + 1000) ? "right" : "wrong";
  } catch (error) {
    if (error instanceof StatusError) return "refused";
    throw error;
  }
}

function operationsOf({ type, node }: Write, index: number, timeMs: number): Operation[] {
  const time = new Date(timeMs).toISOString().replace(/\.\d+/, "");
  const put = (key: string, metadata: object): Operation => ({
    type: "put",
    key: `/registry/${key}`,
    value: Buffer.from(JSON.stringify({ metadata })),
  });
  if (type === "create") return [put(`pods/${index}`, { creationTimestamp: time })];
  if (type === "renew")
    return [put(`leases/${node}`, { managedFields: [{ time: "2020-01-01T00:00:00Z" }, { time }] })];
  return [{ type: "put", key: "/registry/secrets/encrypted", value: Buffer.from([0, 255, index]) }];
}
