/**
 * Tests a node's lifecycle in a stock Debian VM with systemd, cgroup v2 and AppArmor: first on a minimal system, then
 * together with Docker and firewalls. Each test continues from the state that the previous one left.
 */
import assert from "node:assert/strict";
import { after, before, describe, test } from "node:test";
import { skipUnlessRoot, waitFor } from "../../harness/harness.ts";
import { Machine } from "./machine.ts";
import { testNfsVolumes } from "./nfs.ts";
import { NodeOnMachine, install, trivet } from "./node.ts";
import { testLocalVolumes } from "./storage.ts";

export function describeLifecycle(version: 12 | 13): void {
  describe(`Debian ${version}`, { skip: skipUnlessRoot }, () => {
    const machine = new Machine(version);
    const node = new NodeOnMachine(machine);
    before(() => machine.start());
    after(() => machine.stop());
    describe("with nothing installed", () => {
      testInstallation(machine, node);
      testConfinement(machine, node);
      testLocalVolumes(machine, node);
      testNfsVolumes(machine, node);
      testFailures(machine, node);
    });
    describe("with Docker and firewalls", () => testCoexistence(machine, node));
  });
}

function testInstallation(machine: Machine, node: NodeOnMachine): void {
  test("up and demo serve a page, and the sudo user gets a kubeconfig", async () => {
    assert.notEqual((await machine.run("dpkg -s libatomic1 || dpkg -s containerd")).code, 0);
    await node.upWithDemo();
    await machine.must(`${install} kubernetes-client`);
    assert.match(await machine.must("su - debian -c 'kubectl get nodes'"), / Ready /);
    assert.equal(await machine.must("stat -c %U:%a ~debian/.kube/config"), "debian:600");
    assert.match(await machine.must("dpkg -s busybox"), /Status: install ok installed/);
    assert.equal((await machine.run("systemctl is-active containerd")).stdout, "inactive\n");
    assert.equal(await machine.must("systemctl show --value -p TasksMax trivet"), "infinity");
  });
}

function testConfinement(machine: Machine, node: NodeOnMachine): void {
  test("limits and CPU weights reach cgroup v2", async () => {
    await node.start("limited", { resources: { limits: { cpu: "500m", memory: "64Mi" } } });
    assert.equal(
      await node.exec("limited", "cat /sys/fs/cgroup/cpu.max /sys/fs/cgroup/memory.max"),
      "50000 100000\n67108864",
    );
    const weights =
      "cd /sys/fs/cgroup/kubepods; cat besteffort/cpu.weight burstable/cpu.weight pod*/cpu.weight";
    assert.equal(await machine.must(weights), "1\n2\n20");
  });

  test("a container that exceeds its memory limit is OOMKilled", async () => {
    const command = ["sh", "-c", "sleep 5; dd if=/dev/zero of=/dev/null bs=200M; sleep 5; exit 1"];
    await node.create(
      "greedy",
      { command, resources: { limits: { memory: "32Mi" } } },
      { restartPolicy: "Never" },
    );
    assert.equal(
      await node.awaitStatus("greedy", "containerStatuses[0].state.terminated.reason"),
      "OOMKilled",
    );
  });

  test("AppArmor confines by default and by a named profile; without that profile nothing starts", async () => {
    const named = (localhostProfile: string) => ({
      securityContext: { appArmorProfile: { type: "Localhost", localhostProfile } },
    });
    assert.equal(
      await node.exec("limited", "cat /proc/1/attr/current"),
      "cri-containerd.apparmor.d (enforce)",
    );
    await machine.must(
      "echo 'profile no-tmp flags=(attach_disconnected) { file, signal, unix, deny /tmp/** w, }' | apparmor_parser -r",
    );
    await node.create("unknown", named("not-loaded"));
    await node.start("named", named("no-tmp"));
    await assert.rejects(node.exec("named", "touch /tmp/file"), /Permission denied/);
    assert.match(
      await node.awaitStatus("unknown", "containerStatuses[0].state.waiting.message"),
      /apparmor profile not found/,
    );
    await machine.must("kubectl delete pod named unknown greedy --grace-period=1");
  });
}

function testFailures(machine: Machine, node: NodeOnMachine): void {
  test("containers outlive kill -9 of the node and of containerd", async () => {
    const containers = "kubectl get pods -o jsonpath='{..containerID}'";
    const running = await machine.must(containers);
    for (const pid of [
      "systemctl show --value -p MainPID trivet",
      "cat /var/lib/trivet/containerd/containerd.pid",
    ]) {
      await machine.must(`kill -9 $(${pid})`);
      await waitFor("exec works again", () => node.exec("limited", "true"));
    }
    assert.equal(await machine.must(containers), running);
    assert.match(await machine.must(`${trivet} status`), /restarted after an unexpected exit/);
    assert.doesNotMatch(await machine.must("journalctl -u trivet"), /left-over/);
  });

  test("a start that fails says why, and so does status", async () => {
    await machine.must(`${trivet} stop; systemd-run --unit squatter busybox httpd -f -p 16443`);
    try {
      await assert.rejects(machine.must(`${trivet} start`), /16443[^]*journalctl -u trivet/);
      const { stdout, stderr } = await machine.run(`${trivet} status`);
      assert.match(stdout + stderr, /16443/);
    } finally {
      await machine.must("systemctl stop squatter");
    }
  });

  test("reset leaves nothing", async () => {
    await node.reset();
    assert.equal(await machine.must("sysctl -n net.ipv4.ip_forward"), "0");
  });
}

