/**
 * Tests the network modules against the real kernel on three lab hosts. Each node has a fake API. The standard CNI
 * plugins create the pods from the configuration that the node writes.
 */
import assert from "node:assert/strict";
import { mkdir, readFile, rename, rm, writeFile } from "node:fs/promises";
import { after, before, test } from "node:test";
import { waitUntil } from "#lib/async/wait.ts";

import { createLab, openLab } from "#lab/lab.ts";
import type { Lab } from "#lab/lab.ts";
import { findProcess } from "#lab/node-process.ts";
import { identifyProcess, signal, waitForExit } from "#lab/processes.ts";
import { kubernetesVersion } from "#lib/base/version.ts";
import { waitTimeoutMs, python, waitFor } from "../harness/harness.ts";
import { client, dig, fixedPortClient } from "./clients.ts";
import { iptablesFirewall, nftablesFirewall } from "./firewalls.ts";
import { checkIsolatedAddress, checkPerimeter } from "./isolation.ts";

const dir = "/tmp/trivet-network-e2e";
const node = process.execPath;
const source = import.meta.dirname;
const closeWaitTimeout = "/proc/sys/net/netfilter/nf_conntrack_tcp_timeout_close_wait";
const sysctls = ["ipv4/ip_forward", "ipv4/conf/all/accept_redirects"].map((name) => `/proc/sys/net/${name}`);
let lab: Lab;

interface TestPod {
  name: string;
  host: string;
  ip: string;
}
const pods = new Map<string, TestPod>();

before(async () => {
  await openLab(dir).then(
    (old) => old.down(),
    () => undefined,
  );
  lab = await createLab({ dir, nodes: 3, subnet: "10.66.77.0/24" });
  await publish();
  for (const { name } of lab.hosts) await lab.mustRun(name, ["tee", ...sysctls], { input: "0" });
  for (const { name, address } of lab.hosts)
    await lab.spawn(name, "trivet", [node, `${source}/node.ts`, name, address]);
  for (const { name } of lab.hosts) await nodeReady(name);
  for (const [name, host] of [
    ["a1", "n1"],
    ["a2", "n1"],
    ["b1", "n2"],
    ["c1", "n3"],
  ] as const) {
    await startPod(name, host);
  }
  await publish();
});

after(async () => {
  await (await openLab(dir)).down();
  await rm(dir, { recursive: true, force: true });
});

test("pods reach pods on their own and on other nodes, with their own addresses", async () => {
  for (const target of ["a2", "b1", "c1"])
    assert.equal(await requestFromPod("a1", ip(target), 8080), `${target} ${ip("a1")}`);
  assert.equal(await requestFromPod("b1", ip("a1"), 8080, "udp"), `a1 ${ip("b1")}`);
});

test("nodes reach pods on any node", async () => {
  assert.match(await requestFromHost("n1", ip("a1"), 8080), /^a1 /);
  assert.match(await requestFromHost("n1", ip("c1"), 8080), /^c1 /);
});

test("the pod MTU allows for the tunnel's headers", async () => {
  const { stdout } = await inPod("a1", ["ip", "-json", "link", "show", "eth0"]);
  assert.equal((JSON.parse(stdout) as { mtu: number }[])[0]!.mtu, 1450);
});

test("a ClusterIP reaches every endpoint, from pods and from nodes, over TCP and UDP", async () => {
  await eventually(async () => assert.match(await requestFromPod("b1", "10.43.0.100", 80), /^a1|a2|c1/));
  const seen = new Set<string>();
  for (let attempt = 0; attempt < 40 && seen.size < 3; attempt++)
    seen.add((await requestFromPod("b1", "10.43.0.100", 80)).split(" ")[0]!);
  assert.deepEqual([...seen].sort(), ["a1", "a2", "c1"]);
  assert.match(await requestFromPod("a1", "10.43.0.100", 80, "udp"), /^(a1|a2|c1) /);
  assert.match(await requestFromHost("n2", "10.43.0.100", 80), /^(a1|a2|c1) /);
});

test("a pod reaches itself through its Service", async () => {
  assert.match(await requestFromPod("b1", "10.43.0.102", 80), /^b1 /);
});

test("a NodePort works on every node, and keeps the source address with externalTrafficPolicy Local", async () => {
  for (const host of lab.hosts) assert.match(await requestFromOutside(host.address, 30080), /^(a1|a2|c1) /);
  assert.equal(await requestFromOutside(lab.host("n2").address, 30081), `b1 ${lab.machineAddress}`);
  assert.equal(await requestFromOutside(lab.host("n1").address, 30081), "");
});

