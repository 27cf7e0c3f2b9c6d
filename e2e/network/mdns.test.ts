/** Tests the `mdns` add-on against the real Avahi and systemd-resolved, as clients, as neighbours and on the nodes. */
import assert from "node:assert/strict";
import { hash } from "node:crypto";
import { createSocket } from "node:dgram";
import { Resolver } from "node:dns/promises";
import { once } from "node:events";
import { join } from "node:path";
import { after, before, describe, test } from "node:test";
import { encode } from "dns-packet";
import { ingresses, nodes } from "#kube/kinds/resources.ts";
import { reportOf } from "#kube/contracts/mdns.ts";
import { needs } from "#lib/testing/needs.test-support.ts";
import { openLab } from "#lab/lab.ts";
import { hasIngressPrograms, preinstallNginx } from "../../scripts/test-programs/ingress.ts";
import { hasMdnsPrograms } from "../../scripts/test-programs/mdns.ts";
import { launcher, must, skipUnlessSlow, waitFor, waitTimeoutMs } from "../harness/harness.ts";
import { TestLab } from "../harness/lab.ts";
import { loadBalancerService } from "./addresses/web.ts";
import { firewallsOfBothFamilies } from "./firewalls.ts";
import { Avahi, startResolved } from "./mdns/daemons.ts";

const skip = skipUnlessSlow || (hasMdnsPrograms() && hasIngressPrograms() ? false : needs.debianPackages);
const machine = "10.66.0.1";
const group = "224.0.0.251";
const allNodes = "10.66.0.11,10.66.0.12,10.66.0.13";

