import assert from "node:assert/strict";
import { test } from "node:test";
import { electVirtualIpHolder, virtualIpCandidates, winsService } from "./election.ts";
import type { Candidate, Member } from "./election.ts";

function node(name: string, overrides: Partial<Candidate> = {}, subnet = "192.0.2.0/24"): Candidate {
  const offer = { subnets: [subnet], macs: [], freePorts: [], busyPorts: [], foreignAddresses: [] };
  return { name, addresses: [], isReady: true, isExcluded: false, isUnreachable: false, offer, ...overrides };
}

const addresses = Array.from({ length: 90 }, (_, at) => `192.0.2.${100 + at}`);
const winners = (nodes: Candidate[], serving: Set<string>[] = []) =>
  addresses.map((address) =>
    nodes.flatMap((self) => (winsService(address, self, nodes, serving) ? self.name : [])).join(),
  );

test("a node compares itself with only a few others for each address, however many there are", () => {
  for (const count of [30, 300]) {
    let comparisons = 0;
    const serving = new Set<string>();
    serving.has = () => ++comparisons < 0;
    const nodes = Array.from({ length: count }, (_, index) => node(`n${index}`));
    for (const address of addresses) winsService(address, nodes.at(-1)!, nodes, [serving]);
    assert.ok(comparisons < 12 * addresses.length, `${comparisons} comparisons among ${count} nodes`);
  }
});

test("addresses spread across nodes regardless of their order, and a failed node moves only its own", () => {
  const before = winners([node("a"), node("b"), node("c")]);
  assert.deepEqual(winners([node("c"), node("a"), node("b")]), before);
  for (const name of ["a", "b", "c"]) assert.ok(before.filter((each) => each === name).length > 15, name);
  const after = winners([node("a"), node("b", { isUnreachable: true }), node("c")]);
  assert.ok(after.every((name, at) => (before[at] === "b" ? name !== "b" : name === before[at])));
});

test("only nodes on the link with an offer are eligible, and reachable nodes with endpoints rank first", () => {
  const ineligible = [
    node("old", { offer: undefined }),
    node("far", {}, "198.51.100.0/24"),
    node("excluded", { isExcluded: true }),
  ];
  assert.deepEqual(
    new Set(winners([...ineligible, node("unready", { isReady: false })])),
    new Set(["unready"]),
  );
  const serving = [new Set(["b"])];
  assert.deepEqual(new Set(winners([node("a"), node("b")], serving)), new Set(["b"]));
  assert.deepEqual(
    new Set(winners([node("a"), node("b", { isUnreachable: true })], serving)),
    new Set(["a"]),
  );
});

test("the leader holds the virtual IP, unless it is a witness or on another link", () => {
  const link = { index: 2, mac: "", subnets: ["192.0.2.0/24"], addresses: ["192.0.2.2"] };
  const memberIPs = { a: "192.0.2.1", b: "192.0.2.2", c: "192.0.2.3", far: "198.51.100.1", witness: "" };
  const holder = (leader: string, ownAddress = memberIPs.b): string | undefined => {
    const members = Object.entries(memberIPs).map(([name, address]): Member => ({
      name,
      address,
      online: name !== "a",
      isLeader: name === leader,
    }));
    return electVirtualIpHolder(virtualIpCandidates(members, link, ownAddress));
  };
  assert.deepEqual(
    ["c", "witness", "far"].map((leader) => holder(leader)),
    ["c", "b", "b"],
  );
  assert.equal(holder("far", "198.51.100.2"), "far", "all members are eligible on a secondary network");
});

test("the virtual IP moves away from a leader whose API server is not serving", () => {
  const holder = (...offering: string[]) =>
    electVirtualIpHolder(
      ["c", "b", "a"].map((name) => ({
        name,
        address: "192.0.2.1",
        online: true,
        isLeader: name === "b",
        standsForApi: offering.includes(name),
      })),
    );
  assert.deepEqual([holder("a", "b", "c"), holder("a", "c"), holder("c"), holder()], ["b", "a", "c", "b"]);
});

test("a node that has found an address conflict yields to the next node", () => {
  const conflicted = node("a");
  conflicted.offer!.foreignAddresses = addresses;
  assert.deepEqual(new Set(winners([conflicted, node("b")])), new Set(["b"]));
  assert.deepEqual(new Set(winners([conflicted, node("b", { isReady: false })])), new Set(["a"]));
});
