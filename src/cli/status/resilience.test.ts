import assert from "node:assert/strict";
import { test } from "node:test";
import type { ResilienceReport, Risk } from "#kube/contracts/resilience-report.ts";
import { resilienceLines } from "./resilience.ts";

const healthy: ResilienceReport = {
  nodes: 3,
  podFailoverSeconds: 20,
  fencing: { enabled: false, notReady: [] },
  risks: [],
};

function createRisks(type: Risk["type"], length: number): Risk[] {
  const risk = { type, kind: "Deployment", namespace: "shop", nodes: [], message: type, advice: "act" };
  return Array.from({ length }, (_, index) => ({ ...risk, name: `w${index}` }));
}

test("a single node prints one risk line, and the upstream failover time comes with a hint", () => {
  assert.deepEqual(resilienceLines({ ...healthy, nodes: 1, podFailoverSeconds: null }), [
    `pod failover: 300 s, Kubernetes' default (shorten it with "trivet settings set pod-failover=20s")`,
    "if this node fails: all pods stop, because there is no other node to run them",
  ]);
});

test("only a complete check reports that no workload is at risk", () => {
  assert.equal(resilienceLines(healthy).at(-1), "if a node fails: no workload is at risk");
  assert.equal(resilienceLines({ ...healthy, incomplete: "late" }).at(-1), "  incomplete: late");
});

test("a thousand risks fit on a screen, with one of each type", () => {
  const risks = [
    ...createRisks("LocalVolume", 500),
    ...createRisks("NoRoom", 1),
    ...createRisks("SingleReplica", 500),
  ];
  assert.deepEqual(resilienceLines({ ...healthy, risks }).slice(16), [
    "  Deployment shop/w0: NoRoom",
    "    -> act",
    `  and 493 more: see "trivet status --format json"`,
    "  one replica, down until it is replaced: shop/w0, shop/w1, shop/w2 and 497 more",
    "    -> run two replicas if that downtime matters",
  ]);
});

test("nodes that cannot be fenced for the same reason share a line, without control characters", () => {
  const notReady = ["n1", "n3"].map((node) => ({ node, reason: "NoWatchdog", message: "no\u001Bwatchdog" }));
  assert.deepEqual(resilienceLines({ ...healthy, fencing: { enabled: true, notReady } }).slice(1, 3), [
    "fencing: ready on 1 of 3 nodes",
    "  n1, n3: no watchdog",
  ]);
});