test("a NodePort works on 127.0.0.1 if enabled, without exposing loopback to neighbours", async () => {
  await eventually(async () => assert.match(await requestFromHost("n2", "127.0.0.1", 30080), /^(a1|a2|c1) /));
  assert.match((await lab.run("n2", client("127.0.0.1", 30080, "udp"))).stdout, /^(a1|a2|c1) /);
  assert.equal(await requestFromHost("n1", "127.0.0.1", 30080), "");
  const server = ["busybox", "nc", "-ll", "-p", "2223", "-e", "echo", "host"];
  await lab.spawn("n2", "port-2223", server, { once: true });
  await eventually(async () => assert.equal(await requestFromHost("n2", "127.0.0.9", 2223), "host"));
  const detour = `ip addr del 127.0.0.1/8 dev lo; ip addr add 127.0.0.1/32 dev lo
    echo 1 > /proc/sys/net/ipv4/conf/all/route_localnet; ip route add 127.0.0.9 via 10.42.2.1`;
  assert.equal((await inPod("b1", ["sh", "-ec", detour])).code, 0);
  assert.equal(await requestFromPod("b1", "127.0.0.9", 2223), "");
});

test("SCTP reaches a Service's endpoint on another node", async () => {
  const sctp = [python, `${source}/sctp.py`];
  await eventually(async () => {
    const [received] = await Promise.all([
      inPod("b1", ["timeout", "3", ...sctp, "receive"]),
      inPod("a1", [...sctp, "send", "10.43.0.102", "80"]),
    ]);
    assert.equal(received.stdout, `${ip("a1")} 8080\n`);
  });
});

test("a load balancer address needs no node port, can be a node address, and allows only its source ranges", async () => {
  const [n1, n2] = [lab.host("n1").address, lab.host("n2").address];
  await publish({ balancedFor: [`${lab.machineAddress}/32`, "10.42.0.0/16"] });
  await eventually(async () => assert.equal(await requestFromOutside(n2, 80), `b1 ${lab.machineAddress}`));
  await eventually(async () => assert.equal(await requestFromPod("a1", n1, 80), `b1 ${ip("a1")}`));
  const blocked = [requestFromOutside(n1, 80), requestFromHost("n2", n2, 80), requestFromHost("n3", n2, 80)];
  assert.deepEqual(await Promise.all(blocked), ["", "", ""]);
  await publish();
});

test("a Service without endpoints refuses connections immediately", async () => {
  const refusals = [
    await inPod("a1", client("10.43.0.101", 80)),
    await lab.run("n1", client("10.43.0.101", 80)),
    await inPod("a1", client("10.43.99.99", 80)),
  ];
  // The exit code would be 124 if the client had timed out.
  assert.deepEqual(
    refusals.map(({ code }) => code),
    [1, 1, 1],
  );
});

test("an added ServiceCIDR is routed while it exists, unless it contains node addresses", async () => {
  const routes = () => lab.mustRun("n1", ["ip", "route", "show", "dev", "trivet0"]);
  await publish({ ranges: ["10.44.0.0/24", "10.66.0.0/16"] });
  await eventually(async () => {
    assert.match(await requestFromHost("n1", "10.44.0.5", 80), /^c1 /);
    assert.match(await requestFromPod("a1", "10.44.0.5", 80), /^c1 /);
    assert.match(await routes(), /^10\.44\.0\.0\/24 /m);
  });
  assert.equal((await inPod("a1", client("10.44.0.99", 80))).code, 1);
  assert.doesNotMatch(await routes(), /10\.66\./);
  await publish();
  await eventually(async () => assert.doesNotMatch(await routes(), /10\.44\./));
});

test("pods and nodes resolve names at the DNS Service's address, on every node", async () => {
  const query = ["nslookup", "web.default.svc.cluster.local", "10.43.0.10"];
  for (const pod of ["a1", "b1", "c1"]) {
    const { stdout } = await inPod(pod, ["timeout", "5", "busybox", ...query]);
    assert.match(stdout, /10\.43\.0\.100/, stdout);
  }
  const { stdout } = await lab.run("n2", ["timeout", "5", "busybox", ...query]);
  assert.match(stdout, /10\.43\.0\.100/);
});

test("dnsmasq, a host port and Docker's DNAT get port 53 of the node, and never the cluster's queries", async () => {
  const nodeIP = lab.host("n1").address;
  const atNode = async () => (await lab.run("n2", dig(nodeIP))).stdout.trim();
  const assertClusterDns = async () => {
    await assertLookups((argv) => inPod("a1", argv));
    await assertLookups((argv) => lab.run("n1", argv));
  };
  assert.notEqual(await atNode(), "10.43.0.100", "the cluster DNS does not serve the network");
  for (const flags of [[], ["--bind-interfaces"]]) {
    await using _server = await startDnsmasq("n1", flags);
    await eventually(async () => assert.equal(await atNode(), "192.0.2.53"));
    await assertClusterDns();
  }
  await startPod("h3", "n1", 53);
  assert.match(await lab.mustRun("n2", client(nodeIP, 53, "udp")), /^h3 /);
  const docker = (verb: string) => `for chain in PREROUTING OUTPUT; do
    iptables -t nat ${verb} $chain -m addrtype --dst-type LOCAL -p tcp --dport 53 -j DNAT --to ${ip("h3")}:8080; done`;
  await lab.mustRun("n1", ["sh", "-ec", docker("-I")]);
  assert.match(await requestFromHost("n2", nodeIP, 53), /^h3 /);
  await assertClusterDns();
  await whileHanging(["n1"], () => eventually(assertClusterDns));
  await lab.mustRun("n1", ["sh", "-ec", docker("-D")]);
  await callPlugins("DEL", "h3", "n1", 53);
});

