/**
 * `kernel.test.ts` runs this program in an empty network namespace. It removes each part of the pod network in turn,
 * and checks that the removal is noticed and repaired.
 */
import assert from "node:assert/strict";
import { systemClock } from "#lib/async/system-clock.ts";
import { waitUntil } from "#lib/async/wait.ts";
import { RoutingWatch } from "#network/kernel/routing-watch.ts";
import { hostRunner } from "#network/kernel/tools.ts";
import type { Node } from "#network/state/objects.ts";
import { compileOverlay, overlay } from "./compile-overlay.ts";
import { readHostNetwork, usedNetworks } from "./host-networks.ts";
import { LinkReconciler } from "./link-reconciler.ts";

const shell = (script: string) => hostRunner("sh", ["-ec", script]);
// Without link-local addresses, the kernel changes nothing on its own.
await shell(`echo 1 >/proc/sys/net/ipv6/conf/default/addr_gen_mode
  ip link add eth0 up type bridge; ip addr add 192.0.2.1/24 dev eth0`);
const nodes = [1, 2].map((index) => ({
  metadata: { name: `n${index}` },
  spec: { podCIDRs: [`10.42.${index}.0/24`, `fd10:42:0:${index}::/64`] },
  status: { addresses: [{ type: "InternalIP", address: `192.0.2.${index}` }] },
}));
const self = { name: "n1", nodeIP: "192.0.2.1", families: ["IPv4", "IPv6"] } as const;
const desired = compileOverlay(nodes as Node[], self)!;
let commandCount = 0;
using routing = new RoutingWatch(overlay.device);
const reconciler = new LinkReconciler({
  run(...call) {
    commandCount++;
    return hostRunner(...call);
  },
  clock: systemClock,
  routing,
  services: { serviceCidr: "10.43.0.0/16,fd10:43::/112", ownServiceIPs: ["10.43.0.10"] },
  onFirstBridge: () => Promise.resolve(),
});

/** Reconciles until a pass starts no process. */
async function settle(): Promise<void> {
  for (let round = 0; round < 5; round++) {
    commandCount = 0;
    await reconciler.reconcile(desired, ["10.45.0.0/24"]);
    if (commandCount === 0) return;
  }
  assert.fail("an unchanged network still starts processes");
}

/** Omits the kernel's route to the IPv6 tunnel address, which the local table makes redundant. */
const kernelState = () =>
  shell(`{ ip -4 route; ip -6 route; ip neigh show nud permanent; bridge fdb show dev trivet-vxlan
    ip -brief addr | tr -s ' ' | cut -d' ' -f1,3- | tr ' ' '\\n'; ip -o link show up | grep -o ': [^ ]*:\\|mtu [0-9]*\\|master [^ ]*'
  } | sed 's/ linkdown//; /ffff dev/d' | sort`);

await settle();
await shell("ip link add pod up master trivet0 type veth peer name inside");
await settle();

// Further pods are no change of the routing. Only `detachedPorts` sees them, and must remember them.
await shell("ip link set inside up");
await waitUntil(async () => (await shell("ip link show trivet0")).includes("state UP"), {
  timeoutMs: 10_000,
});
await settle();
for (const name of ["veth0000000a", "veth0000000b"]) {
  const version = routing.version();
  await shell(`ip link add ${name} mtu 1450 up master trivet0 type veth peer name veth1${name.slice(5)} mtu 1450
    ip link set veth1${name.slice(5)} up; ip addr add fe80::1/64 dev ${name}`);
  assert.deepEqual([reconciler.detachedPorts(), routing.version()], [[], version]);
}
{
  const version = routing.version();
  await shell("ip link del veth0000000b; ip link set veth0000000a nomaster");
  assert.deepEqual([reconciler.detachedPorts(), routing.version()], [["veth0000000a"], version]);
}
await settle();
const expected = await kernelState();
for (const damage of [
  "ip route del 10.42.2.0/24",
  "ip route del 10.42.2.0/24",
  "ip route flush dev trivet0",
  "ip -6 route flush dev trivet0; ip -6 route flush dev trivet-vxlan",
  "ip addr flush dev trivet0",
  "ip addr flush dev trivet-vxlan",
  "ip -4 neigh flush dev trivet-vxlan nud permanent",
  "ip -6 neigh flush dev trivet-vxlan nud permanent",
  `bridge fdb del ${desired.peers[0]!.mac} dev trivet-vxlan dst 192.0.2.2 self`,
  "ip link set trivet0 down; ip link set trivet-vxlan mtu 1300",
  // The kernel drops the notification of the route, because the earlier ones fill the queue.
  "seq 1000 | sed 's/.*/link set veth0000000a alias &/' | ip -batch -; ip route del 10.42.2.0/24",
  "ip link del trivet-vxlan",
  "ip link del trivet0",
]) {
  const version = routing.version();
  await shell(damage);
  assert.notEqual(routing.version(), version, damage);
  await settle();
  assert.equal(await kernelState(), expected, damage);
}

// Trivet's own addresses and routes are not networks of the host.
assert.deepEqual(
  usedNetworks({ ...readHostNetwork(), resolvers: [] }).filter(({ cidr }) => /^(10\.|fd10)/.test(cidr)),
  [],
);

// A repair leaves the host's route for the Service range in place.
await shell("ip route replace 10.43.0.0/16 dev eth0");
await settle();
assert.match(await shell("ip route show 10.43.0.0/16"), /dev eth0.*\n.*dev trivet0/);
