import assert from "node:assert/strict";
import { test } from "node:test";
import type { HostStatus } from "../lab.ts";
import { chooseDrillNodes } from "./node-selection.ts";

/** By default, n1 is the leader. Every node except a worker is a voter. */
function choose(changes: Partial<HostStatus>[], requested?: string, leader = "n1") {
  const defaults = { role: "control-plane" as const, state: "running" as const, cutOffFrom: [] };
  const hosts = changes.map((change, at) => ({ name: `n${at + 1}`, ...defaults, ...change }));
  const members = hosts
    .filter(({ role }) => role !== "worker")
    .map(({ name, state }) => ({ name, role: "voter", online: state === "running" }));
  const failuresToQuorumLoss = members.filter(({ online }) => online).length - (members.length >> 1) - 1;
  return chooseDrillNodes(hosts, { leader, members, failuresToQuorumLoss }, requested);
}

test("powers off the leader by default, and runs the client on a node that has a Service proxy", () => {
  assert.deepEqual(choose([{}, { role: "witness" }, {}]), { victim: "n1", wasLeader: true, client: "n3" });
  assert.deepEqual(choose([{}, { role: "worker" }], "n2"), { victim: "n2", wasLeader: false, client: "n1" });
});

test("each error says what to do", () => {
  assert.throws(() => choose([{}, {}, {}], undefined, ""), /no leader: `lab status`/);
  assert.throws(() => choose([{}, {}, { state: "paused" }], "n3"), /n3 is paused: run `lab resume n3` first/);
  assert.throws(() => choose([{}, {}, { state: "off" }]), /without n1 .* no quorum: bring n3 back first/);
  assert.throws(() => choose([{}]), /needs three voters .* and has 1/);
  assert.throws(
    () => choose([{}, { role: "witness" }, { role: "witness" }]),
    /needs a running node other than n1/,
  );
});