test("with session affinity a client stays with its endpoint", async () => {
  const seen = new Set<string>();
  for (let attempt = 0; attempt < 12; attempt++) seen.add(await requestFromPod("b1", "10.43.0.103", 80));
  assert.equal(seen.size, 1);
});

test("traffic follows added and removed endpoints", async () => {
  await publish({ without: ["a1", "a2"] });
  await eventually(async () => {
    for (let attempt = 0; attempt < 8; attempt++)
      assert.match(await requestFromPod("b1", "10.43.0.100", 80), /^c1 /);
  });
  await publish();
  await eventually(async () => assert.match(await requestFromPod("b1", "10.43.0.100", 80), /^a/));
});

test("a host port does not capture a NodePort of the same number", async () => {
  await startPod("h0", "n1", 30080);
  const request = client(lab.host("n1").address, 30080, "udp");
  for (const host of ["n1", "n2"]) assert.match(await lab.mustRun(host, request), /^(a1|a2|c1) /);
  await callPlugins("DEL", "h0", "n1", 30080);
});

test("a UDP client that keeps its port follows a Service's pod, at every kind of address", async () => {
  const expect = (expected: RegExp) =>
    eventually(async () => {
      const responses = await Promise.all([
        inPod("b1", fixedPortClient("10.43.0.11", 80, 4001)),
        inPod("b1", fixedPortClient("10.66.77.200", 80, 4002)),
        lab.run("n3", fixedPortClient(lab.host("n2").address, 30082, 4003)),
      ]);
      for (const { stdout } of responses) assert.match(stdout, expected);
    });
  await expect(/^$/);
  for (const pod of ["a1", "a2", undefined, "a1"]) {
    await publish({ moving: pod === undefined ? [] : [pod] });
    await expect(pod === undefined ? /^$/ : new RegExp(`^${pod} `));
  }
  const reverse = await inPod("b1", ["timeout", "5", "busybox", "nslookup", "10.43.0.11", "10.43.0.10"]);
  assert.match(reverse.stdout, /moving\.default\.svc/, "DNS reads the address as the proxy does");
  await publish();
  await expect(/^$/);
});

test("a UDP client that keeps its port follows a host port to its next pod", async () => {
  for (const pod of ["h1", "h2"]) {
    await startPod(pod, "n1", 5000);
    await eventually(async () =>
      assert.match(
        await lab.mustRun("n2", fixedPortClient(lab.host("n1").address, 5000, 4004)),
        new RegExp(`^${pod} `),
      ),
    );
    if (pod === "h1") await callPlugins("DEL", pod, "n1", 5000);
  }
});

test("the proxy reports its health and mode on kube-proxy's ports", async () => {
  const get = (url: string) => lab.mustRun("n1", ["busybox", "wget", "-Y", "off", "-qO-", url]);
  assert.match(await get(`http://${lab.host("n2").address}:10256/healthz`), /"nodeEligible": true/);
  assert.equal(await get("http://127.0.0.1:10249/proxyMode"), "nftables");
});

test("VXLAN is accepted only from current nodes, and other networks can share its port", async () => {
  const [n1, n3] = [lab.host("n1").address, lab.host("n3").address];
  const shell = (host: string, script: string) => lab.mustRun(host, ["sh", "-ec", script]);
  const vxlan = (id: number, remote: string, address: string) =>
    `ip link add probe type vxlan id ${id} remote ${remote} dstport 8472; ip addr add ${address}/24 dev probe; ip link set probe up`;
  const drops = async (host: string, chain: string) => {
    const rules = await shell(host, `nft list chain inet trivet-overlay ${chain}`);
    return Number(/packets (\d+)/.exec(rules)![1]);
  };
  await inPod("c1", [
    "sh",
    "-c",
    `${vxlan(116, n1, "192.168.9.3")}; busybox ping -c 1 -W 1 192.168.9.1; ip link del probe`,
  ]);
  assert.ok((await drops("n3", "forward")) > 0, "a pod cannot send from its node's address");

  const earlierDrops = await drops("n1", "input");
  await publish({ without: ["n3"] });
  // The removed node keeps pinging its peers through the overlay.
  await eventually(async () => assert.ok((await drops("n1", "input")) > earlierDrops));
  assert.equal(await requestFromPod("b1", ip("a1"), 8080), `a1 ${ip("b1")}`);
  await shell("n1", vxlan(1, n3, "192.168.9.1"));
  await shell("n3", `${vxlan(1, n1, "192.168.9.3")}; busybox ping -c 1 192.168.9.1`);
  for (const host of ["n1", "n3"]) await shell(host, "ip link del probe");

  await publish({ vxlanFilter: "off" });
  await eventually(async () => assert.doesNotMatch(await shell("n1", "nft list tables"), /trivet-overlay/));
  await publish();
  await eventually(async () => assert.equal(await requestFromPod("c1", ip("a1"), 8080), `a1 ${ip("c1")}`));
});

