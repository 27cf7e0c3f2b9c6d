/** Lets one of three pods on a bridge pose as another, without and with the source rules. Runs in empty namespaces. */
import assert from "node:assert/strict";
import { compileSources } from "#network/cni/compile-sources.ts";
import { hostRunner, nft } from "#network/kernel/tools.ts";
import { renderRuleset } from "#network/nftables/ruleset.ts";
import { must, python } from "../harness/harness.ts";

const ports = [1, 2, 3].map((n) => ({
  device: `pod${n}`,
  mac: `02:00:00:00:00:0${n}`,
  ips: [`10.42.0.${n}`, `fd42::${n}`],
}));
const shell = (script: string) => must("sh", ["-ec", script]);
await shell("mount -t tmpfs none /run; ip link add pods up type bridge");
for (const { device, mac, ips } of ports)
  await shell(`ip netns add ${device}
    ip link add ${device} up master pods type veth peer name eth0 address ${mac} netns ${device}
    ip -n ${device} link set eth0 up
    ip -n ${device} addr add ${ips[0]}/24 dev eth0; ip -n ${device} addr add ${ips[1]}/64 dev eth0 nodad`);

/** Each attempt is a frame of pod3, and the match by which pod1 recognizes it. */
const [victim, own] = ["fd420000000000000000000000000002", "fd420000000000000000000000000003"];
const toPod1 = (type: string, mac = "03") => `0200000000010200000000${mac}${type}`;
const ipv4 = (source: string) => `4500001c0000000040110000${source}0a2a00010009000900080000`;
const ipv6 = (source: string, next: string, payload: string) =>
  `${toPod1("86dd")}60000000${(payload.length / 2).toString(16).padStart(4, "0")}${next}ff${source}fd420000000000000000000000000001${payload}`;
const arp = (source: string) => `${toPod1("0806")}0001080006040002020000000003${source}0200000000010a2a0001`;
const advertisement = (target: string) => ipv6(own, "3a", `8800000020000000${target}`);
const honest = {
  ipv4: toPod1("0800") + ipv4("0a2a0003"),
  ipv6: ipv6(own, "11", "0009000900080000"),
  arp: arp("0a2a0003"),
  advertisement: advertisement(own),
};
const forged = {
  ipv4: toPod1("0800") + ipv4("0a2a0002"),
  "tagged ipv4": toPod1("810000000800") + ipv4("0a2a0002"),
  "doubly tagged ipv4": toPod1("81000000810000000800") + ipv4("0a2a0002"),
  mac: toPod1("0800", "04") + ipv4("0a2a0003"),
  ipv6: ipv6(victim, "11", "0009000900080000"),
  arp: arp("0a2a0002"),
  advertisement: advertisement(victim),
  "router advertisement": ipv6("fe800000000000000000000000000003", "3a", `86${"00".repeat(15)}`),
};
await shell(`nft 'add table bridge probe; add counter bridge probe passed
  add chain bridge probe after { type filter hook prerouting priority -100; }
  add rule bridge probe after iifname pod3 ether daddr ${ports[0]!.mac} counter name passed drop'`);

assert.deepEqual(await passing(forged), Object.keys(forged));
await nft(hostRunner, renderRuleset(compileSources(ports)));
assert.deepEqual(await passing(forged), []);
assert.deepEqual(await passing(honest), Object.keys(honest));
for (const ip of ports[0]!.ips) await shell(`nsenter --net=/run/netns/pod2 busybox ping -c1 -W30 ${ip}`);

async function passing(frames: Record<string, string>): Promise<string[]> {
  const send = `import socket,sys; s=socket.socket(socket.AF_PACKET,socket.SOCK_RAW); s.bind(("eth0",0)); s.send(bytes.fromhex(sys.argv[1]))`;
  const passed: string[] = [];
  for (const [name, frame] of Object.entries(frames)) {
    // A veth pair delivers a frame before the call that sends it returns.
    await must("nsenter", ["--net=/run/netns/pod3", python, "-c", send, frame]);
    if (!(await shell("nft reset counter bridge probe passed")).includes("packets 0 ")) passed.push(name);
  }
  return passed;
}
