/** Changes real devices in a private network namespace. */
import assert from "node:assert/strict";
import { execFileSync, spawnSync } from "node:child_process";
import { test } from "node:test";
import { needs } from "#lib/testing/needs.test-support.ts";
import { stoppedNode } from "./stopped-node.test-support.ts";

const skip = spawnSync("unshare", ["--net", "--mount", "true"]).status !== 0 && needs.root;

/** Returns the output of a script that can call `ip`, `plug` a device in, and `watch` as an offline node. */
function onOwnHost(script: string, dataDir = ""): string {
  const program = `
    import { execSync } from "node:child_process";
    import { readIdentity } from "#cluster/state/identity.ts";
    import { defaultAddress, hostAddresses } from "#ops/service/host-addresses.ts";
    import { AddressWatcher } from "./address-watcher.ts";
    execSync("mount -t tmpfs tmpfs /run");
    const ip = (...lines) => String(execSync("ip -batch -", { input: lines.join("\\n") }));
    function plug(device, address) {
      ip("link add " + device + " up type veth peer name veth" + device, "link set veth" + device + " up");
      ip("address add " + address + "/24 dev " + device);
      while (!hostAddresses().includes(address)) ip("link show " + device);
    }
    function watch() {
      const identity = { ...readIdentity(process.argv[1]), address: "198.19.255.254" };
      const watcher = new AddressWatcher(process.argv[1], identity, console);
      return () => watcher.roamWhile(async () => true);
    }
    ${script}`;
  const argv = ["--net", "--mount", process.execPath, "--input-type=module", "-e", program, dataDir];
  return execFileSync("unshare", argv, { cwd: import.meta.dirname, encoding: "utf8" }).trim();
}

test("a node does not move to an address in the pod or Service CIDR", { skip }, async (t) => {
  const script = `plug("wlan0", "10.42.0.1"); plug("eth0", "10.43.0.7"); await watch()();`;
  assert.match(onOwnHost(script, (await stoppedNode(t)).dataDir), /retaining the node's address/);
});

test("a retained address returns after its device is deleted", { skip }, async (t) => {
  const script = `const check = watch();
    await check();
    ip("link del trivet-node");
    await check();
    console.log(ip("address show"));`;
  assert.match(onOwnHost(script, (await stoppedNode(t)).dataDir), /inet 198\.19\.255\.254/);
});

test("a VPN's route to 0.0.0.0/1 is not a default route", { skip }, () => {
  const script = `plug("eth0", "192.0.2.2"); plug("tun0", "198.51.100.2");
    ip("route add default dev eth0", "route add 0.0.0.0/1 dev tun0");
    console.log(defaultAddress("IPv4"));`;
  assert.equal(onOwnHost(script), "192.0.2.2");
});

test('an uplink whose name starts with "lo" is not a loopback device', { skip }, () => {
  const script = `plug("lom1", "192.0.2.2"); ip("link set lo up", "route add default dev lom1");
    console.log(defaultAddress("IPv4"));`;
  assert.equal(onOwnHost(script), "192.0.2.2");
});
