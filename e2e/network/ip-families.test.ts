/** Tests IPv6 and dual-stack lab clusters, with clients in real pods, on the nodes and outside the cluster. */
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { after, before, describe, test } from "node:test";
import * as resources from "#kube/kinds/resources.ts";
import { demoImageName } from "#node/kubelet/images/images.ts";
import { joinHostPort, stripBrackets, unmapIpv4 } from "#lib/base/host-port.ts";
import { proxyUid } from "#kube/contracts/policy-aliases.ts";
import { canonicalAddress } from "#kube/kinds/canonical-address.ts";
import { type IpFamily, familyOf } from "#kube/kinds/ip-families.ts";
import { openLab } from "#lab/lab.ts";
import { run, skipUnlessSlow, skipUnlessRoot, waitFor } from "../harness/harness.ts";
import { assertAllConnect, clientsOn } from "./addresses/connections.ts";
import { TestLab } from "../harness/lab.ts";
import { firewallsOfBothFamilies } from "./firewalls.ts";

const clusters = [
  { families: ["IPv6", "IPv4"], nodes: 1, workers: 1, skip: skipUnlessRoot },
  { families: ["IPv4", "IPv6"], nodes: 1, workers: 1, skip: skipUnlessSlow },
  { families: ["IPv6"], nodes: 3, workers: 0, skip: skipUnlessSlow },
] satisfies { families: IpFamily[]; [other: string]: unknown }[];
const [nodePort, hostPort] = [30_080, 8088];
const bandwidthLimits = { "kubernetes.io/ingress-bandwidth": "4M", "kubernetes.io/egress-bandwidth": "4M" };
let lab: TestLab;