test("other machines reach only what is published, unless their network may route to pods", (t) =>
  checkPerimeter(t, { lab, ip, publish, eventually }));

test("an address can be isolated while the policies are unknown", () =>
  whileHanging(["n1"], () => checkIsolatedAddress({ lab, ip, requestFromPod, requestFromHost })));

test("checksum offload is disabled on the tunnel", async () => {
  const script = `const { hasChecksumOffload } = await import("${source}/../../src/network/kernel/offload.ts");
    console.log(["lo", "trivet-vxlan"].map(hasChecksumOffload).join())`;
  assert.equal(await lab.mustRun("n1", [node, "--eval", script]), "true,false\n");
});

test("rules are restored after an external flush of the ruleset or the table", async () => {
  await lab.mustRun("n2", ["nft", "flush ruleset"]);
  await lab.mustRun("n3", ["nft", "flush table ip trivet-services"]);
  for (const pod of ["b1", "c1"])
    await eventually(async () => assert.match(await requestFromPod(pod, "10.43.0.100", 80), /^(a1|a2|c1) /));
});

// These firewalls stay for the tests that follow.
test("default-deny firewalls are opened only for cluster traffic, also after a reload", async () => {
  for (const { name } of lab.hosts)
    for (const port of [10_250, 2222]) {
      const server = ["busybox", "nc", "-ll", "-p", String(port), "-e", "echo", "host"];
      await lab.spawn(name, `port-${port}`, server, { once: true });
      await eventually(async () => assert.equal(await requestFromHost(name, "127.0.0.1", port), "host"));
    }
  const onEachNode = (check: (pod: string, address: string) => Promise<void>) =>
    Promise.all(["a1", "b1", "c1"].map((pod) => check(pod, lab.host(pods.get(pod)!.host).address)));
  for (let load = 0; load < 2; load++) {
    await lab.mustRun("n1", ["iptables-nft-restore"], { input: iptablesFirewall });
    await lab.mustRun("n2", ["iptables-legacy-restore"], { input: iptablesFirewall });
    await lab.mustRun("n3", ["nft", "-f", "-"], { input: nftablesFirewall });
    await onEachNode((pod, address) =>
      eventually(async () => {
        assert.match(await requestFromPod(pod, ip("a2"), 8080), /^a2 /);
        assert.match(await requestFromPod(pod, "10.43.0.102", 80), /^b1 /);
        assert.match(await requestFromOutside(address, 30080), /^(a1|a2|c1) /);
        assert.equal(await requestFromPod(pod, address, 10_250), "host");
        assert.equal(await requestFromPod("a2", address, 10_250), "host");
        const lookUp = ["timeout", "2", "busybox", "nslookup", "web.default.svc.cluster.local", "10.43.0.10"];
        assert.match((await inPod(pod, lookUp)).stdout, /10\.43\.0\.100/);
      }),
    );
  }
  await onEachNode(async (pod, address) => {
    const forbidden = [
      requestFromPod(pod, address, 2222),
      requestFromOutside(address, 10_250),
      requestFromPod(pod, ip("a2"), 8080, "udp"),
    ];
    assert.deepEqual(await Promise.all(forbidden), ["", "", ""]);
  });
});

test("a firewall reload immediately after a repair is also repaired", async () => {
  for (let load = 0; load < 2; load++) {
    await lab.mustRun("n2", ["iptables-legacy-restore"], { input: iptablesFirewall });
    await eventually(async () =>
      assert.match(await lab.mustRun("n2", ["iptables-legacy-save"]), /-j TRIVET-FORWARD/),
    );
  }
});

