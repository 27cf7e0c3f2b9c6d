/** Tests a single node on a laptop, n1: it is installed offline, changes networks, boots offline, and gets two peers. */
import assert from "node:assert/strict";
import { after, before, describe, test } from "node:test";
import { needs } from "#lib/testing/needs.test-support.ts";
import { createLab } from "#lab/lab.ts";
import type { Lab } from "#lab/lab.ts";
import { demoImage } from "#ops/setup/demo.ts";
import { hasKubectl, Kubectl, launcher, skipUnlessRoot, waitFor } from "../harness/harness.ts";
import { TestLab } from "../harness/lab.ts";

const skip = skipUnlessRoot || (hasKubectl ? false : needs.debianPackages);
const [wired, wireless, office] = ["10.66.0.41", "192.168.7.2", "10.66.0.42"];

describe("a single node on changing networks", { skip }, () => {
  let lab: Lab;
  let container: string;
  const options = { env: { HOME: "/var/lib" }, timeoutMs: 300_000 };
  const shell = async (script: string, host = "n1") =>
    (await lab.mustRun(host, ["sh", "-ec", script], options)).trim();
  const trivet = (command: string, host = "n1") => shell(`'${launcher}' ${command}`, host);
  const podStatus = (field: string) => shell(`kubectl get pod web -o jsonpath='{.status.${field}}'`);
  const containerId = () => podStatus("containerStatuses[0].containerID");
  /** The node's own kubeconfig, used from another machine. */
  const remote = () => new Kubectl(lab.pathOf("n1", "/var/lib/trivet/kubeconfig"));

  /** Waits for kubectl, logs, exec, DNS, a Service from the host and from the pod, and the `kubernetes` Service. */
  async function worksAt(address: string): Promise<void> {
    await waitFor(`the node at ${address}`, async () => (await podStatus("hostIP")) === address);
    const script = `kubectl logs web
      curl -fsm 3 "$(kubectl get service web -o jsonpath='{.spec.clusterIP}')"
      kubectl exec web -- sh -ec 'timeout 3 wget -qO- web; nc -w 3 kubernetes 443 -e true'`;
    assert.equal(await waitFor("the workload", () => shell(script)), "started\nok\nok");
  }

  /** Starts a DNS server that responds with its own address, and makes it the host's server, as DHCP would. */
  async function resolvesThrough(server: string): Promise<void> {
    await shell(`'${process.execPath}' '${import.meta.dirname}/name-server.ts' ${server} >/dev/null 2>&1 &
      echo nameserver ${server} >/etc/resolv.conf`);
    await waitFor(`a response from ${server}`, async () =>
      (await shell("kubectl exec web -- nslookup -type=a example.test.")).includes(server),
    );
  }

  before(async () => {
    await TestLab.down();
    lab = await createLab({ nodes: 3 });
  });
  after(() => TestLab.down());

  test("it is installed without an address", async () => {
    await shell(`ip address flush dev eth0
      ip link add wlan0 type veth peer name virbr0; ip link set wlan0 up; ip link set virbr0 up
      ip address add 192.168.122.1/24 dev virbr0`);
    await trivet("up");
    const server = "echo started; echo ok >/tmp/index.html; exec httpd -f -p 80 -h /tmp";
    await shell(`kubectl run web --image ${demoImage} --port 80 --expose --command -- sh -c '${server}'`);
    await worksAt("198.19.255.254");
    container = await containerId();
    assert.match(await trivet("status"), /network: offline/);
    await assert.rejects(trivet("add-node"), /connect this host to a network/);
  });

  test("it takes the first address, even without a default route", async () => {
    await shell(`ip address add ${wired}/24 dev eth0`);
    await worksAt(wired);
    await resolvesThrough(wired);
    await remote().ok(["logs", "web"]);
  });

  test("it moves to another device while the cable is unplugged", async () => {
    await shell(`ip address add ${wireless}/24 dev wlan0; ip link set eth0 down`);
    await worksAt(wireless);
    await resolvesThrough(wireless);
    await shell("ip link set eth0 up");
    await worksAt(wired);
    assert.doesNotMatch(await trivet("status"), /unexpected exit|offline/);
  });

  test("it retains a lost address without claiming it on the network, and has restarted no pod", async () => {
    await shell("ip address flush dev wlan0; ip address flush dev eth0");
    await worksAt(wired);
    assert.equal(await containerId(), container);
    // This is the probe that a DHCP client sends before it accepts an address. It fails if any host responds.
    await shell(`busybox arping -D -c 1 -w 1 -I eth0 ${wired}`, "n2");
  });

  test("it boots offline", async () => {
    await lab.kill("n1");
    await lab.powerOn("n1");
    await shell("ip address flush dev eth0; ip link set eth0 down");
    await trivet("start");
    await worksAt(wired);
  });

  test("it grows to three nodes on the next network", async () => {
    await shell(`ip link set eth0 up; ip address add ${office}/24 dev eth0`);
    await worksAt(office);
    assert.doesNotMatch(await shell("ip link"), /trivet-node/);
    assert.equal(await shell("cat /proc/sys/net/ipv4/conf/all/arp_ignore"), "0");
    // A host whose network is in the pod range is refused, and can use the same token later.
    const join = `join ${await trivet("add-node --format short")}`;
    await shell("ip address add 10.42.8.2/24 dev eth0", "n2");
    await assert.rejects(trivet(join, "n2"), /overlaps the network 10.42.8.0\/24 on eth0/);
    await shell("test ! -e /var/lib/trivet/node.json; ip address del 10.42.8.2/24 dev eth0", "n2");
    await trivet(join, "n2");
    await trivet(`join ${await trivet("add-node --format short")}`, "n3");
    await waitFor(
      "three voters",
      async () => JSON.parse(await trivet("status --format json")).highAvailability.enabled,
    );
    const podIP = await podStatus("podIP");
    assert.equal(await waitFor("the pod from n3", () => shell(`curl -fsm 3 ${podIP}`, "n3")), "ok");
    await remote().ok(["logs", "web"]);
  });
});