describe(".local names in a dual-stack cluster of three", { skip }, () => {
  const daemons = new AsyncDisposableStack();
  const stub = new Resolver({ timeout: 2000, tries: 1 });
  let lab: TestLab;
  let client: Avahi;
  let onNode: Avahi;

  const inNetworkOf = (pid: number, ...argv: string[]) =>
    must("nsenter", [`--net=/proc/${pid}/ns/net`, ...argv]);
  const deviceWith = async (pid: number, address: string) =>
    (
      JSON.parse(await inNetworkOf(pid, "ip", "-json", "addr", "show", "to", address)) as Record<
        string,
        string
      >[]
    ).find((each) => each["ifname"])!;
  const responders = async (name: string, source = machine, destination = group, pid = process.pid) =>
    (
      await inNetworkOf(
        pid,
        process.execPath,
        join(import.meta.dirname, "mdns/query.ts"),
        source,
        destination,
        name,
      )
    ).trim();
  const waitForResponders = (name: string, expected: string) =>
    waitFor(`${name} from "${expected}"`, async () => assert.equal(await responders(name), expected) ?? true);
  const trivet = async (...args: string[]) =>
    (await openLab()).mustRun("n1", [launcher, ...args], { timeoutMs: waitTimeoutMs });
  const nameService = (names: string) =>
    lab.api.apply(
      loadBalancerService(
        "mqtt",
        1883,
        { ipFamilyPolicy: "RequireDualStack" },
        { "trivet.dev/mdns-names": names },
      ),
    );

  before(async () => {
    lab = await TestLab.up(3, 0, 0, [], ["--ip-families", "IPv4,IPv6"]);
    for (const { dataDir } of lab.nodes) preinstallNginx(join(dataDir, "ingress"));
    await (await openLab()).mustRun("n3", ["sh", "-ec", firewallsOfBothFamilies.nftables]);
    client = daemons.use(new Avahi(process.pid, "laptop"));
    onNode = daemons.use(new Avahi(lab.node("n1").pid, "alias"));
    for (const { pid, address } of [{ pid: process.pid, address: machine }, lab.node("n2")])
      daemons.use(
        startResolved(
          pid,
          Number((await deviceWith(pid, address))["ifindex"]),
          pid === process.pid ? "resolve" : "yes",
        ),
      );
    stub.setServers(["127.0.0.53"]);
    await Promise.all([client.hostname(), onNode.hostname()]);
    await trivet("enable", "mdns", "ingress");
  });
  after(async () => {
    await daemons.disposeAsync();
    await TestLab.down();
  });

  test("an annotated Service resolves in both families, and every node answers, also behind a firewall", async () => {
    await nameService("mqtt.local");
    await waitForResponders("mqtt.local", allNodes);
    assert.match((await client.resolve("mqtt.local")) ?? "", /^10\.66\.0\.1[123]$/);
    assert.match((await client.resolve("mqtt.local", "IPV6")) ?? "", /^fd/);
    assert.match((await onNode.resolve("mqtt.local")) ?? "", /^10\.66\.0\.1[123]$/);
  });

  test("systemd-resolved resolves the name", async () => {
    assert.equal((await stub.resolve4("mqtt.local")).sort().join(), allNodes);
  });

  test("the hosts of Ingresses, listeners and routes resolve, unless no controller serves them", async () => {
    await lab.kubectl.ok(["create", "ingress", "other", "--class=other", "--rule=unserved.local/*=web:80"]);
    await lab.kubectl.ok(["create", "ingress", "web", "--class=trivet", "--rule=web.local/*=web:80"]);
    const apiVersion = "gateway.networking.k8s.io/v1";
    const listeners = [
      { name: "one", port: 80, protocol: "HTTP", hostname: "listener.local" },
      { name: "many", port: 80, protocol: "HTTP", hostname: "*.apps.local" },
    ];
    const route = { parentRefs: [{ name: "gw" }], hostnames: ["route.apps.local"] };
    await lab.api.apply(
      {
        apiVersion,
        kind: "Gateway",
        metadata: { name: "gw" },
        spec: { gatewayClassName: "trivet", listeners },
      },
      { apiVersion, kind: "HTTPRoute", metadata: { name: "route" }, spec: route },
    );
    await Promise.all(
      ["web.local", "listener.local", "route.apps.local"].map((each) => waitForResponders(each, allNodes)),
    );
    assert.equal(await responders("unserved.local"), "");
  });

  test("no node answers on the pod bridge, by unicast, or to a sender off the link", async () => {
    const { pid, address } = lab.node("n1");
    const bridge = /inet (\S+)\//.exec(await inNetworkOf(pid, "ip", "-4", "addr", "show", "trivet0"))![1]!;
    const offLink = "198.51.100.7";
    await must("ip", [
      "addr",
      "add",
      `${offLink}/32`,
      "dev",
      (await deviceWith(process.pid, machine))["ifname"]!,
    ]);
    const found = await Promise.all([
      responders("web.local", bridge, group, pid),
      responders("web.local", machine, lab.node("n3").address),
      responders("web.local", offLink),
      responders("alias.local", machine, address),
    ]);
    await must("ip", [
      "addr",
      "del",
      `${offLink}/32`,
      "dev",
      (await deviceWith(process.pid, offLink))["ifname"]!,
    ]);
    assert.deepEqual(found, ["", "", "", address], "only the node's Avahi answers, for its own name");
  });

  test("malformed and oversized packets do no harm", async () => {
    await using socket = createSocket("udp4");
    await once(socket.bind(0, machine), "listening");
    socket.setMulticastInterface(machine);
    const valid = encode({ questions: [{ name: "mqtt.local", type: "A" }] });
    for (let index = 0; index < 500; index++) {
      const noise = hash("sha512", String(index), "buffer");
      const packet = Buffer.concat(
        [valid.subarray(0, index % valid.length), noise],
        index === 0 ? 20_000 : index % 90,
      );
      await new Promise((resolve) => {
        socket.send(packet, 5353, group, resolve);
      });
    }
    await waitForResponders("mqtt.local", allNodes);
    for (const { name, pid } of lab.nodes) {
      assert.ok(process.kill(pid, 0));
      const node = await lab.api.get(nodes, name);
      assert.deepEqual(reportOf(node), { devices: ["eth0"], conflicts: [], errors: [] });
    }
  });

  test("the names of a neighbour and of a node's Avahi are reported, and not taken", async () => {
    await nameService("mqtt.local,laptop.local,alias.local");
    for (const name of ["laptop.local", "alias.local"]) {
      const message = `${name} is not published by mDNS: another host has this name`;
      const events = ["get", "events", "--field-selector=reason=NameConflict,involvedObject.name=mqtt"];
      await waitFor(`an event for ${name}`, async () => (await lab.kubectl.ok(events)).includes(message));
      await waitFor(`${name} in the status`, async () =>
        (await lab.exec("n2", "status")).stdout.includes(message),
      );
    }
    assert.deepEqual(
      [await responders("laptop.local"), await responders("alias.local")],
      [machine, "10.66.0.11"],
    );
    assert.doesNotMatch(client.log + onNode.log, /conflict/i);
  });

  test("an Avahi that starts later shares the port, and finds the cluster's names defended", async () => {
    await using late = new Avahi(lab.node("n3").pid, "web");
    assert.equal(await late.hostname(), "web-2.local");
    assert.equal(await client.resolve("web-2.local"), "10.66.0.13");
    await waitForResponders("web.local", allNodes);
  });

  test("a deleted name is no longer answered", async () => {
    await lab.api.delete(ingresses, "web");
    await waitForResponders("web.local", "");
    await waitFor("an empty cache", async () => (await client.resolve("web.local")) === undefined);
  });

  test("a failed node's address is withdrawn", async () => {
    await lab.do("kill", "n3", "--power");
    await waitFor(
      "two addresses",
      async () => (await stub.resolve4("mqtt.local")).sort().join() === "10.66.0.11,10.66.0.12",
    );
  });

  test("disabling the add-on closes its sockets", async () => {
    await lab.leader(["n3"]);
    await trivet("disable", "mdns");
    await waitForResponders("mqtt.local", "");
    assert.doesNotMatch(await inNetworkOf(lab.node("n1").pid, "ss", "-uan"), /224\.0\.0\.251|ff02::fb/);
  });
});