test("a NetworkPolicy allows only the listed peers and the node's probes", async () => {
  const onlyFromA1 = {
    podSelector: { matchLabels: { name: "b1" } },
    ingress: [{ from: [{ podSelector: { matchLabels: { name: "a1" } } }], ports: [{ port: "echo" }] }],
  };
  const denyEgress = { podSelector: { matchLabels: { name: "c1" } }, policyTypes: ["Egress"] };
  const linkLocal = /inet6 (fe80[^/]+)/.exec((await inPod("a2", ["ip", "addr"])).stdout)![1];
  const ping = ["busybox", "ping", "-6", "-c1", "-W1", `${linkLocal}%eth0`];
  await lab.mustRun("n1", ["tee", "/proc/sys/net/bridge/bridge-nf-call-ip6tables"], { input: "0" });
  assert.equal((await inPod("a1", ping)).code, 0);
  await publish({ policies: [onlyFromA1, denyEgress] });
  await eventually(async () =>
    assert.equal((await inPod("a1", ping)).code, 1, "IPv6 must not bypass the policy"),
  );
  await eventually(async () => assert.equal(await requestFromPod("a2", ip("b1"), 8080), ""));
  await eventually(async () => assert.equal(await requestFromPod("c1", ip("a1"), 8080), ""));
  assert.match(await requestFromPod("a1", ip("b1"), 8080), /^b1 /);
  assert.match(await requestFromPod("a1", "10.43.0.102", 80), /^b1 /, "also through its Service");
  assert.match(await requestFromPod("b1", "10.43.0.102", 80), /^b1 /, "a pod reaches itself");
  assert.match(await requestFromHost("n2", ip("b1"), 8080), /^b1 /);
  assert.match(await requestFromPod("a1", ip("c1"), 8080), /^c1 /, "replies are not new connections");
  const lookUp = ["timeout", "5", "busybox", "nslookup", "web.default.svc.cluster.local", "10.43.0.10"];
  assert.match((await inPod("c1", lookUp)).stdout, /10\.43\.0\.100/);
  // The nodes have no upstream server, so a forwarded query fails.
  assert.deepEqual([await outsideLookup("c1"), await outsideLookup("a1")], ["NXDOMAIN", "SERVFAIL"]);
  assert.equal(await requestFromPod("a1", "10.43.0.10", 10_250), "host");
  assert.equal(await requestFromPod("c1", "10.43.0.10", 10_250), "", "only DNS is exempt at the DNS address");
  await publish();
  await eventually(async () => assert.match(await requestFromPod("a2", ip("b1"), 8080), /^b1 /));
  await eventually(async () => assert.equal((await inPod("a1", ping)).code, 0));
});

test("other nodes answer for a node that hangs, despite firewalls and a policy that denies all egress", async (t) => {
  t.after(() => publish());
  await publish({ policies: [{ podSelector: {}, policyTypes: ["Egress"] }] });
  await eventually(async () => assert.equal(await requestFromPod("c1", ip("a1"), 8080), ""));
  const assertClusterDns = (pod: string) => eventually(() => assertLookups((argv) => inPod(pod, argv)));
  await using _server = await startDnsmasq("n3", []);
  await assertClusterDns("c1");
  await whileHanging(["n3"], async () => {
    await assertClusterDns("c1");
    await eventually(async () => assert.equal(await outsideLookup("c1"), "NXDOMAIN"));
    const direct = await inPod("c1", dig("10.42.1.1"));
    assert.match(direct.stdout, /timed out/, "the policy still applies to another node's own address");
  });
  // Without its leases, a node is as if it had stopped.
  await whileHanging(["n1", "n3"], async () => {
    for (const host of ["n1", "n3"])
      await lab.mustRun(host, ["nft", "flush set ip trivet-dns serving; flush set ip trivet-dns listening"]);
    for (let round = 0; round < 5; round++) await assertLookups((argv) => inPod("c1", argv));
  });
  // The reused port now has a conntrack entry for one of these nodes.
  await whileHanging(["n1", "n2"], () => assertClusterDns("c1"));
  await whileHanging(["n1"], () => assertClusterDns("a1"));
});

test("traffic that leaves the cluster is masqueraded with the node's address", async () => {
  await lab.spawn("n3", "outside", [node, `${source}/echo.ts`, "outside", "9999"], { once: true });
  await eventually(async () =>
    assert.equal(
      await requestFromPod("a1", lab.host("n3").address, 9999),
      `outside ${lab.host("n1").address}`,
    ),
  );
});

// The API objects do not change: this works without a control plane.
test("traffic, conntrack entries and DNS avoid an unreachable node until it recovers", async () => {
  const names = async () =>
    (
      await inPod("b1", [
        "timeout",
        "5",
        "busybox",
        "nslookup",
        "all.default.svc.cluster.local",
        "10.43.0.10",
      ])
    ).stdout;
  await eventually(async () => assert.ok((await names()).includes(ip("c1"))));
  await holdConnections("b1", "10.43.0.100", 60);
  await eventually(async () => assert.ok((await flowsOf("n2", "10.43.0.100")).has(ip("c1"))));

  await lab.partition("n3", { from: ["n2"] });
  await eventually(async () =>
    assert.deepEqual(await flowsOf("n2", "10.43.0.100"), new Set([ip("a1"), ip("a2")])),
  );
  const log = await readFile(`${dir}/logs/n2-trivet.log`, "utf8");
  assert.match(
    log.match(/node is unreachable, diverting traffic.*/g)!.at(-1)!,
    /"n3".*"indirect"/,
    "n1 can still reach n3",
  );
  for (let attempt = 0; attempt < 12; attempt++) {
    assert.match(await requestFromPod("b1", "10.43.0.100", 80), /^a/);
    assert.match(await requestFromOutside(lab.host("n2").address, 30080), /^a/);
  }
  assert.deepEqual((await names()).match(/10\.42\.\S+/g), [ip("a1")]);

  await lab.heal("n3");
  await eventually(async () => assert.match(await requestFromPod("b1", "10.43.0.100", 80), /^c1 /));
});

