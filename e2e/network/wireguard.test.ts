/**
 * Tests a WireGuard cluster with a worker, n5, on a home network. n4 is its NAT router and allows no inbound
 * connections. n1 and n2 are control-plane nodes. n2 is unreachable from the home network, so n1 must relay. n3 is a
 * witness.
 */
import assert from "node:assert/strict";
import { after, before, describe, test } from "node:test";
import { pods } from "#kube/kinds/resources.ts";
import { needs } from "#lib/testing/needs.test-support.ts";
import { findExecutable } from "#lib/host/paths.ts";
import type { Lab } from "#lab/lab.ts";
import { createLab } from "#lab/lab.ts";
import { webPod } from "./addresses/web.ts";
import { hasKubectl, Kubectl, launcher, must, skipUnlessRoot, waitFor } from "../harness/harness.ts";
import { TestLab } from "../harness/lab.ts";

const hasBinaries = hasKubectl && findExecutable("wg") && findExecutable("wireguard-go");
const skip = skipUnlessRoot || (hasBinaries ? false : needs.debianPackages);
const [router, home] = ["n4", "n5"];

describe("encrypted links", { skip }, () => {
  let lab: Lab;
  let kubectl: Kubectl;
  const options = { env: { HOME: "/var/lib" }, timeoutMs: 300_000 };
  const trivet = (host: string, ...args: string[]) => lab.mustRun(host, [launcher, ...args], options);
  const shell = (host: string, script: string) => lab.mustRun(host, ["sh", "-ec", script]);
  const join = async (host: string, ...role: string[]) =>
    trivet(host, "join", ...role, (await trivet("n1", "add-node", ...role, "--format", "short")).trim());
  const keyOf = async (host: string) => (await shell(host, "wg show trivet-wg public-key")).trim();

  /** Pings with a payload that does not fit into one packet. */
  async function reaches(from: string, to: string): Promise<void> {
    const { status } = await kubectl.api.get(pods, `on-${to}`);
    const ping = ["exec", `on-${from}`, "--", "ping", "-c", "1", "-W", "2", "-s", "3000", status!.podIP!];
    await waitFor(`${to} from ${from}`, () => kubectl.ok(ping));
  }

  before(async () => {
    await TestLab.down();
    lab = await createLab({ nodes: 5 });
    kubectl = new Kubectl(lab.pathOf("n1", "/var/lib/trivet/kubeconfig"));
    await shell(home, "ip link del eth0");
    const pidOf = (host: string) => String(lab.host(host).init!.pid);
    const vethArgs = [
      "name",
      "lan",
      "netns",
      pidOf(router),
      "type",
      "veth",
      "peer",
      "name",
      "eth0",
      "netns",
      pidOf(home),
    ];
    await must("ip", ["link", "add", ...vethArgs]);
    await shell(
      home,
      "ip addr add 192.168.1.2/24 dev eth0; ip link set eth0 up; ip route add default via 192.168.1.1",
    );
    await shell(
      router,
      `ip addr add 192.168.1.1/24 dev lan; ip link set lan up; echo 1 > /proc/sys/net/ipv4/ip_forward
      nft 'add table ip home; add chain ip home out { type nat hook postrouting priority 100; }; add rule ip home out oifname eth0 masquerade'
      ip route add blackhole 10.66.0.12`,
    );
    // Strict reverse path filtering is the default on Red Hat systems.
    await shell("n2", "echo 1 > /proc/sys/net/ipv4/conf/all/rp_filter");
    await trivet("n1", "up", "--wireguard");
    await join("n2");
    await join("n3", "--witness");
    await join(home, "--worker");
    // A node can be down for longer than the pod failover delay.
    const tolerateAll = { tolerations: [{ operator: "Exists" }] };
    await kubectl.api.apply(...["n1", "n2", home].map((node) => webPod(`on-${node}`, node, {}, tolerateAll)));
    await kubectl.api.waitForAll(pods, "Ready");
  });
  after(() => TestLab.down());

  test("pods behind NAT are reachable in both directions, directly and through a control-plane node", async () => {
    for (const node of ["n1", "n2"]) {
      await reaches(node, home);
      await reaches(home, node);
    }
    assert.match(await trivet("n2", "status"), /wireguard: n5 is relayed through n1/);
  });

  test("all traffic between nodes uses the tunnel's port", async () => {
    const fromNodes = "iifname eth0 ip saddr 10.66.0.11-10.66.0.14";
    await shell(
      "n2",
      `nft 'add table ip count; add chain ip count in { type filter hook prerouting priority -300; }
      add rule ip count in ${fromNodes} udp dport 8474 counter accept
      add rule ip count in ${fromNodes} tcp dport 8474 accept; add rule ip count in ${fromNodes} tcp sport 8474 accept
      add rule ip count in ${fromNodes} counter'`,
    );
    await reaches("n1", "n2");
    await reaches("n2", "n1");
    await kubectl.ok(["exec", "on-n1", "--", "sh", "-c", "echo | nc 10.66.0.12 10256"]);
    const counts = [...(await shell("n2", "nft list table ip count")).matchAll(/packets (\d+)/g)].map(
      ([, n]) => Number(n),
    );
    assert.ok(counts[0]! > 10);
    assert.equal(counts[1], 0);
  });

  test("nodes rotate their keys, and a node that was down during the rotation reconnects", async () => {
    await trivet("n2", "stop");
    for (const host of ["n1", "n3", home]) {
      const old = await keyOf(host);
      await trivet(host, "certs", "--renew");
      await waitFor(`a new key of ${host}`, async () => (await keyOf(host)) !== old);
    }
    await reaches("n1", home);
    await shell("n2", "ip link del trivet-wg");
    await trivet("n2", "start");
    await reaches("n2", home);
  });

  test("the mtu setting applies to both tunnels and to new pods", async () => {
    await trivet(home, "up", "--mtu", "1400");
    await waitFor(
      "the tunnels' MTUs",
      async () =>
        (await shell(home, "cd /sys/class/net; cat trivet-wg/mtu trivet-vxlan/mtu")) === "1320\n1270\n",
    );
    await kubectl.api.apply(webPod("on-narrow-link", home, {}));
    await kubectl.api.waitForReadyPod("on-narrow-link");
    assert.match(
      await kubectl.ok(["exec", "on-narrow-link", "--", "cat", "/sys/class/net/eth0/mtu"]),
      /^1270$/m,
    );
    await reaches("narrow-link", "n1");
    await kubectl.api.delete(pods, "on-narrow-link", { gracePeriodSeconds: 1 });
  });

  test("nodes can reach the API's virtual IP", async () => {
    await trivet("n1", "settings", "set", "api-address=10.66.0.100");
    for (const host of ["n1", "n2", "n3"])
      assert.equal(await shell(host, "curl -sk --max-time 20 https://10.66.0.100:16443/livez"), "ok");
  });

  test("a removed node is no longer a peer, and reset leaves nothing behind", async () => {
    const key = await keyOf(home);
    await trivet("n1", "remove-node", home);
    await waitFor(
      "the key's removal",
      async () => !(await shell("n2", "wg show trivet-wg peers")).includes(key),
    );
    await trivet(home, "reset", "--yes");
    assert.doesNotMatch(
      await shell(home, "ip link; ip rule; ip route show table all; nft list tables"),
      /trivet|404\d/,
    );
  });

  test("shutdown terminates the node's pods gracefully", async () => {
    await trivet("n2", "shutdown");
    assert.match(
      await shell("n2", "grep -F shutdown /var/lib/trivet/trivet.log || :"),
      /"count":1,"late":\[\],"msg":"terminated pods for shutdown"/,
    );
  });
});
