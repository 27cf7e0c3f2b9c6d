/** Tests LoadBalancer Services and the API's virtual IP from a client on the lab network. */
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { after, before, describe, test } from "node:test";
import * as resources from "#kube/kinds/resources.ts";
import type { Service } from "#kube/kinds/types/core-v1.d.ts";
import { needs } from "#lib/testing/needs.test-support.ts";
import { openLab } from "#lab/lab.ts";
import { connectionError } from "./addresses/connecting-client.ts";
import { assertAllConnect, clientsOn } from "./addresses/connections.ts";
import { measureOutage } from "./addresses/outage.ts";
import { apiReader, loadBalancerService, fetchPage, webPod, fetchPodAndClient } from "./addresses/web.ts";
import {
  hasKubectl,
  launcher,
  must,
  waitTimeoutMs,
  skipUnlessSlow,
  skipUnlessRoot,
  waitFor,
} from "../harness/harness.ts";
import { TestLab, ownDisks } from "../harness/lab.ts";

const skip = skipUnlessRoot || (hasKubectl ? false : needs.debianPackages);
const client = "10.66.0.1";
const apiAddress = "10.66.0.100";
/** Runs trivet on a node directly, because `trivet lab exec` would double the time. */
const exec = async (node: string, ...args: string[]) =>
  (await openLab()).run(node, [launcher, ...args], { timeoutMs: waitTimeoutMs });

