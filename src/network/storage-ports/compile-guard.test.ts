/** e2e/storage/shared-routes.test.ts tests the rules against the kernel. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { compileAllowRules } from "#network/firewall/allow-rules.ts";
import { iptablesChanges } from "#network/firewall/iptables.ts";
import { renderChange, renderRuleset } from "#network/nftables/ruleset.ts";
import { compileStorageGuard } from "./compile-guard.ts";

test("a new node adds only its address of the volumes' family", () => {
  const withPeers = (...peers: string[]) => compileStorageGuard("fd00::1", peers, undefined);
  assert.equal(
    renderChange(withPeers(), withPeers("192.0.2.2", "fd00::2")),
    "add element inet trivet-storage-ports nodes { fd00::2 }\n",
  );
});

test("with WireGuard, connections from outside the tunnel are dropped", () => {
  assert.match(
    renderRuleset(compileStorageGuard("192.0.2.1", [], "trivet-wg")),
    /19200-19967 iifname != \{ "lo", "trivet-wg" \} drop/,
  );
});

test("a host firewall is opened only for peers, and only with replicated storage", () => {
  function storageRules(hasReplicatedStorage: boolean): string[] {
    const node = {
      clusterCidr: "10.42.0.0/16",
      nodeIP: "192.0.2.1",
      peerIPs: ["192.0.2.2"],
      servedPorts: [],
    };
    const rules = compileAllowRules({ ...node, hasReplicatedStorage }, ["IPv4"]);
    return iptablesChanges("-P INPUT DROP\n-P FORWARD DROP", rules).filter((line) =>
      /19200|169\.254/.test(line),
    );
  }
  assert.deepEqual(storageRules(false), []);
  assert.deepEqual(storageRules(true), [
    "-A TRIVET-INPUT -s 192.0.2.2 -p tcp -m multiport --dports 19200:19455 -j ACCEPT",
    "-A TRIVET-FORWARD -d 169.254.78.0/23 -m conntrack --ctstate DNAT -j ACCEPT",
  ]);
});
