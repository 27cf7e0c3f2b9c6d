/** The checks of `network.test.ts` for traffic that must not reach the pods of n1. */
import assert from "node:assert/strict";
import type { TestContext } from "node:test";

import type { Lab } from "#lab/lab.ts";
import { client, dig } from "./clients.ts";

interface Cluster {
  lab: Lab;
  ip: (pod: string) => string;
}

interface PerimeterCluster extends Cluster {
  publish: (settings?: { directRouting: string }) => Promise<void>;
  eventually: (check: () => Promise<void>) => Promise<void>;
}

type Requests = Record<
  "requestFromPod" | "requestFromHost",
  (from: string, address: string, port: number) => Promise<string>
>;

const source = import.meta.dirname;

export async function checkPerimeter(
  t: TestContext,
  { lab, ip, publish, eventually }: PerimeterCluster,
): Promise<void> {
  const shell = (script: string) => lab.mustRun("n1", ["sh", "-ec", script]);
  // Two networks have n1 as their router, and two guests share a bridge on it.
  await shell(`ip link add guests up type bridge
    attach() { ip netns add $1; ip link add $1 up type veth peer name eth0 netns $1
      ip -n $1 addr add $2/24 dev eth0; ip -n $1 link set eth0 up; }
    route() { attach $1 $2.2; ip addr add $2.1/24 dev $1; ip -n $1 route add default via $2.1; }
    route near 192.168.20; route far 192.168.21
    for n in 1 2; do attach guest$n 192.168.22.$n; ip link set guest$n master guests; done`);
  t.after(async () => {
    await shell(
      "for each in near far guest1 guest2; do ip link del $each; ip netns del $each; done; ip link del guests",
    );
    await publish();
  });
  const from = (name: string, argv: string[]) =>
    lab.run("n1", ["nsenter", `--net=/run/netns/${name}`, ...argv]);
  const ping = (address: string) => ["busybox", "ping", "-c1", "-W2", address];
  const attempts = {
    nodePort: client("192.168.20.1", 30080),
    pod: client(ip("a1"), 8080),
    clusterIP: client("10.43.0.100", 80),
    dns: dig("10.43.0.10"),
    gatewayDns: dig("10.42.1.1"),
    otherNetwork: ping("192.168.21.2"),
  };
  const reached = async () => {
    const results = Object.entries(attempts).map(async ([name, argv]) => {
      const { code, stdout } = await from("near", argv);
      return (argv.includes("nc") ? stdout !== "" : code === 0) ? name : [];
    });
    return (await Promise.all(results)).flat().join(" ");
  };
  await eventually(async () => assert.equal(await reached(), "nodePort"));
  assert.equal((await from("guest1", ping("192.168.22.2"))).code, 0, "bridged traffic is not routed");

  await publish({ directRouting: "192.168.20.0/24,192.168.20.2/32,fd00::/64" });
  await eventually(async () => assert.equal(await reached(), "nodePort pod clusterIP dns gatewayDns"));
  assert.equal((await from("far", attempts.pod)).stdout, "");

  const dockerRule = "POSTROUTING -t nat -s 192.168.21.0/24 -j MASQUERADE";
  await shell(`iptables -A ${dockerRule}`);
  const masqueraded = await from("far", ping("192.168.20.2"));
  await shell(`iptables -D ${dockerRule}`);
  assert.equal(masqueraded.code, 0, "a program that starts later can forward");
}

/** The process of n1 must be stopped, or it would remove the table. */
export async function checkIsolatedAddress({
  lab,
  ip,
  requestFromPod,
  requestFromHost,
}: Cluster & Requests): Promise<void> {
  const script = `const { isolateAddresses, readIsolated } = await import("${source}/../../src/network/policy/isolated-addresses.ts");
    const kernel = { run: (await import("${source}/../../src/network/kernel/tools.ts")).hostRunner };
    const node = { name: "n1", family: "IPv4", ownServiceIPs: ["10.43.0.10"] };
    for (const _ of [1, 2]) await isolateAddresses(kernel, node, ["${ip("a2")}"]);
    console.log((await readIsolated(kernel, "IPv4", "egress")).join())`;
  assert.equal(await lab.mustRun("n1", [process.execPath, "--eval", script]), `${ip("a2")}\n`);
  const blocked = [requestFromPod("a1", ip("a2"), 8080), requestFromPod("a2", ip("a1"), 8080)];
  assert.deepEqual(await Promise.all(blocked), ["", ""]);
  assert.match(await requestFromHost("n1", ip("a2"), 8080), /^a2 /);
  await lab.mustRun("n1", ["nft", "delete table ip trivet-policies"]);
}
