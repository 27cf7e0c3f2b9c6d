/** Tests changes to the Node object, the host's firewall and its resolver while pods run on real nodes. */
import assert from "node:assert/strict";
import { writeFile } from "node:fs/promises";
import { after, before, describe, test } from "node:test";
import { endpointSlices, nodes, pods } from "#kube/kinds/resources.ts";
import type { EndpointSlice } from "#kube/kinds/resources.ts";
import { needs } from "#lib/testing/needs.test-support.ts";

import { demoImage } from "#ops/setup/demo.ts";
import { openLab } from "#lab/lab.ts";
import type { Lab } from "#lab/lab.ts";
import { hasKubectl, skipUnlessRoot, waitFor } from "../harness/harness.ts";
import { TestLab } from "../harness/lab.ts";

const skip = skipUnlessRoot || (hasKubectl ? false : needs.debianPackages);

describe("the network of running pods", { skip }, () => {
  let lab: TestLab;
  let hosts: Lab;
  before(async () => {
    lab = await TestLab.up(1, 1);
    hosts = await openLab();
    await Promise.all([startPod("one", "n1"), startPod("two", "n2", {}, 8088)]);
  });
  after(() => TestLab.down());

  test("a deleted Node gets its pod CIDR back, and its pods keep running", async () => {
    const state = async () => [
      (await lab.api.list(nodes)).map(({ spec }) => spec.podCIDR),
      (await lab.api.list(pods)).map(({ status }) =>
        status.containerStatuses?.map((each) => each.containerID),
      ),
    ];
    const earlier = await state();
    await lab.kubectl.ok(["delete", "nodes", "n1", "n2", "--wait=false"]);
    for (const node of ["n1", "n2"])
      await waitFor(`${node} has a pod CIDR and serves DNS`, async () => {
        const owner = (await dnsSlice(node)).metadata.ownerReferences?.[0]?.uid;
        const { metadata, spec } = await lab.api.get(nodes, node);
        return owner === metadata.uid && Boolean(spec.podCIDR);
      });
    await reaches("one", "two");
    assert.deepEqual(await state(), earlier);
  });

  test("pods reach each other again after their routes and devices were removed", async () => {
    await hosts.mustRun("n1", ["sh", "-ec", "ip route flush dev trivet0; ip route flush dev trivet-vxlan"]);
    await hosts.mustRun("n2", ["ip", "link", "del", "trivet0"]);
    await reaches("one", "two");
  });

  test("a VPN's rule on a worker is a condition of its Node until the rule is removed", async () => {
    const waitForMessage = (pattern: RegExp) =>
      lab.api.waitFor(nodes, "n2", `the message ${pattern}`, ({ status }) =>
        pattern.test(
          status.conditions?.find(({ type }) => type === "trivet.dev/AddressRangeProblem")?.message ?? "",
        ),
      );
    const vpn = (verb: string) =>
      hosts.mustRun("n2", [
        "sh",
        "-ec",
        `ip route ${verb} 10.42.0.0/15 dev eth0 table 52; ip rule ${verb} pref 5270 lookup 52`,
      ]);
    await vpn("add");
    try {
      await waitForMessage(/routing rule 5270 .* in table 52/);
    } finally {
      await vpn("del");
    }
    await waitForMessage(/^$/);
  });

  test("a Node that comes back with another pod CIDR moves its pods and its DNS there", async () => {
    await hosts.pause("n2");
    await lab.api.delete(nodes, "n2");
    await lab.api.apply({
      apiVersion: "v1",
      kind: "Node",
      metadata: { name: "n2" },
      spec: { podCIDR: "10.42.77.0/24" },
    });
    await hosts.resume("n2");
    await lab.api.waitFor(pods, "two", "a new address", ({ status }) =>
      status.podIP?.startsWith("10.42.77."),
    );
    await reaches("one", "two");
    await waitFor("DNS", async () => (await dnsSlice("n2")).endpoints?.[0]?.addresses[0] === "10.42.77.1");
    assert.match(await inPod("two", "nslookup kubernetes.default.svc.cluster.local"), /10\.43\.0\.1\b/);
  });

  test("host ports are restored after a firewall has flushed all rules", async () => {
    await hosts.mustRun("n2", ["nft", "flush ruleset"]);
    await hosts.mustRun("n2", ["iptables", "-P", "FORWARD", "DROP"]);
    assert.match(await requestFromHost("n1", `${lab.node("n2").address}:8088`), /two/);
  });

  test("pods are bound to their addresses, also after that flush", async () => {
    const rules = (node: string) => hosts.mustRun(node, ["nft", "list set bridge trivet-sources ipv4"]);
    const element = async (pod: string) => `" . ${(await lab.api.get(pods, pod)).status.podIP}`;
    assert.ok((await rules("n1")).includes(await element("one")));
    await waitFor("the rules of n2", async () => (await rules("n2")).includes(await element("two")));
  });

  test("a node's first host port is restored if a flush removes it before the node has seen it", async () => {
    const flush = `until grep -qs '"HostPort":8089' /var/lib/cni/results/*; do sleep 0.02; done; nft flush ruleset`;
    await Promise.all([hosts.mustRun("n1", ["sh", "-ec", flush]), startPod("first", "n1", {}, 8089)]);
    assert.match(await requestFromHost("n2", `${lab.node("n1").address}:8089`), /first/);
  });

  test("pods and the cluster DNS use the servers behind systemd-resolved, also after they change", async () => {
    const [first, second] = [lab.node("n2").address, "10.42.77.0"];
    const server = [process.execPath, `${import.meta.dirname}/name-server.ts`, first, second];
    await hosts.spawn("n2", "name-server", server, { once: true });
    const write = (path: string, input: string) => hosts.mustRun("n1", ["tee", path], { input });
    await hosts.mustRun("n1", ["mkdir", "-p", "/run/systemd/resolve"]);
    await writeFile(hosts.pathOf("n1", "/etc/resolv.conf"), "nameserver 127.0.0.53\nsearch .\n");
    for (const address of [first, second]) {
      await write("/run/systemd/resolve/resolv.conf", `nameserver ${address}\nsearch .\n`);
      await waitFor(`${address} is queried`, async () =>
        (await inPod("one", "nslookup -type=a outside.test")).includes(address),
      );
    }
    await startPod("plain", "n1", { dnsPolicy: "Default" });
    assert.equal((await inPod("plain", "cat /etc/resolv.conf")).trim(), `nameserver ${second}`);
  });

  test("a firewall that cannot be opened causes a warning event on the Node", async () => {
    await hosts.mustRun("n2", ["sh", "-c", "mount --bind /bin/false $(command -v iptables-nft)"]);
    await hosts.mustRun("n2", [
      "nft",
      "add table ip filter; add chain ip filter OUTPUT { type filter hook output priority 0; policy accept; }",
    ]);
    await lab.api.waitForEvent(/FirewallNotOpened/, { namespace: "*" });
    await waitFor("the warning", async () =>
      /Warning +FirewallNotOpened .*iptables-nft/.test(await lab.kubectl.ok(["describe", "node", "n2"])),
    );
  });

  async function startPod(name: string, nodeName: string, more = {}, hostPort?: number): Promise<void> {
    const containers = [{ name: "web", image: demoImage, ports: [{ containerPort: 8080, hostPort }] }];
    const pod = {
      apiVersion: "v1",
      kind: "Pod",
      metadata: { name },
      spec: { nodeName, containers, ...more },
    };
    await lab.kubectl.waitForServiceAccount();
    await lab.api.apply(pod);
    await lab.api.waitForReadyPod(name);
  }

  async function reaches(from: string, to: string): Promise<void> {
    const wget = `wget -qO- http://${(await lab.api.get(pods, to)).status.podIP}:8080/`;
    assert.match(await waitFor(`${from} reaches ${to}`, () => inPod(from, wget)), new RegExp(to));
  }

  function requestFromHost(host: string, address: string): Promise<string> {
    const wget = `timeout 2 busybox wget -Y off -qO- http://${address}/`;
    return waitFor(`a response from ${address}`, () => hosts.mustRun(host, wget.split(" ")));
  }

  function inPod(pod: string, command: string): Promise<string> {
    return lab.kubectl.ok(["exec", pod, "--", "timeout", "5", ...command.split(" ")]);
  }

  function dnsSlice(node: string): Promise<EndpointSlice> {
    return lab.api.get(endpointSlices, `kube-system/kube-dns-${node}`);
  }
});
