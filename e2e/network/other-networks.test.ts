/**
 * Tests `cni: none` and `service-proxy: none` with fake plugins that have the host requirements of Calico, Flannel and
 * Cilium, and the built-in network next to their files.
 */
import assert from "node:assert/strict";
import { after, describe, test } from "node:test";
import { daemonSets, nodes, pods } from "#kube/kinds/resources.ts";
import { needs } from "#lib/testing/needs.test-support.ts";
import type { Lab } from "#lab/lab.ts";
import { createLab } from "#lab/lab.ts";
import { findProcess } from "#lab/node-process.ts";
import { signal, waitForExit } from "#lab/processes.ts";
import { loadBalancerService, fetchPage, webPod } from "./addresses/web.ts";
import {
  hasKubectl,
  Kubectl,
  launcher,
  skipUnlessSlow,
  skipUnlessRoot,
  waitFor,
} from "../harness/harness.ts";
import { TestLab } from "../harness/lab.ts";
import { calico, cilium, flannel } from "./plugins.ts";

const skip = skipUnlessRoot || (hasKubectl ? false : needs.debianPackages);
const options = { env: { HOME: "/var/lib" }, timeoutMs: 300_000 };

describe("third-party network plugins", { skip }, () => {
  let lab: Lab;
  const shell = (script: string) => lab.mustRun("n1", ["sh", "-ec", script]);
  after(() => TestLab.down());

  async function up(...flags: string[]): Promise<{ kubectl: Kubectl; output: string }> {
    await TestLab.down();
    lab = await createLab({ nodes: 1 });
    // A lab host shares /lib with the real host, and missing hostPaths would be created there.
    await shell(`mkdir /run/changes /run/work
      test -d /lib/modules || mount -t overlay -o lowerdir=/lib,upperdir=/run/changes,workdir=/run/work overlay /lib`);
    const { code, stdout, stderr } = await lab.run("n1", [launcher, "up", ...flags], options);
    assert.equal(code, 0, stderr);
    return { kubectl: new Kubectl(lab.pathOf("n1", "/var/lib/trivet/kubeconfig")), output: stdout + stderr };
  }

  test("a Calico-like plugin makes a waiting node Ready, and pods have Services and DNS", async (t) => {
    const { kubectl, output } = await up("--cni", "none", "--cluster-cidr", "10.244.0.0/16");
    assert.match(output, /Ready once a network plugin is installed/);
    const readNode = () => kubectl.api.get(nodes, "n1");
    const podCIDR = await waitFor("a pod CIDR", async () => (await readNode()).spec?.podCIDR);
    assert.equal(podCIDR, "10.244.0.0/24");
    const condition = { type: "NetworkUnavailable", status: "False", reason: "PluginIsUp" };
    await kubectl.ok([
      "patch",
      "node",
      "n1",
      "--subresource=status",
      "-p",
      JSON.stringify({ status: { conditions: [condition] } }),
    ]);
    await kubectl.api.apply(calico("10.244.77.64/26"), webPod("web", "n1"), loadBalancerService("web", 80));
    await untilReady(kubectl, "calico", "web");

    const wget = [
      "exec",
      "web",
      "--",
      "timeout",
      "5",
      "wget",
      "-qO-",
      "http://web.default.svc.cluster.local/",
    ];
    assert.equal(await waitFor("the Service", () => kubectl.ok(wget)), "ok\n");
    await waitFor("the load balancer", () => fetchPage(lab.host("n1").address, 80));
    assert.ok((await readNode()).status?.conditions?.some(({ reason }) => reason === condition.reason));
    assert.doesNotMatch(await shell("ip link; nft list tables"), /trivet0|trivet-vxlan|trivet-policies/);

    await t.test("a Flannel-like plugin replaces the first plugin", { skip: skipUnlessSlow }, async () => {
      await kubectl.api.delete(daemonSets, "kube-system/calico");
      await kubectl.api.delete(pods, "web");
      await shell("rm /etc/cni/net.d/*");
      await kubectl.api.waitForCondition(nodes, "n1", "Ready", "False");
      await kubectl.api.apply(flannel(podCIDR), webPod("web", "n1"));
      await untilReady(kubectl, "flannel", "web");
      assert.equal(await waitFor("the Service", () => kubectl.ok(wget)), "ok\n");
      await shell("grep -q 10.244.0.0/24 /run/flannel/subnet.env; rm /opt/cni/bin/flannel");
      // Without the plugin, containerd can tear down neither a running sandbox nor one that failed to start.
      await kubectl.api.apply(webPod("late", "n1"));
      await waitFor("the sandbox to fail", async () =>
        (await kubectl.ok(["get", "events", "--field-selector=involvedObject.name=late"])).includes(
          "FailedCreatePodSandBox",
        ),
      );
    });

    await lab.mustRun("n1", [launcher, "reset", "--yes"], options);
    assert.equal(await shell("ls /opt/cni/bin; ls /run/netns"), "calico\n");
    assert.doesNotMatch(await shell("ip addr; nft list tables"), /10\.43\.0\.10|trivet/);
  });

  test("the built-in network moves in next to leftovers, with its pods and a chained plugin", async () => {
    const { kubectl } = await up("--host-layout", "private");
    const start = async (name: string): Promise<void> => {
      await kubectl.api.apply(webPod(name, "n1"));
      await kubectl.api.waitForReadyPod(name);
    };
    await start("old");
    const tuning = JSON.stringify({ type: "tuning", sysctl: { "net.core.somaxconn": "777" } });
    const leftover = JSON.stringify({ cniVersion: "0.3.1", name: "left", plugins: [{ type: "absent" }] });
    await shell(`sed -i 's/^  ]/,${tuning}]/' /var/lib/trivet/cni/net.d/*
      mkdir /etc/cni/net.d; install -D /bin/false /opt/cni/bin/bridge
      for name in 05-cilium 10-flannel; do echo '${leftover}' > /etc/cni/net.d/$name.conflist; done`);
    const listFiles = (): Promise<string> => shell("find /etc/cni /opt/cni -type f | sort | xargs cksum");
    const before = await listFiles();

    await lab.mustRun("n1", [launcher, "up", "--host-layout", "standard", "--mtu", "1400"], options);
    await start("new");
    const read = ["exec", "new", "--", "cat", "/proc/sys/net/core/somaxconn", "/sys/class/net/eth0/mtu"];
    assert.equal(await kubectl.ok(read), "777\n1350\n");
    assert.match(await shell("ls /run/netns"), /^cni-\S+\n$/);
    // This mounts /run/netns onto itself, above the pod's namespace.
    await shell("ip netns add cni-other");
    await kubectl.ok(["delete", "pod", "old", "new", "--now"]);
    const remains =
      "find /run/netns /var/lib/trivet/containerd/state/*cri /var/lib/trivet/cni/data -name 'cni-*' -o -name '10.*'";
    await waitFor("the teardown", async () => (await shell(remains)) === "/run/netns/cni-other\n");

    await lab.mustRun("n1", [launcher, "reset", "--yes"], options);
    assert.equal(await listFiles(), before);
    assert.equal(await shell("ls /run/netns"), "cni-other\n");
  });

  async function untilReady(kubectl: Kubectl, plugin: string, pod: string): Promise<void> {
    await kubectl.api.waitForRollout(daemonSets, `kube-system/${plugin}`);
    await kubectl.api.waitForCondition(nodes, "n1", "Ready");
    await kubectl.api.waitForReadyPod(pod);
  }

  test(
    "a Cilium-like plugin finds no Service rules, and reaches the virtual IP and the pods' namespaces",
    { skip: skipUnlessSlow },
    async () => {
      const { kubectl } = await up(
        "--cni",
        "none",
        "--service-proxy",
        "none",
        "--api-address",
        "10.66.0.100",
      );
      await kubectl.api.apply(cilium("10.42.0.0/24", "10.66.0.100"), webPod("web", "n1"));
      await untilReady(kubectl, "cilium", "web");
      const enter = "nsenter --net=$(echo /var/run/cilium/netns/cni-*) ip addr";
      const inAgent = ["exec", "-n", "kube-system", "daemonset/cilium", "--", "sh", "-c", enter];
      assert.match(await kubectl.ok(inAgent), /inet 10\.42\.0\./);
      await kubectl.ok(["exec", "web", "--", "nslookup", "kubernetes.default.svc.cluster.local"]);
      assert.doesNotMatch(
        await shell("nft list tables; ss -ltn"),
        /trivet(?!-api|-dns|-perimeter)|:10256|:10249/,
      );

      // If no shims are running, reset does not stop the pods through containerd.
      await lab.mustRun("n1", [launcher, "stop"], options);
      for (let found; (found = findProcess(lab.id, "n1", /^\S*containerd/));) {
        signal(found, "SIGKILL");
        await waitForExit(found, 60_000);
      }
      assert.match(await shell("ls /run/netns"), /^cni-/);
      await lab.mustRun("n1", [launcher, "reset", "--yes"], options);
      assert.equal(await shell("ls /run/netns"), "");
    },
  );

  test(
    "without the service proxy pods run and reach the outside, and kube-proxy's ports are free",
    { skip: skipUnlessSlow },
    async () => {
      const { kubectl } = await up(
        "--service-proxy",
        "none",
        "--api-address",
        "10.66.0.100",
        "--localhost-node-ports",
        "--load-balancer-pool",
        "10.66.0.200",
      );
      assert.match(await shell("cat /var/lib/.kube/config"), /server: https:\/\/10\.66\.0\.100:16443/);
      await kubectl.api.apply(webPod("web", "n1"), loadBalancerService("web", 80));
      await kubectl.api.waitForReadyPod("web");
      await kubectl.ok(["exec", "web", "--", "ping", "-c", "1", lab.machineAddress]);
      await kubectl.ok(["exec", "web", "--", "nslookup", "web.default.svc.cluster.local"]);
      assert.doesNotMatch(
        await shell("nft list table ip trivet-services; ss -ltn"),
        /dnat ip to|reject|:10256|:10249/,
      );
      assert.equal(await shell("cat /proc/sys/net/ipv4/conf/all/route_localnet"), "0\n");

      await waitFor("the pool's address", async () => (await shell("ip addr")).includes("10.66.0.200"));
      await lab.mustRun("n1", [launcher, "reset", "--yes"], options);
      assert.doesNotMatch(await shell("ip addr; nft list tables"), /10\.66\.0\.[12]00|trivet/);
    },
  );
});
