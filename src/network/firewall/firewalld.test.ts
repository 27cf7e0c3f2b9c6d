import assert from "node:assert/strict";
import { test } from "node:test";

import { firewalldChanges } from "./firewalld.ts";
import type { FirewalldState } from "./firewalld.ts";

const needs = { clusterCidr: "10.42.0.0/16", nodeIP: "192.0.2.1", peerIPs: ["192.0.2.2"], servedPorts: [] };
const peerRule =
  'rule priority="32116" family="ipv4" source address="192.0.2.2" port port="8472" protocol="udp" accept';
const podRules = [
  'rule priority="32116" family="ipv4" source address="10.42.0.0/16" port port="53" protocol="udp" accept',
  'rule priority="32116" family="ipv4" source address="10.42.0.0/16" port port="53" protocol="tcp" accept',
  'rule priority="32116" family="ipv4" source address="10.42.0.0/16" port port="8473" protocol="udp" accept',
  'rule priority="32116" family="ipv4" source address="10.42.0.0/16" protocol value="icmp" accept',
  'rule priority="32117" family="ipv4" source address="10.42.0.0/16" reject',
];
const opened = state(
  zone("home", "eth0", [peerRule, 'rule service name="ssh" accept']),
  zone("trusted", "trivet-vxlan trivet0 wg0", podRules),
);

test("peers are allowed in the zone of the node's device, and pods are restricted before they are trusted", () => {
  assert.deepEqual(firewalldChanges(state(zone("home", "eth0"), zone("trusted", "")), needs), [
    ["--zone=home", `--add-rich-rule=${peerRule}`],
    ["--zone=trusted", ...podRules.map((rule) => `--add-rich-rule=${rule}`)],
    ["--zone=trusted", "--add-interface=trivet0", "--add-interface=trivet-vxlan"],
  ]);
  assert.deepEqual(firewalldChanges(opened, needs), []);
});

test("mDNS is allowed in the zone of each device that answers it", () => {
  const rule =
    'rule priority="32116" family="ipv4" destination address="224.0.0.251" port port="5353" protocol="udp" accept';
  assert.deepEqual(firewalldChanges(opened, { ...needs, mdnsDevices: ["eth0"] }), [
    ["--zone=home", `--add-rich-rule=${rule}`],
  ]);
});

test("cleanup removes only Trivet's rules and devices", () => {
  assert.deepEqual(firewalldChanges(opened, undefined), [
    ["--zone=trusted", "--remove-interface=trivet0", "--remove-interface=trivet-vxlan"],
    ["--zone=home", `--remove-rich-rule=${peerRule}`],
    ["--zone=trusted", ...podRules.map((rule) => `--remove-rich-rule=${rule}`)],
  ]);
});

test("devices that the administrator has assigned to a zone are left alone", () => {
  const customized = {
    ...state(zone("dmz", "trivet-vxlan"), zone("trusted", "trivet0")),
    permanentDevices: ["trivet0"],
  };
  assert.deepEqual(firewalldChanges(customized, needs), [["--zone=public", `--add-rich-rule=${peerRule}`]]);
  assert.deepEqual(firewalldChanges(customized, undefined), []);
});

function state(...zones: string[]): FirewalldState {
  return {
    listing: [zone("public", ""), ...zones].join("\n"),
    defaultZone: "public",
    nodeDevice: "eth0",
    permanentDevices: [],
  };
}

function zone(name: string, interfaces: string, rules: string[] = []): string {
  return `${name} (active)\n  interfaces: ${interfaces}\n  sources: \n  rich rules: \n\t${rules.join("\n\t")}\n`;
}
