import assert from "node:assert/strict";
import { test } from "node:test";
import type { Node } from "#network/state/objects.ts";

import { compileOverlay, overlayCommands } from "./compile-overlay.ts";
import type { OverlayState } from "./compile-overlay.ts";

const emptyState: OverlayState = { routes: [], neighbours: [], forwarding: [] };
const self = { name: "n1", nodeIP: "10.66.0.11", families: ["IPv4"] } as const;

test("a node without a pod CIDR has no overlay", () => {
  assert.equal(compileOverlay([node("n2", 2)], self), undefined);
  assert.equal(compileOverlay([{ metadata: { uid: "1", name: "n1" }, spec: {} }], self), undefined);
});

test("each peer becomes a forwarding entry, a neighbour and a route", () => {
  const overlay = compileOverlay([node("n1", 1), node("n2", 2)], self)!;
  assert.equal(overlay.blocks[0]!.gatewayIP, "10.42.1.1");
  assert.equal(overlay.mac, "02:74:0a:2a:01:00");
  assert.deepEqual(overlayCommands(overlay, emptyState), {
    bridge: ["fdb append 02:74:0a:2a:02:00 dev trivet-vxlan dst 10.66.0.12 self permanent"],
    ip: [
      "neigh replace 10.42.2.0 lladdr 02:74:0a:2a:02:00 dev trivet-vxlan nud permanent",
      "route replace 10.42.2.0/24 via 10.42.2.0 dev trivet-vxlan onlink",
    ],
  });
});

test("each of the kernel's entries is read equally often in a small and a large cluster", () => {
  const readsPerPeer = (count: number): number => {
    const nodes = Array.from({ length: count + 1 }, (_, index) => node(`n${index + 1}`, index + 1));
    const overlay = compileOverlay(nodes, self)!;
    let reads = 0;
    const counted = <T extends object>(entry: T) =>
      new Proxy(entry, { get: (...get) => (reads++, Reflect.get(...get)) });
    const commands = overlayCommands(overlay, {
      routes: overlay.peers.map(({ routes: [route] }) =>
        counted({ dst: route!.podCIDR, gateway: route!.nextHop }),
      ),
      neighbours: overlay.peers.map(({ tunnelIP, mac }) => counted({ ip: tunnelIP, mac })),
      forwarding: overlay.peers.map(({ mac, nodeIP }) => counted({ mac, nodeIP })),
    });
    assert.deepEqual(commands, { ip: [], bridge: [] });
    return reads / overlay.peers.length;
  };
  assert.equal(readsPerPeer(50), readsPerPeer(5));
});

test("a single tunnel in the nodes' family carries pod traffic of both families", () => {
  const dual = (index: number): Node => ({
    metadata: { uid: "1", name: `n${index}` },
    spec: { podCIDRs: [`fd42:0:0:${index}::/64`, `10.42.${index}.0/24`] },
    status: {
      addresses: [`10.66.0.1${index}`, `fd66:0::1${index}`].map((address) => ({
        type: "InternalIP",
        address,
      })),
    },
  });
  const overlay = compileOverlay([dual(1), dual(2)], {
    name: "n1",
    nodeIP: "fd66::11",
    families: ["IPv6", "IPv4"],
  })!;
  assert.deepEqual(
    overlay.blocks.map(({ gatewayIP }) => gatewayIP),
    ["fd42:0:0:1::1", "10.42.1.1"],
  );
  assert.deepEqual(overlayCommands(overlay, emptyState), {
    bridge: ["fdb append 02:74:00:00:00:02 dev trivet-vxlan dst fd66::12 self permanent"],
    ip: [
      "neigh replace fe80::74:0:2 lladdr 02:74:00:00:00:02 dev trivet-vxlan nud permanent",
      "route replace fd42:0:0:2::/64 via fe80::74:0:2 dev trivet-vxlan",
      "neigh replace 10.42.2.0 lladdr 02:74:00:00:00:02 dev trivet-vxlan nud permanent",
      "route replace 10.42.2.0/24 via 10.42.2.0 dev trivet-vxlan onlink",
    ],
  });
});

test("a peer is omitted until it has an address and a pod CIDR", () => {
  const bare: Node = { metadata: { uid: "1", name: "n2" }, spec: { podCIDR: "10.42.2.0/24" } };
  assert.deepEqual(compileOverlay([node("n1", 1), bare], self)!.peers, []);
});

test("an up-to-date state needs no commands", () => {
  const overlay = compileOverlay([node("n1", 1), node("n2", 2)], self)!;
  assert.deepEqual(overlayCommands(overlay, stateOf(2)), { ip: [], bridge: [] });
});

test("a peer's new address moves its forwarding entry", () => {
  const overlay = compileOverlay([node("n1", 1), node("n2", 2, "10.66.0.99")], self)!;
  assert.deepEqual(overlayCommands(overlay, stateOf(2)), {
    ip: [],
    bridge: [
      "fdb del 02:74:0a:2a:02:00 dev trivet-vxlan dst 10.66.0.12 self",
      "fdb append 02:74:0a:2a:02:00 dev trivet-vxlan dst 10.66.0.99 self permanent",
    ],
  });
});

test("the entries of a removed peer are deleted", () => {
  const overlay = compileOverlay([node("n1", 1)], self)!;
  assert.deepEqual(overlayCommands(overlay, stateOf(2)), {
    ip: ["route del 10.42.2.0/24 dev trivet-vxlan", "neigh del 10.42.2.0 dev trivet-vxlan"],
    bridge: ["fdb del 02:74:0a:2a:02:00 dev trivet-vxlan dst 10.66.0.12 self"],
  });
});

function node(name: string, index: number, address = `10.66.0.${10 + index}`): Node {
  return {
    metadata: { uid: "1", name },
    spec: { podCIDR: `10.42.${index}.0/24` },
    status: { addresses: [{ type: "InternalIP", address }] },
  };
}

function stateOf(index: number): OverlayState {
  const mac = `02:74:0a:2a:0${index}:00`;
  return {
    routes: [{ dst: `10.42.${index}.0/24`, gateway: `10.42.${index}.0` }],
    neighbours: [{ ip: `10.42.${index}.0`, mac }],
    forwarding: [{ mac, nodeIP: `10.66.0.${10 + index}` }],
  };
}