for (const { families, nodes, workers, skip } of clusters)
  describe(`a cluster of ${families.join(" and ")}`, { skip }, () => {
    let web: string[];
    let client: string[];
    let clusterIPs: string[];
    let hostIPs: Record<string, string[]>;

    before(async () => {
      lab = await TestLab.up(nodes, workers, 0, [], ["--ip-families", families.join()]);
      const selector = { app: "web" };
      const ports = [{ name: "http", port: 80, targetPort: 8080 }];
      const ipFamilyPolicy = "PreferDualStack";
      await lab.kubectl.waitForServiceAccount();
      await lab.api.apply(
        pod("web", "n2", { hostPort }),
        pod("client", "n1"),
        pod("near", "n2"),
        pod("slow", "n1", { annotations: bandwidthLimits }),
        service("web", { type: "NodePort", selector, ipFamilyPolicy, ports: [{ ...ports[0], nodePort }] }),
        service("each", { clusterIP: "None", selector, ipFamilyPolicy, ports }),
      );
      await lab.api.waitForAll(resources.pods, "Ready");
      [web, client] = await Promise.all([podIPsOf("web"), podIPsOf("client")]);
      clusterIPs = (await lab.api.get(resources.services, "web")).spec!.clusterIPs!;
      const items = await lab.api.list(resources.nodes);
      hostIPs = Object.fromEntries(
        items.map(({ metadata, status }) => [
          metadata.name,
          status.addresses!.filter(({ type }) => type === "InternalIP").map(({ address }) => address),
        ]),
      );
    });
    after(() => TestLab.down());

    test("nodes, pods, Services and their slices have each family, the primary one first", async () => {
      const { spec } = await lab.api.get(resources.nodes, "n2");
      for (const addresses of [web, clusterIPs, hostIPs["n2"]!, spec!.podCIDRs!])
        assert.deepEqual(addresses.map(familyOf), families);
      assert.equal(await inPod("web", "echo $POD_IPS $HOST_IPS"), `${web.join()} ${hostIPs["n2"]!.join()}`);
      await waitFor("a slice of each family", async () => {
        const items = await lab.api.list(resources.endpointSlices, {
          labelSelector: "kubernetes.io/service-name=web",
        });
        const addresses = items.flatMap(
          ({ endpoints }) => endpoints?.flatMap((each) => each.addresses) ?? [],
        );
        assert.deepEqual(new Set(addresses), new Set(web));
        return true;
      });
      const server = `https://${joinHostPort(hostIPs["n1"]![0]!, 16_443)}`;
      assert.ok(readFileSync(lab.kubeconfig, "utf8").includes(server));
    });

    async function expectAllReachable(): Promise<void> {
      for (const at of families.keys()) {
        await expectResponse(() => requestFromPod("client", web[at]!, 8080), `web ${client[at]}`);
        await expectResponse(() => requestFromPod("client", clusterIPs[at]!, 80), `web ${client[at]}`);
        await expectResponse(() => requestFromPod("web", clusterIPs[at]!, 80), "web ");
        await expectResponse(() => requestFromOutside(hostIPs["n1"]![at]!, nodePort), "web ");
        await expectResponse(() => requestFromOutside(hostIPs["n2"]![at]!, hostPort), "web ");
      }
      await expectResponse(() => requestFromPod("client", "web", 80), "web ");
    }

    test("pods, Services, node ports and host ports are reached in each family", expectAllReachable);

    test("nodes reach Services, pods reach the API, and a port without a Service refuses connections", async () => {
      for (const address of clusterIPs) {
        const url = `http://${joinHostPort(address, 80)}/cgi-bin/who`;
        assert.match(await onNode("n1", `busybox wget -Y off -qO- ${url}`), /^web /);
        assert.match(await inPod("client", `wget -qO- http://${joinHostPort(address, 81)}/ 2>&1`), /refused/);
      }
      const call = "timeout 5 nc $KUBERNETES_SERVICE_HOST $KUBERNETES_SERVICE_PORT </dev/null; echo $?";
      assert.equal(await inPod("web", call), "0");
    });

    test("forward and reverse DNS lookups work in each family", async () => {
      const lookUp = (name: string) => inPod("client", `nslookup ${name}`);
      for (const [name, addresses] of [
        ["web", clusterIPs],
        ["each", web],
      ] as const) {
        const response = await lookUp(`${name}.default.svc.cluster.local`);
        for (const address of addresses) assert.ok(response.includes(`Address: ${address}`), response);
      }
      for (const address of clusterIPs) assert.match(await lookUp(address), /name = web\.default\.svc/);
    });

    test("a worker applies the DNS ConfigMap, including hosts and autopath", async () => {
      const metadata = { name: "kube-dns", namespace: "kube-system" };
      const apply = (hosts: string) =>
        lab.api.apply({
          apiVersion: "v1",
          kind: "ConfigMap",
          metadata,
          data: { hosts, autopath: "true", zones: "" },
        });
      await assert.rejects(apply("2001:db8::7 printer.example\nnonsense"), /hosts: line 2 is not/);
      await apply("2001:db8::7 printer.example");
      await waitFor("the short name is an alias", async () => {
        const response = await inPod(
          "web",
          "nslookup web.default.default.svc.cluster.local; nslookup printer.example",
        );
        assert.match(response, /canonical name = web\.default\.svc\.cluster\.local[^]*Address: 2001:db8::7/);
        return true;
      });
      await waitFor("the unknown key is reported", async () =>
        (await lab.kubectl.ok(["get", "events", "-n", "kube-system"])).includes("zones: unknown key"),
      );
    });

    test("a NetworkPolicy applies in each family and to link-local addresses", async () => {
      const linkLocal = /inet6 (fe80[^/]+)/.exec(await inPod("web", "ip addr show eth0"))![1];
      const connectLinkLocal = () => inPod("near", `timeout 1 nc ${linkLocal}%eth0 8080 </dev/null; echo $?`);
      await expectResponse(connectLinkLocal, "0");
      const from = [{ podSelector: { matchLabels: { app: "client" } } }];
      const spec = {
        podSelector: { matchLabels: { app: "web" } },
        ingress: [{ from }],
        egress: [],
        policyTypes: ["Ingress", "Egress"],
      };
      await lab.api.apply({
        apiVersion: "networking.k8s.io/v1",
        kind: "NetworkPolicy",
        metadata: { name: "web" },
        spec,
      });
      await Promise.all(
        web.map((address) =>
          waitFor(
            "the neighbour is blocked",
            async () => (await requestFromPod("near", address, 8080)) === "",
          ),
        ),
      );
      assert.notEqual(await connectLinkLocal(), "0");
      // Neighbour discovery must still work with the policy in place.
      await onNode("n2", "ip -6 neigh flush dev trivet0");
      for (const address of web) await expectResponse(() => requestFromPod("client", address, 8080), "web ");
      await lab.api.delete(resources.networkPolicies, "web");
    });

    test("a chart's policy admits only the ingress proxy's user, and allows the API as port 6443", async () => {
      const apiVersion = "networking.k8s.io/v1";
      const metadata = { name: "chart" };
      const spec = {
        podSelector: { matchLabels: { app: "web" } },
        ingress: [{ from: [{ namespaceSelector: { matchLabels: { name: "ingress-nginx" } } }] }],
        egress: [{ ports: [{ port: 6443 }] }],
      };
      const connect = (target: string) =>
        `timeout 2 busybox nc ${target} </dev/null && echo open || echo closed`;
      const expectAs = (uid: number, expected: string) =>
        web.map((address) =>
          expectResponse(
            () => onNode("n1", `setpriv --reuid ${uid} ${connect(`${address} 8080`)}`),
            expected,
          ),
        );
      await lab.api.apply({ apiVersion, kind: "NetworkPolicy", metadata, spec });
      await Promise.all(expectAs(0, "closed"));
      await Promise.all(expectAs(proxyUid, "open"));
      const responses = await Promise.all([
        inPod("web", connect("kubernetes.default 443")),
        inPod("web", connect(`${hostIPs["n1"]![0]} 10250`)),
        ...hostIPs["n1"]!.map((address) => requestFromOutside(address, nodePort)),
      ]);
      assert.deepEqual(responses, ["open", "closed", ...families.map(() => "")]);
      await lab.api.apply({
        apiVersion,
        kind: "IngressClass",
        metadata,
        spec: { controller: "k8s.io/ingress-nginx" },
      });
      await Promise.all(expectAs(proxyUid, "closed"));
      await lab.kubectl.ok(["delete", "networkpolicy,ingressclass", "chart"]);
    });

    test("a selected pod is isolated from its first init container on", async () => {
      await lab.api.apply({
        apiVersion: "networking.k8s.io/v1",
        kind: "NetworkPolicy",
        metadata: { name: "isolated" },
        spec: { podSelector: { matchLabels: { app: "isolated" } }, policyTypes: ["Egress"] },
      });
      const attempts = client.map((ip) => `(timeout 3 nc ${ip} 8080 </dev/null && echo reached) &`);
      const initContainers = [
        { name: "init", image: demoImageName, command: ["sh", "-c", `${attempts.join(" ")} wait`] },
      ];
      const pods = [pod("isolated", "n2"), pod("free", "n2")];
      await lab.api.apply(...pods.map((each) => ({ ...each, spec: { ...each.spec, initContainers } })));
      await lab.api.waitForReadyPod("isolated");
      await lab.api.waitForReadyPod("free");
      assert.match(await lab.api.logs("free", "container=init"), /reached/);
      assert.doesNotMatch(await lab.api.logs("isolated", "container=init"), /reached/);
      await lab.kubectl.ok(["delete", "pod/isolated", "pod/free", "networkpolicy/isolated", "--now"]);
    });

    test("the bandwidth annotations limit each direction", async () => {
      const [slow] = await podIPsOf("slow");
      for (const [from, to] of [
        ["slow", client[0]!],
        ["client", slow!],
      ] as const) {
        const fetch = `wget -qO- http://${joinHostPort(to, 8080)}/megabyte | wc -c`;
        const [began, bytes, ended] = (
          await inPod(from, `cut -d' ' -f1 /proc/uptime; ${fetch}; cut -d' ' -f1 /proc/uptime`)
        )
          .split("\n")
          .map(Number);
        assert.equal(bytes, 1_000_000);
        assert.ok(ended! - began! > 1.8, `8 Mbit took ${ended! - began!} s`);
      }
    });

    test("router advertisements are still accepted, except from pods", async () => {
      const paths = ["all/forwarding", "eth0/accept_ra", "trivet0/accept_ra"];
      assert.equal(await onNode("n1", `cd /proc/sys/net/ipv6/conf; cat ${paths.join(" ")}`), "1\n2\n0");
    });

    test("default-deny firewalls are opened in each family", { skip: skipUnlessSlow }, async () => {
      await onNode("n1", firewallsOfBothFamilies.iptables);
      await onNode("n2", firewallsOfBothFamilies.nftables);
      for (const name of ["n1", "n2"])
        await onNode(name, "ip neigh flush dev trivet0; ip -6 neigh flush dev trivet0");
      await expectAllReachable();
    });

    if (nodes === 1)
      test("connections to the virtual IP and the kubernetes Service wait while the only API server restarts", async () => {
        const address = families[0] === "IPv6" ? "fd00:10:66::100" : "10.66.0.100";
        const trivet = async (...args: string[]): Promise<void> => {
          const { code, stderr } = await lab.exec("n1", ...args);
          assert.equal(code, 0, stderr);
        };
        await trivet("settings", "set", `api-address=${address}`);
        const { spec } = await lab.api.get(resources.services, "kubernetes");
        const targets = [joinHostPort(address, 16_443), joinHostPort(spec!.clusterIP!, 443)];
        const clients = [...(await clientsOn("n1", targets)), ...(await clientsOn("n2", targets))];
        await assertAllConnect(clients, async () => {
          for (const fault of [
            ["kill", "n1", "--keep-pods"],
            ["stop", "n1"],
          ]) {
            await lab.do(...fault);
            assert.ok((await onNode("n1", "ip address")).includes(`${address}/`));
            await lab.do("start", "n1");
            await trivet("status", "--wait-ready");
          }
        });
        await trivet("reset", "--yes");
        assert.doesNotMatch(await onNode("n1", "ip address; nft list tables"), /[.:]100\/|trivet-api/);
      });

    if (nodes < 3) return;
    test("traffic avoids a failed node, and the other members keep working", async () => {
      await lab.api.apply(pod("spare", "n3", { app: "web" }));
      await expectResponse(() => requestFromPod("client", clusterIPs[0]!, 80), "spare ");
      await lab.do("kill", "n2");
      await waitFor("n1 has noticed", () =>
        readFileSync("/var/lib/trivet-lab/logs/n1-trivet.log", "utf8").includes(
          "node is unreachable, diverting traffic",
        ),
      );
      await lab.leader(["n2"]);
      await lab.kubectl.ok(["create", "configmap", "after"]);
      for (let attempt = 0; attempt < 8; attempt++)
        assert.match(await requestFromPod("client", clusterIPs[0]!, 80), /^spare /);
    });
  });

