import assert from "node:assert/strict";
import { test } from "node:test";
import { namesOnLink } from "./link-names.ts";

const nodes = { "192.0.2.1": "n1", "192.0.2.2": "n2", "192.0.2.3": "n3" };
const names = Object.entries({
  "nodes.local": [...Object.keys(nodes), "203.0.113.1"],
  "second.local": ["198.51.100.50"],
  "pod.local": ["10.42.0.9"],
  "waiting.local": [],
}).map(([name, addresses]) => ({ name, namespace: "a", addresses }));

function on(address: string, unreachable: string[] = []) {
  const link = { addresses: [address], subnets: [address.replace(/\d+$/, "0/24")] };
  const isUnreachable = (name: string) => unreachable.includes(name);
  return namesOnLink({ names, nodes }, link, {
    nodeIP: "192.0.2.1",
    clusterCidr: "10.42.0.0/16",
    isUnreachable,
  });
}

test("a link gets its own addresses, and only the node's main link gets routed ones", () => {
  assert.deepEqual(on("192.0.2.1")?.get("nodes.local")?.addresses, Object.keys(nodes));
  assert.deepEqual([...on("192.0.2.1")!.keys()], ["nodes.local", "second.local", "pod.local"]);
  assert.deepEqual([...on("198.51.100.1")!.keys()], ["second.local"]);
  assert.equal(on("172.17.0.1"), undefined, "Docker's bridge");
  assert.equal(on("10.42.0.1"), undefined, "another CNI plugin's bridge");
});

test("unreachable nodes are left out, but never all of them", () => {
  const without = (...unreachable: string[]) => on("192.0.2.1", unreachable)?.get("nodes.local");
  assert.deepEqual(without("n2"), { addresses: ["192.0.2.1", "192.0.2.3"], isPartial: false });
  assert.deepEqual(without("n2", "n3"), { addresses: ["192.0.2.1"], isPartial: true });
  assert.deepEqual(without("n1", "n2", "n3"), { addresses: Object.keys(nodes), isPartial: true });
});