test("a removed endpoint keeps its established connections, but not unanswered attempts", async () => {
  await publish({ moving: ["a1", "a2"] });
  await eventually(async () => assert.match(await requestFromPod("b1", "10.43.0.11", 80), /^a/));
  await inPod("a2", ["ip", "route", "add", "blackhole", ip("b1")]);
  await holdConnections("b1", "10.43.0.11", 40);
  const unanswered = () => flowsOf("n2", "10.43.0.11", false);
  await eventually(async () => assert.deepEqual(await unanswered(), new Set([ip("a2")])));
  await publish({ moving: ["c1"] });
  await eventually(async () => assert.deepEqual(await unanswered(), new Set()));
  assert.ok((await flowsOf("n2", "10.43.0.11")).has(ip("a1")));
  await inPod("a2", ["ip", "route", "del", "blackhole", ip("b1")]);
  await publish();
});

test("a node restores its network after a power cut", async () => {
  await lab.kill("n3");
  await rm(lab.pathOf("n3", "/var/lib/trivet/ready.json"));
  await lab.start("n3");
  await nodeReady("n3");
  await startPod("c1", "n3");
  await publish();
  await eventually(async () => assert.equal(await requestFromPod("a1", ip("c1"), 8080), `c1 ${ip("a1")}`));
  await eventually(async () => assert.match(await requestFromPod("c1", "10.43.0.102", 80), /^b1 /));
});

test("conntrack keeps half-closed connections for an hour, as with kube-proxy", async () => {
  assert.equal(await lab.mustRun("n1", ["cat", closeWaitTimeout]), "3600\n");
});

test("removing the network reverts devices, rules and sysctls, but keeps forwarding for Docker", async () => {
  await lab.mustRun("n2", ["ip", "link", "add", "docker0", "type", "bridge"]);
  await lab.mustRun("n3", ["nft", "-f", "-"], { input: nftablesFirewall });
  await eventually(async () =>
    assert.match(await lab.mustRun("n3", ["nft", "list ruleset"]), /jump trivet-input/),
  );
  assert.match(await lab.mustRun("n1", ["iptables-save"]), /CNI-HOSTPORT/);
  // An interrupted portmap plugin leaves such chains behind.
  await lab.mustRun("n1", ["sh", "-ec", "iptables -t nat -N CNI-SN-0a; ip6tables -t nat -N CNI-DN-0a"]);
  for (const { name } of lab.hosts) {
    await lab.stop(name);
    const left = await lab.mustRun(name, [
      "sh",
      "-ec",
      "nft list ruleset; iptables-legacy-save; ip -br link",
    ]);
    assert.doesNotMatch(left, /trivet|CNI-/i);
    assert.match(left, /dport 9999/, "the firewall's own rules stay");
  }
  assert.equal(await lab.mustRun("n1", ["cat", ...sysctls]), "0\n0\n");
  assert.equal(await lab.mustRun("n1", ["cat", closeWaitTimeout]), "60\n");
  assert.equal(await lab.mustRun("n2", ["cat", ...sysctls]), "1\n0\n");
});

function ip(pod: string): string {
  return pods.get(pod)!.ip;
}

async function nodeReady(name: string): Promise<void> {
  const path = lab.pathOf(name, "/var/lib/trivet/ready.json");
  const ready = () =>
    readFile(path).then(
      () => true,
      () => false,
    );
  if (await waitUntil(ready, { timeoutMs: waitTimeoutMs })) return;
  throw new Error(await readFile(`${dir}/logs/${name}-trivet.log`, "utf8"));
}

/** Runs the CNI plugins as containerd would. Resolves with the address of a pod that is added. */
async function callPlugins(command: "ADD" | "DEL", name: string, host: string, hostPort?: number) {
  const runtimeConfig = {
    portMappings: hostPort ? [{ hostPort, containerPort: 8080, protocol: "udp" }] : [],
  };
  const text = await lab.mustRun(host, ["cat", "/var/lib/trivet/cni/net.d/10-trivet.conflist"]);
  const list = JSON.parse(text) as { cniVersion: string; name: string; plugins: object[] };
  let prevResult: { ips: { address: string }[] } | undefined;
  for (const plugin of command === "ADD" ? list.plugins : list.plugins.toReversed()) {
    const input = JSON.stringify({
      cniVersion: list.cniVersion,
      name: list.name,
      ...plugin,
      runtimeConfig,
      prevResult,
    });
    const type = (plugin as { type: string }).type;
    const env = {
      CNI_COMMAND: command,
      CNI_CONTAINERID: name,
      CNI_NETNS: `/run/netns/${name}`,
      CNI_IFNAME: "eth0",
      CNI_PATH: "/usr/lib/cni",
    };
    const output = await lab.mustRun(host, [`/usr/lib/cni/${type}`], { input, env });
    if (command === "ADD") prevResult = JSON.parse(output) as typeof prevResult;
  }
  return prevResult?.ips[0]!.address.split("/")[0];
}