function testCoexistence(machine: Machine, node: NodeOnMachine): void {
  test("with Docker and ufw, the demo is reachable from the host, pods and other hosts", async () => {
    await machine.must(`${install} docker.io ufw kubernetes-client; ufw --force enable`);
    assert.match(await machine.must("iptables -S"), /-P INPUT DROP\n-P FORWARD DROP/);
    await node.upWithDemo();
    await node.start("client", { ports: [{ containerPort: 80, hostPort: 8088 }] });
    await node.awaitNetwork("client");
  });

  test("the network works after Docker and ufw reload their rules", async () => {
    await machine.must("ufw disable; nft flush ruleset; ufw --force enable; systemctl restart docker");
    await node.awaitNetwork("client");
  });

  test("the network works after a reboot, which a pod that ignores SIGTERM does not delay", async (context) => {
    context.diagnostic(`all pods run again ${await node.reboot()} s after the node's start`);
    assert.match(await machine.must("journalctl -b -1 -u trivet"), /terminated pods for shutdown/);
    assert.doesNotMatch(await machine.must("journalctl -b -1 _PID=1"), /timed out/);
    await node.awaitNetwork("client");
  });

  test("the shutdown inhibitor delays a reboot until a preStop hook has run, and containers do not swap", async () => {
    const settings = { apiVersion: "kubelet.config.k8s.io/v1beta1", kind: "KubeletConfiguration" };
    const file = JSON.stringify({
      ...settings,
      shutdownGracePeriod: "20s",
      systemReserved: { memory: "64Mi" },
    });
    await machine.must(`echo '${file}' >/etc/kubelet.json; ${trivet} up --kubelet-config /etc/kubelet.json`);
    const preStop = { exec: { command: ["sh", "-c", "sleep 8; touch /host/asked"] } };
    await node.start(
      "polite",
      { lifecycle: { preStop }, volumeMounts: [{ name: "host", mountPath: "/host" }] },
      { volumes: [{ name: "host", hostPath: { path: "/root" } }] },
    );
    assert.equal(await node.exec("polite", "cat /sys/fs/cgroup/memory.swap.max"), "0");
    assert.match(await machine.must("cat /sys/fs/cgroup/kubepods/memory.max"), /^\d+$/);
    assert.match(
      await machine.must("kubectl get --raw /api/v1/nodes/$(hostname)/proxy/logs/?query=kubelet"),
      /is serving/,
    );
    assert.match(await machine.must("systemd-inhibit --list"), /Trivet .* delay/);
    await machine.reboot();
    await machine.must("test -e /root/asked");
    assert.match(
      await machine.must("journalctl -b -1 -u trivet"),
      /terminated pods for shutdown[^]*stopping/,
    );
    await node.awaitNetwork("client");
  });

  test("with LimitedSwap, a Burstable container gets its share of swap and uses it", async () => {
    await machine.must(`dd if=/dev/zero of=/swap bs=1M count=512; chmod 600 /swap; mkswap /swap; swapon /swap
      sed -i 's/}$/,"memorySwap":{"swapBehavior":"LimitedSwap"}}/' /etc/kubelet.json`);
    const configz = "kubectl get --raw /api/v1/nodes/$(hostname)/proxy/configz";
    await waitFor("the setting", async () => (await machine.must(configz)).includes("LimitedSwap"));
    await node.start("swapping", {
      resources: { requests: { memory: "100Mi" }, limits: { memory: "101Mi" } },
    });
    const part = await machine.must("free --bytes | awk '/^Mem/ { all = $2 } /^Swap/ { print $2 / all }'");
    const limit = Number(await node.exec("swapping", "cat /sys/fs/cgroup/memory.swap.max"));
    assert.ok(Math.abs(limit - Number(part) * (100 << 20)) < 8192, `${limit} for ${part}`);
    await node.exec("swapping", "dd if=/dev/zero of=/dev/null bs=106M count=1");
    await machine.must("kubectl delete pod swapping --grace-period=1; swapoff /swap");
  });

  test("the network works with firewalld instead of ufw, also after a reload", async () => {
    await machine.must(`ufw disable; ${install} firewalld; systemctl start firewalld`);
    await node.awaitNetwork("client");
    await machine.must("firewall-cmd --reload");
    await node.awaitNetwork("client");
  });

  test("with systemd-resolved, pods get the real name servers", async () => {
    await machine.must(
      `${install} systemd-resolved; systemctl restart systemd-resolved; resolvectl dns eth0 10.0.2.4`,
    );
    assert.match(await machine.must("cat /etc/resolv.conf"), /nameserver 127.0.0.53/);
    await node.start("plain", {}, { dnsPolicy: "Default" });
    assert.deepEqual((await node.exec("plain", "cat /etc/resolv.conf")).match(/^(nameserver|search).*/gm), [
      "nameserver 10.0.2.4",
    ]);
  });

  test("reset leaves nothing of Trivet, and Docker keeps working", async () => {
    await node.reset();
    assert.equal(
      await machine.must("systemctl is-active docker containerd; sysctl -n net.ipv4.ip_forward"),
      "active\nactive\n1",
    );
  });

  test("--wireguard uses the kernel's WireGuard, and reset removes the device", async () => {
    await machine.must(`${install} wireguard-tools; ${trivet} up --wireguard`);
    assert.match(await machine.must("ip -details link show trivet-wg"), /^ +wireguard /m);
    assert.match(await machine.must("ip link show trivet0"), /mtu 1370/);
    const key = await machine.must("wg show trivet-wg public-key");
    await machine.must(`${trivet} certs --renew`);
    await waitFor("a new key", async () => (await machine.must("wg show trivet-wg public-key")) !== key);
    await node.reset();
  });
}
