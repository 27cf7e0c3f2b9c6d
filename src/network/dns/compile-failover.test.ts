/** Tests which nodes answer for a node whose DNS server is down. */
import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "#lib/testing/fast-check.test-support.ts";

import { networkConditions } from "#kube/contracts/conditions.ts";
import { kubernetesVersion } from "#lib/base/version.ts";
import type { Node } from "#network/state/objects.ts";
import { planFailover } from "./compile-failover.ts";

const states = ["healthy", "not ready", "unreachable", "DNS failed", "upstream", "foreign CIDR"] as const;
type State = (typeof states)[number];

test("a node queries other nodes exactly if they can answer, and at most eight", async () => {
  const clusters = fc.array(fc.constantFrom(...states), { minLength: 1, maxLength: 30, size: "max" });
  await fc.assert(
    fc.property(clusters, fc.nat(), fc.boolean(), (cluster, seed, hasExternalCni) => {
      const own = seed % cluster.length;
      const addressOf = (index: number) => (hasExternalCni ? `192.0.2.${index}` : `10.42.${index}.1`);
      const canAnswer: State[] = hasExternalCni ? ["healthy", "foreign CIDR"] : ["healthy"];
      const expected = cluster.flatMap((state, index) =>
        index !== own && canAnswer.includes(state)
          ? [`${addressOf(index)}:${hasExternalCni ? 253 : 53}`]
          : [],
      );
      const self = {
        name: `n${own}`,
        nodeIPs: [`192.0.2.${own}`],
        clusterCidr: "10.42.0.0/16",
        hasExternalCni,
      };
      const avoids = (ip: string) =>
        cluster.some((state, index) => state === "unreachable" && addressOf(index) === ip);
      const { peers } = planFailover("10.43.0.10", self, cluster.map(nodeIn), avoids);
      const chosen = new Set(peers.map(({ ip, port }) => `${ip}:${port}`));
      assert.ok(chosen.isSubsetOf(new Set(expected)));
      assert.equal(chosen.size, Math.min(expected.length, 8));
    }),
  );
});

function nodeIn(state: State, index: number): Node {
  return {
    metadata: { name: `n${index}` },
    spec: { podCIDR: `10.${state === "foreign CIDR" ? 99 : 42}.${index}.0/24` },
    status: {
      addresses: [{ type: "InternalIP", address: `192.0.2.${index}` }],
      nodeInfo: { kubeletVersion: state === "upstream" ? "v1.37.0" : kubernetesVersion },
      conditions: [
        { type: "Ready", status: state === "not ready" ? "Unknown" : "True" },
        ...(state === "DNS failed" ? [{ type: networkConditions.dns, status: "True" }] : []),
      ],
    },
  } as Node;
}