/** Builds a pod that responds with its name and the client's address. */
function pod(
  name: string,
  nodeName: string,
  options: { app?: string; hostPort?: number; annotations?: object } = {},
) {
  const script = `cd /www; mkdir cgi-bin; head -c 1000000 /dev/zero > megabyte
    echo '#!/bin/sh\nprintf "Content-Type: text/plain\\r\\n\\r\\n${name} $REMOTE_ADDR"' > cgi-bin/who
    chmod +x cgi-bin/who; exec httpd -f -p 8080`;
  const env = Object.entries({ POD_IPS: "status.podIPs", HOST_IPS: "status.hostIPs" }).map(
    ([variable, fieldPath]) => ({
      name: variable,
      valueFrom: { fieldRef: { fieldPath } },
    }),
  );
  const container = {
    name: "main",
    image: demoImageName,
    command: ["sh", "-ec", script],
    env,
    ports: [{ containerPort: 8080, hostPort: options.hostPort }],
    startupProbe: { httpGet: { port: 8080, path: "/cgi-bin/who" }, periodSeconds: 1, failureThreshold: 180 },
    volumeMounts: [{ name: "www", mountPath: "/www" }],
  };
  return {
    apiVersion: "v1",
    kind: "Pod",
    metadata: { name, labels: { app: options.app ?? name }, annotations: options.annotations },
    spec: { nodeName, containers: [container], volumes: [{ name: "www", emptyDir: {} }] },
  };
}

