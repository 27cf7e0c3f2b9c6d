/**
 * `cni: none` and `service-proxy: none`. The plugin is a DaemonSet that asks of its node what those of Flannel, Calico and
 * Cilium ask, and then does as Flannel does with `host-gw`.
 */
import assert from "node:assert/strict";
import { afterEach, describe, test } from "node:test";
import type { Node } from "kubernetes-types/core/v1.d.ts";
import { needs } from "#base/needs.test-suite.ts";
import { demoImage } from "#cli/demo.ts";
import type { Lab } from "#lab/lab.ts";
import { createLab } from "#lab/lab.ts";
import { balanced, page, webPod } from "./addresses/web.ts";
import { hasKubectl, Kubectl, launcher, skipUnlessLong, skipUnlessRoot, waitFor } from "./harness.ts";
import { TestLab } from "./lab.ts";

const skip = skipUnlessRoot || (hasKubectl ? false : needs.debianPackages);
const options = { env: { HOME: "/var/lib" }, timeoutMs: 300_000 };

const install = `set -e
echo | nc -w 5 "$KUBERNETES_SERVICE_HOST" "$KUBERNETES_SERVICE_PORT"
test -d /host/sys/fs/bpf; test -f /host/run/xtables.lock; test -s /var/run/secrets/kubernetes.io/serviceaccount/token
test "$(cat /proc/sys/net/ipv4/ip_forward /proc/sys/net/bridge/bridge-nf-call-iptables | xargs)" = "1 1"
cp /host/opt/cni/bin/bridge /host/opt/cni/bin/other
echo "$CONFIGURATION" > /host/etc/cni/net.d/new && mv /host/etc/cni/net.d/new /host/etc/cni/net.d/10-other.conflist
exec sleep 100000`;

function plugin(subnet: string): object {
  const plugins = [
    {
      type: "other",
      bridge: "cni0",
      isDefaultGateway: true,
      hairpinMode: true,
      ipam: { type: "host-local", subnet },
    },
    { type: "portmap", capabilities: { portMappings: true } },
  ];
  const places = {
    "/opt/cni/bin": "",
    "/etc/cni/net.d": "",
    "/run/xtables.lock": "FileOrCreate",
    "/sys/fs": "Directory",
  };
  const container = {
    name: "install",
    image: demoImage,
    command: ["sh", "-c", install],
    env: [{ name: "CONFIGURATION", value: JSON.stringify({ cniVersion: "0.3.1", name: "other", plugins }) }],
    securityContext: { privileged: true, runAsUser: 0 },
    volumeMounts: Object.keys(places).map((path, at) => ({
      name: `v${at}`,
      mountPath: `/host${path}`,
      ...(path === "/sys/fs" && { mountPropagation: "Bidirectional" }),
    })),
  };
  const spec = {
    hostNetwork: true,
    priorityClassName: "system-node-critical",
    terminationGracePeriodSeconds: 0,
    tolerations: [{ operator: "Exists" }],
    containers: [container],
    volumes: Object.entries(places).map(([path, type], at) => ({ name: `v${at}`, hostPath: { path, type } })),
  };
  const labels = { app: "plugin" };
  return {
    apiVersion: "apps/v1",
    kind: "DaemonSet",
    metadata: { namespace: "kube-system", name: "plugin" },
    spec: { selector: { matchLabels: labels }, template: { metadata: { labels }, spec } },
  };
}

describe("a network that is partly somebody else's", { skip }, () => {
  let lab: Lab;
  const shell = (script: string) => lab.must("n1", ["sh", "-ec", script]);
  afterEach(() => TestLab.down());

  async function up(...flags: string[]): Promise<{ kubectl: Kubectl; said: string }> {
    await TestLab.down();
    lab = await createLab({ nodes: 1 });
    // The host's /opt is the machine's.
    await shell("mkdir -p /opt; mount -t tmpfs tmpfs /opt");
    const { code, stdout, stderr } = await lab.run("n1", [launcher, "up", ...flags], options);
    assert.equal(code, 0, stderr);
    return { kubectl: new Kubectl(lab.pathOf("n1", "/var/lib/trivet/kubeconfig")), said: stdout + stderr };
  }

  test("a plugin installs itself on a node that waits for it, and its pods have Services and DNS", async () => {
    const { kubectl, said } = await up("--cni", "none", "--cluster-cidr", "10.244.0.0/16");
    assert.match(said, /Ready once a network plugin is installed/);
    const readNode = () => kubectl.json<Node>(["get", "node", "n1"]);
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
    await kubectl.apply(plugin(podCIDR), webPod("web", "n1"), balanced("web", 80));
    await kubectl.ok(["wait", "--for=condition=Ready", "node/n1", "pod/web", "--timeout=180s"]);

    const ask = [
      "exec",
      "web",
      "--",
      "timeout",
      "5",
      "wget",
      "-qO-",
      "http://web.default.svc.cluster.local/",
    ];
    assert.equal(await waitFor("the Service", () => kubectl.ok(ask)), "ok\n");
    await waitFor("the load balancer", () => page(lab.host("n1").address, 80));
    assert.ok((await readNode()).status?.conditions?.some(({ reason }) => reason === condition.reason));
    assert.doesNotMatch(await shell("ip link; nft list tables"), /trivet0|trivet-vxlan|trivet-policies/);

    await lab.must("n1", [launcher, "reset", "--yes"], options);
    assert.equal(await shell("ls /opt/cni/bin"), "other\n");
    assert.doesNotMatch(await shell("ip addr; nft list tables"), /10\.43\.0\.10|trivet/);
  });

  test(
    "without the service proxy pods run and reach the outside, and kube-proxy's ports are free",
    { skip: skipUnlessLong },
    async () => {
      const { kubectl } = await up(
        "--service-proxy",
        "none",
        "--api-address",
        "10.66.0.100",
        "--load-balancer-pool",
        "10.66.0.200",
      );
      assert.match(await shell("cat /var/lib/.kube/config"), /server: https:\/\/10\.66\.0\.100:16443/);
      await kubectl.apply(webPod("web", "n1"), balanced("web", 80));
      await kubectl.ok(["wait", "--for=condition=Ready", "pod/web", "--timeout=180s"]);
      await kubectl.ok(["exec", "web", "--", "ping", "-c", "1", lab.machineAddress]);
      await kubectl.ok(["exec", "web", "--", "nslookup", "web.default.svc.cluster.local"]);
      assert.doesNotMatch(
        await shell("nft list table ip trivet-services; ss -ltn"),
        /dnat ip to|reject|:10256|:10249/,
      );

      await waitFor("the pool's address", async () => (await shell("ip addr")).includes("10.66.0.200"));
      await lab.must("n1", [launcher, "reset", "--yes"], options);
      assert.doesNotMatch(await shell("ip addr; nft list tables"), /10\.66\.0\.[12]00|trivet/);
    },
  );
});