/** Creates a network namespace and runs the echo server in it. */
async function startPod(name: string, host: string, hostPort?: number): Promise<void> {
  await lab.mustRun(host, ["ip", "netns", "add", name]);
  pods.set(name, { name, host, ip: (await callPlugins("ADD", name, host, hostPort))! });
  await lab.mustRun(host, ["ip", "-n", name, "link", "set", "dev", "lo", "up"]);
  const program = [node, `${source}/echo.ts`, name, "8080"];
  await lab.spawn(host, `pod-${name}`, ["nsenter", `--net=/run/netns/${name}`, ...program], { once: true });
  await eventually(async () =>
    assert.match(await requestFromHost(host, ip(name), 8080), new RegExp(`^${name}`)),
  );
}

async function holdConnections(pod: string, address: string, count: number): Promise<void> {
  const program = [node, `${source}/hold.ts`, address, "80", String(count)];
  await lab.spawn(
    pods.get(pod)!.host,
    `hold-${address}`,
    ["nsenter", `--net=/run/netns/${pod}`, ...program],
    { once: true },
  );
}

/** Returns the endpoints of the host's TCP conntrack entries for a Service address. */
async function flowsOf(host: string, address: string, isAnswered = true): Promise<Set<string>> {
  const flows = (await lab.mustRun(host, ["cat", "/proc/net/nf_conntrack"])).matchAll(
    / tcp .*? dst=(\S+) sport=\d+ dport=\d+ (.*?)src=(\S+)/g,
  );
  const matching = flows.filter(
    ([, to, marks]) => to === address && marks!.includes("UNREPLIED") !== isAnswered,
  );
  return new Set(matching.map(([, , , target]) => target!));
}

function inPod(pod: string, argv: string[]) {
  const { host } = pods.get(pod)!;
  return lab.run(host, ["nsenter", `--net=/run/netns/${pod}`, ...argv]);
}

/** Looks up a Service over UDP from a new and from a reused port, and over TCP. Every lookup must succeed. */
async function assertLookups(run: (argv: string[]) => Promise<{ stdout: string }>): Promise<void> {
  const queries = [[], ["-b", "0.0.0.0#4053"], ["+tcp"]].map((flags) => dig("10.43.0.10", flags));
  for (const argv of queries) assert.equal((await run(argv)).stdout, "10.43.0.100\n", argv.join(" "));
}

async function outsideLookup(pod: string): Promise<string | undefined> {
  const { stdout } = await inPod(pod, ["dig", "+tries=1", "+time=4", "@10.43.0.10", "outside.example"]);
  return /status: (\w+)/.exec(stdout)?.[1];
}

/** Starts a dnsmasq that answers every query with 192.0.2.53. */
async function startDnsmasq(host: string, flags: string[]): Promise<AsyncDisposable> {
  const argv = ["dnsmasq", "-C", "/dev/null", "--no-daemon", "--no-resolv", "--address=/#/192.0.2.53"];
  const server = identifyProcess(await lab.spawn(host, "dnsmasq", [...argv, ...flags], { once: true }))!;
  return {
    async [Symbol.asyncDispose]() {
      signal(server, "SIGTERM");
      await waitForExit(server, waitTimeoutMs);
    },
  };
}

async function whileHanging(hosts: string[], check: () => Promise<void>): Promise<void> {
  const processes = hosts.map((host) => findProcess(lab.id, host, /^\S+ \S+\/network\/node\.ts /)!);
  for (const each of processes) signal(each, "SIGSTOP");
  try {
    await check();
  } finally {
    for (const each of processes) signal(each, "SIGCONT");
  }
}

async function requestFromPod(pod: string, address: string, port: number, protocol = "tcp"): Promise<string> {
  return (await inPod(pod, client(address, port, protocol))).stdout.trim();
}

async function requestFromHost(host: string, address: string, port: number): Promise<string> {
  return (await lab.run(host, client(address, port))).stdout.trim();
}

async function requestFromOutside(address: string, port: number): Promise<string> {
  const { execute } = await import("#lib/host/subprocess.ts");
  const [command, ...args] = client(address, port) as [string, ...string[]];
  return (await execute(command, args)).stdout.trim();
}

async function eventually(check: () => Promise<void>): Promise<void> {
  await waitFor("the check", () => check().then(() => true));
}

interface PublishOptions {
  /** The ranges of additional ServiceCIDRs. */
  ranges?: string[];
  /** The names of pods and nodes. */
  without?: string[];
  vxlanFilter?: "on" | "off";
  directRouting?: string;
  policies?: object[];
  /** If set, adds the Service "moving" with these pods. */
  moving?: string[];
  /** If set, adds a LoadBalancer Service with these source ranges on the addresses of n1 and n2. */
  balancedFor?: string[];
}

