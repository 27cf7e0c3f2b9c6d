import assert from "node:assert/strict";
import { test } from "node:test";
import { initialLabState, nextHost } from "./layout.ts";

test("the next host continues the names and the addresses of both IP families", () => {
  const lab = initialLabState("/lab", { nodes: 1, workers: 1, families: ["IPv6", "IPv4"] });
  const hosts = [...lab.hosts, nextHost(lab, "witness")];
  assert.deepEqual(
    hosts.map(({ name, role, address, secondAddress }) => [name, role, address, secondAddress]),
    [
      ["n1", "control-plane", "fd00:10:66::11", "10.66.0.11"],
      ["n2", "worker", "fd00:10:66::12", "10.66.0.12"],
      ["n3", "witness", "fd00:10:66::13", "10.66.0.13"],
    ],
  );
});

test("a full lab has no next host", () => {
  assert.throws(() => nextHost(initialLabState("/lab", { nodes: 200 }), "worker"), /1 to 200 nodes, not 201/);
});