describe("addresses in a cluster of three", { skip }, () => {
  let lab: TestLab;
  before(async () => {
    lab = await TestLab.up(3, 0, 0, [], ownDisks);
    await lab.api.apply(...["n1", "n2", "n3"].map((node) => webPod(`on-${node}`, node, { node })));
    await lab.api.waitForAll(resources.pods, "Ready");
  });
  after(() => TestLab.down());

  const read = (name: string) => lab.api.get(resources.services, name);
  const addressesIn = ({ status }: Service) =>
    (status?.loadBalancer?.ingress ?? []).map(({ ip }) => ip).join();
  const waitForAddresses = (name: string, addresses: string) =>
    waitFor(`${name} at ${addresses}`, async () => addressesIn(await read(name)) === addresses);
  const waitForRejection = (name: string, reason: RegExp) =>
    waitFor(`${name}: ${reason}`, async () =>
      reason.test((await read(name)).status?.conditions?.[0]?.message ?? ""),
    );
  const trivet = async (node: string, ...args: string[]): Promise<string> => {
    const { code, stdout, stderr } = await exec(node, ...args);
    assert.equal(code, 0, stderr);
    return stdout;
  };
  /**
   * Finds the node from the client's neighbour table. In the lab, a node's MAC and IP addresses have the same last
   * byte.
   */
  const holderOf = async (address: string): Promise<string> => {
    const [{ lladdr }] = JSON.parse(await must("ip", ["-json", "neigh", "show", address])) as [
      { lladdr: string },
    ];
    return `n${Number.parseInt(lladdr.slice(-2), 16) - 10}`;
  };

  test("a Service has no finalizers while the add-on is disabled", async () => {
    const waitForFinalizers = (count: number) =>
      waitFor(
        `${count} finalizers`,
        async () => ((await read("held")).metadata.finalizers ?? []).length === count,
      );
    await lab.api.apply(loadBalancerService("held", 82));
    await waitForFinalizers(2);
    await trivet("n1", "disable", "loadbalancer");
    await waitForFinalizers(0);
    await trivet("n1", "enable", "loadbalancer");
    await waitForFinalizers(2);
    await lab.api.delete(resources.services, "held");
  });

  test("without a pool, a Service gets the node addresses unless the nodes or another Service use its port", async () => {
    await lab.api.apply(
      loadBalancerService("web", 80),
      loadBalancerService("api", 16443),
      loadBalancerService("ssh", 22),
    );
    await waitForAddresses("web", "10.66.0.11,10.66.0.12,10.66.0.13");
    for (const { address } of lab.nodes) await waitFor(address, () => fetchPage(address, 80));
    await lab.api.apply(
      loadBalancerService("second", 80),
      loadBalancerService("classy", 81, { loadBalancerClass: "example.com/other" }),
    );
    await waitForRejection("second", /port 80\/TCP is already used on the nodes by Service default\/web/);
    await waitForRejection("api", /port 16443\/TCP is already in use on the nodes/);
    await waitForRejection("ssh", /port 22\/TCP is already in use on the nodes/);
    assert.deepEqual((await read("classy")).status, { loadBalancer: {} });
    await lab.kubectl.ok(["delete", "service", "api", "ssh", "second", "classy"]);
  });

  test("without a pool, a Service can use a port in the NodePort range until it becomes a NodePort", async () => {
    const port = (await read("web")).spec?.ports?.[0]?.nodePort === 32_400 ? 32_401 : 32_400;
    await lab.api.apply(loadBalancerService("media", port));
    await waitForAddresses("media", "10.66.0.11,10.66.0.12,10.66.0.13");
    for (const { address } of lab.nodes) await waitFor(address, () => fetchPage(address, port));
    await lab.kubectl.ok(["create", "service", "nodeport", "fixed", "--tcp=80", `--node-port=${port}`]);
    await waitForRejection("media", /is a NodePort of Service default\/fixed/);
    await lab.api.delete(resources.services, "fixed");
    await waitForAddresses("media", "10.66.0.11,10.66.0.12,10.66.0.13");
    await lab.api.delete(resources.services, "media");
  });

  test("a pool is rejected if one of its addresses is in use", async () => {
    const enableError = async (pool: string) => (await exec("n1", "enable", "loadbalancer", pool)).stderr;
    assert.match(await enableError("10.66.0.1-10.66.0.5"), /in use on the network: 10\.66\.0\.1 \(/);
    assert.match(await enableError("10.66.0.12/30"), /overlaps with node n2 \(10\.66\.0\.12\)/);
  });

  test("with a pool, each Service gets an address that no other host uses", async () => {
    await trivet("n1", "enable", "loadbalancer", "10.66.0.200-10.66.0.209");
    await waitForAddresses("web", "10.66.0.200");
    await waitFor("the page", () => fetchPage("10.66.0.200", 80));
    await assert.rejects(fetchPage("10.66.0.200", 10_256, AbortSignal.timeout(500)), "a node's own port");

    const [{ ifname }] = JSON.parse(await must("ip", ["-json", "addr", "show", "to", client])).filter(
      (each: { ifname?: string }) => each.ifname,
    ) as [{ ifname: string }];
    await must("ip", ["addr", "add", "10.66.0.201/32", "dev", ifname]);
    await lab.api.apply(
      loadBalancerService("local", 80, { externalTrafficPolicy: "Local", selector: { node: "n2" } }),
    );
    await waitForAddresses("local", "10.66.0.202");
    assert.match(await lab.kubectl.ok(["describe", "service", "local"]), /AddressInUse.*10\.66\.0\.201/);
  });

  test("externalTrafficPolicy Local keeps the client's address, and health checks report local endpoints", async () => {
    assert.deepEqual(await waitFor("the page", () => fetchPodAndClient("10.66.0.202", 80)), {
      pod: "on-n2",
      client,
    });
    const port = (await read("local")).spec!.healthCheckNodePort!;
    const responses = await Promise.all(
      lab.nodes.map(({ address }) => fetch(`http://${address}:${port}/healthz`)),
    );
    assert.deepEqual(
      responses.map(({ status }) => status),
      [503, 200, 503],
    );
    assert.deepEqual(await responses[1]!.json(), {
      service: { namespace: "default", name: "local" },
      localEndpoints: 1,
      serviceProxyHealthy: true,
    });
  });

  test("Services share an address, each with its own source ranges", async () => {
    const sharing = { "trivet.dev/allow-shared-ip": "both", "trivet.dev/load-balancer-ips": "10.66.0.205" };
    const closed = { loadBalancerSourceRanges: ["192.0.2.0/24"] };
    await lab.api.apply(
      loadBalancerService("closed", 81, closed, sharing),
      loadBalancerService(
        "open",
        82,
        { loadBalancerSourceRanges: [`${client}/32`], allocateLoadBalancerNodePorts: false },
        sharing,
      ),
    );
    await waitForAddresses("closed", "10.66.0.205");
    await waitFor("the page", () => fetchPage("10.66.0.205", 82));
    await assert.rejects(fetchPage("10.66.0.205", 81, AbortSignal.timeout(500)));
  });

  test("the API gets a virtual IP, which is added to the kubeconfig and the certificate", async () => {
    assert.match(
      (await exec("n1", "settings", "set", "api-address=10.66.0.203")).stderr,
      /the load balancer's pool/,
    );
    assert.match(
      (await exec("n1", "settings", "set", "api-address=10.66.0.255")).stderr,
      /is not a host address/,
    );
    assert.match(await trivet("n1", "settings", "set", `api-address=${apiAddress}`), /off -> 10\.66\.0\.100/);
    assert.match(
      (await exec("n1", "settings", "get", "api-address")).stderr,
      /https:\/\/10\.66\.0\.100:16443/,
    );
    assert.match(readFileSync(lab.kubeconfig, "utf8"), /server: https:\/\/10\.66\.0\.100:16443/);
    await lab.kubectl.ok(["get", "nodes"]);
    const contexts = await lab.kubectl.ok(["config", "get-contexts", "--output=name"]);
    await lab.kubectl.ok(["--context", /^trivet-\w+\.n3$/m.exec(contexts)![0], "get", "nodes"]);
    assert.equal((await lab.status("n2")).node, "n2");
  });

  for (const [fault, ...flags] of [["kill", "--keep-pods"], ["stop"]] as const)
    test(`connections to the virtual IP and the kubernetes Service wait during lab ${fault} and start`, async (t) => {
      const holder = await lab.leader();
      t.after(() => lab.do("start", holder));
      const other = holder === "n1" ? "n2" : "n1";
      const virtual = `${apiAddress}:16443`;
      const targets = [virtual, "10.43.0.1:443"];
      const clients = [
        { name: "outside", pid: process.pid, targets: [virtual] },
        ...(await clientsOn(holder, targets)),
        ...(await clientsOn(other, targets)),
      ];
      // The node stays down until every connection is established, so its stale rules must lead to another node.
      await assertAllConnect(clients, async () => {
        await lab.do(fault, holder, ...flags);
        await waitFor("a refusal at the node's own address", async () =>
          (await connectionError(`${lab.node(holder).address}:16443`))?.startsWith("ECONNREFUSED"),
        );
        assert.equal(await connectionError(virtual), undefined);
      });
      await assertAllConnect(clients, async () => {
        await lab.do("start", holder);
        await trivet(holder, "status", "--wait-ready");
      });
    });

  test("a Service's address moves when its node loses power", async (t) => {
    const dead = await holderOf("10.66.0.200");
    const request = (signal: AbortSignal) => fetchPage("10.66.0.200", 80, signal);
    t.diagnostic(
      `outage: ${Math.round(await measureOutage(request, () => lab.do("kill", dead, "--power")))} ms`,
    );
    assert.notEqual(await holderOf("10.66.0.200"), dead);
  });

  // Without a quorum no Node becomes NotReady, so the address can move only because its host stops responding.
  test("the address moves to the last of three nodes while the failed Node is still Ready", async (t) => {
    const dead = await holderOf("10.66.0.200");
    const request = (signal: AbortSignal) => fetchPage("10.66.0.200", 80, signal);
    t.diagnostic(
      `outage: ${Math.round(await measureOutage(request, () => lab.do("kill", dead, "--power")))} ms`,
    );
    const { pod } = await waitFor("the page", () => fetchPodAndClient("10.66.0.200", 80));
    assert.equal(pod, `on-${await holderOf("10.66.0.200")}`);
  });

  test("after the nodes restart, exactly one holds the address", { skip: skipUnlessSlow }, async () => {
    for (const { name } of lab.nodes) await lab.do("start", name);
    for (const { name } of lab.nodes) await trivet(name, "status", "--wait-ready");
    await waitFor("one holder", async () => {
      const output = await Promise.all(lab.nodes.map(({ name }) => lab.do("exec", name, "--", "ip", "addr")));
      return output.filter((each) => each.includes("10.66.0.200/")).length === 1;
    });
    await waitFor("the page", () => fetchPage("10.66.0.200", 80));
  });

  for (const [fault, recovery, ...flags] of [
    ["kill", "start", "--keep-pods"],
    ["partition", "heal"],
    ["stop", "start"],
  ] as const)
    test(
      `the API's virtual IP moves to another node after lab ${fault}`,
      { skip: skipUnlessSlow },
      async (t) => {
        const request = apiReader(lab.kubeconfig);
        await waitFor("the API", () => request(AbortSignal.timeout(2000)).then(() => true));
        const holder = await holderOf(apiAddress);
        t.diagnostic(
          `outage: ${Math.round(await measureOutage(request, () => lab.do(fault, holder, ...flags)))} ms`,
        );
        assert.notEqual(await holderOf(apiAddress), holder);
        await lab.do(recovery, holder);
        await trivet(holder, "status", "--wait-ready");
      },
    );

  test(
    "disabling removes all addresses and rules, and trivet kubectl finds a working node",
    { skip: skipUnlessSlow },
    async () => {
      await trivet("n1", "disable", "loadbalancer");
      await trivet("n1", "settings", "set", "api-address=off");
      await waitForAddresses("web", "");
      for (const { name } of lab.nodes)
        await waitFor(`${name} without addresses`, async () => {
          const output = await lab.do(
            "exec",
            name,
            "--",
            "sh",
            "-c",
            "ip addr show dev eth0; nft list tables",
          );
          return !/10\.66\.0\.[12]\d\d|trivet-(balancer|api)/.test(output);
        });
      await lab.do("stop", "n1");
      assert.match(await trivet("n1", "kubectl", "get", "pods"), /on-n2/);
    },
  );
});

describe("addresses with dual stack, over encrypted links", { skip: skip || skipUnlessSlow }, () => {
  let lab: TestLab;
  before(async () => {
    lab = await TestLab.up(2, 0, 0, ["--wireguard"], ["--ip-families", "ipv6,ipv4", ...ownDisks]);
    await lab.api.apply(webPod("on-n1", "n1"), webPod("on-n2", "n2"));
    await lab.api.waitForAll(resources.pods, "Ready");
  });
  after(() => TestLab.down());

  test("NDP detects conflicts, the API and a Service get IPv6 addresses, and the addresses fail over", async (t) => {
    const rejected = await exec("n1", "enable", "loadbalancer", "fd00:10:66::1-fd00:10:66::5");
    assert.match(rejected.stderr, /in use on the network: fd00:10:66::1 \(/);
    const addresses = ["fd00:10:66::200", "10.66.0.200"];
    for (const command of [
      ["enable", "loadbalancer", addresses.join()],
      ["settings", "set", "api-address=fd00:10:66::100"],
    ]) {
      const { code, stderr } = await exec("n1", ...command);
      assert.equal(code, 0, stderr);
    }
    assert.match((await exec("n2", "status")).stdout, /API address: fd00:10:66::100, on n1/);
    await lab.api.apply(loadBalancerService("web", 80, { ipFamilyPolicy: "RequireDualStack" }));
    for (const address of addresses) {
      const pods = new Set<string>();
      await waitFor(
        `both pods at ${address}`,
        async () => pods.add((await fetchPodAndClient(address, 80)).pod).size === 2,
      );
    }
    const holder = (await lab.do("exec", "n1", "--", "ip", "addr")).includes(addresses[0]!) ? "n1" : "n2";
    const request = (signal: AbortSignal) =>
      Promise.all(addresses.map((address) => fetchPage(address, 80, signal)));
    t.diagnostic(
      `outage: ${Math.round(await measureOutage(request, () => lab.do("kill", holder, "--power")))} ms`,
    );
  });
});