/** Writes the same objects to the fake API of every node. */
async function publish({
  without = [],
  vxlanFilter = "on",
  directRouting,
  policies = [],
  moving,
  ranges = [],
  balancedFor,
}: PublishOptions = {}): Promise<void> {
  const objects = {
    "/api/v1/configmaps": [
      {
        metadata: { name: "trivet-settings", namespace: "kube-system" },
        data: { "vxlan-filter": vxlanFilter, "direct-routing": directRouting },
      },
    ],
    "/api/v1/nodes": lab.hosts
      .filter(({ name }) => !without.includes(name))
      .map(({ name, address, index }) => ({
        metadata: { name },
        spec: { podCIDR: `10.42.${index}.0/24` },
        status: {
          addresses: [{ type: "InternalIP", address }],
          conditions: [{ type: "Ready", status: "True" }],
          nodeInfo: { kubeletVersion: kubernetesVersion },
        },
      })),
    "/api/v1/pods": [...pods.values()].map((pod) => ({
      metadata: { name: pod.name, namespace: "default", labels: { name: pod.name } },
      spec: {
        nodeName: pod.host,
        containers: [{ name: "echo", ports: [{ name: "echo", containerPort: 8080 }] }],
      },
      status: { phase: "Running", podIP: pod.ip },
    })),
    "/apis/networking.k8s.io/v1/networkpolicies": policies.map((spec, at) => ({
      metadata: { name: `policy-${at}`, namespace: "default" },
      spec,
    })),
    "/apis/networking.k8s.io/v1/servicecidrs": ranges.map((cidr, at) => ({
      metadata: { name: `range-${at}` },
      spec: { cidrs: [cidr] },
    })),
    "/api/v1/namespaces": [{ metadata: { name: "default" } }],
    "/api/v1/services": [
      service("web", "10.43.0.100", { type: "NodePort" }, 30080),
      service("all", "None", {}),
      service("empty", "10.43.0.101", {}),
      service("self", "10.43.0.102", { type: "NodePort", externalTrafficPolicy: "Local" }, 30081),
      service("sticky", "10.43.0.103", { sessionAffinity: "ClientIP" }),
      ...(ranges.length > 0 ? [service("added", "10.44.0.5", {})] : []),
      ...(balancedFor ? [balanced(balancedFor)] : []),
      // Without normalization, nft would parse this address as 10.43.0.9.
      ...(moving
        ? [service("moving", "10.43.0.011", { type: "NodePort", externalIPs: ["10.66.77.200"] }, 30082)]
        : []),
    ],
    "/apis/discovery.k8s.io/v1/endpointslices": [
      slice("web", ["a1", "a2", "c1"]),
      slice("moving", moving ?? []),
      slice("all", ["a1", "c1"]),
      slice("self", ["b1"]),
      slice("balanced", ["b1"]),
      slice("added", ["c1"]),
      slice("sticky", ["a1", "a2", "b1", "c1"]),
    ],
  };
  function service(name: string, clusterIP: string, spec: object, nodePort?: number) {
    const ports = ["TCP", "UDP", "SCTP"].map((protocol) => ({
      name: protocol.toLowerCase(),
      protocol,
      port: 80,
      nodePort,
    }));
    return {
      metadata: { name, namespace: "default" },
      spec: { clusterIP, clusterIPs: [clusterIP], ports, ...spec },
    };
  }
  function balanced(loadBalancerSourceRanges: string[]) {
    const spec = { type: "LoadBalancer", externalTrafficPolicy: "Local", loadBalancerSourceRanges };
    const ingress = ["n1", "n2"].map((name) => ({ ip: lab.host(name).address, ipMode: "VIP" }));
    return { ...service("balanced", "10.43.0.104", spec), status: { loadBalancer: { ingress } } };
  }
  function slice(name: string, names: string[]) {
    const present = names
      .filter((pod) => pods.has(pod) && !without.includes(pod))
      .map((pod) => pods.get(pod)!);
    return {
      metadata: { name, namespace: "default", labels: { "kubernetes.io/service-name": name } },
      addressType: "IPv4",
      ports: ["TCP", "UDP", "SCTP"].map((protocol) => ({
        name: protocol.toLowerCase(),
        protocol,
        port: 8080,
      })),
      endpoints: present.map((pod) => ({
        addresses: [pod.ip],
        nodeName: pod.host,
        conditions: { ready: true },
      })),
    };
  }
  for (const { name } of lab.hosts) {
    const path = lab.pathOf(name, "/var/lib/trivet/objects.json");
    await mkdir(lab.pathOf(name, "/var/lib/trivet"), { recursive: true });
    await writeFile(`${path}.new`, JSON.stringify(objects));
    await rename(`${path}.new`, path);
  }
}
