import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "#lib/testing/fast-check.test-support.ts";
import { createNodeInfo } from "./node-info.ts";
import { TopologyCounts } from "./topology-counts.ts";
import type { NodeInfo } from "./types.ts";

function info(zone: string, amount: number): NodeInfo {
  const node = {
    metadata: { name: "n", uid: "1", labels: { zone, amount: String(amount) } },
    spec: {},
    status: {},
  };
  return createNodeInfo(node, []);
}

function contributionsOf({ node }: NodeInfo): [string, string, number][] {
  const { zone = "", amount } = node.metadata.labels ?? {};
  return zone === "" ? [] : [["zone", zone, Number(amount)]];
}

test("the sums stay correct as nodes are added, changed and removed", async () => {
  const nodes = fc.array(
    fc.record({ zone: fc.constantFrom("a", "b", "c", ""), amount: fc.integer({ min: -3, max: 3 }) }),
    { maxLength: 6 },
  );
  await fc.assert(
    fc.property(fc.array(nodes, { minLength: 1, maxLength: 6 }), (stages) => {
      const counts = new TopologyCounts<NodeInfo>();
      let before: NodeInfo[] = [];
      for (const stage of stages) {
        // Unchanged nodes stay the same objects, as in the scheduler's cache.
        const now = stage.map(({ zone, amount }, at) => {
          const old = before[at];
          const labels = old?.node.metadata.labels;
          return labels?.["zone"] === zone && labels["amount"] === String(amount) ? old! : info(zone, amount);
        });
        counts.update(now, contributionsOf);
        for (const zone of ["a", "b", "c"]) {
          const inZone = stage.filter((each) => each.zone === zone);
          assert.equal(
            counts.get("zone", zone),
            inZone.reduce((sum, each) => sum + each.amount, 0),
          );
          assert.equal(counts.has("zone", zone), inZone.length > 0);
        }
        before = now;
      }
    }),
  );
});