function service(name: string, spec: object) {
  return { apiVersion: "v1", kind: "Service", metadata: { name }, spec };
}

async function podIPsOf(name: string): Promise<string[]> {
  return (await lab.api.get(resources.pods, name)).status!.podIPs!.map(({ ip }) => ip!);
}

async function inPod(name: string, script: string): Promise<string> {
  return (await lab.kubectl.run(["exec", name, "--", "sh", "-c", script])).stdout.trim();
}

async function onNode(name: string, script: string): Promise<string> {
  return (await (await openLab()).mustRun(name, ["sh", "-ec", script])).trim();
}

/** Returns the responding pod and the client address that it saw, or an empty string if there is no response. */
async function requestFromPod(from: string, host: string, port: number): Promise<string> {
  const response = await inPod(from, `timeout 2 wget -qO- http://${joinHostPort(host, port)}/cgi-bin/who`);
  return response.replace(
    / (.*)/,
    (_, seen: string) => ` ${canonicalAddress(unmapIpv4(stripBrackets(seen)))}`,
  );
}

async function requestFromOutside(host: string, port: number): Promise<string> {
  const url = `http://${joinHostPort(host, port)}/cgi-bin/who`;
  return (await run("timeout", ["2", "busybox", "wget", "-Y", "off", "-qO-", url])).stdout;
}

async function expectResponse(request: () => Promise<string>, prefix: string): Promise<void> {
  await waitFor(`a response to ${request.toString()}`, async () => {
    const response = await request();
    assert.equal(response.slice(0, prefix.length), prefix);
    return true;
  });
}
