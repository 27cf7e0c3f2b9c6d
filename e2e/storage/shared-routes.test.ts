/**
 * Tests the network path of shared volumes against the kernel, in empty network namespaces and behind a default-deny
 * firewall. TCP sockets take the place of NFS, which needs the guests of replicated/shared.slow.ts.
 */
import assert from "node:assert/strict";
import { once } from "node:events";
import { test } from "node:test";
import type { TestContext } from "node:test";
import { run, startProcess } from "#lib/host/subprocess.ts";
import { familyOf, nthAddressInCidr } from "#kube/kinds/ip-families.ts";
import { compileAllowRules } from "#network/firewall/allow-rules.ts";
import { iptablesChanges } from "#network/firewall/iptables.ts";
import { familySyntax } from "#network/kernel/family-syntax.ts";
import { batch, nft } from "#network/kernel/tools.ts";
import type { Runner } from "#network/kernel/tools.ts";
import { renderRuleset } from "#network/nftables/ruleset.ts";
import { overlay } from "#network/overlay/compile-overlay.ts";
import { compileStorageGuard } from "#network/storage-ports/compile-guard.ts";
import { exportPorts, mountPorts, storageGuardTable } from "#network/storage-ports/ports.ts";
import { compileRoutes, exportRoutes, nfsPort, serverAddress } from "#storage/replication/sharing/routes.ts";
import type { Route } from "#storage/replication/sharing/routes.ts";
import { addLinkCommand, configureLinkCommands } from "#storage/replication/sharing/server-link.ts";
import { skipUnlessRoot } from "../harness/harness.ts";
import { firewallsOfBothFamilies } from "../network/firewalls.ts";

interface Namespace {
  pid: number;
  run: Runner;
}

interface Cidrs {
  nodes: string;
  pods: string;
}

const minor = 0;
/** The firewall allows this port. */
const openPort = 16443;
const unprivilegedPort = 2000;

/** Keeps a namespace alive until its input closes. The kernel completes the handshakes. */
const listener = `import socket, sys
server = socket.create_server(("::", int(sys.argv[1])), family=socket.AF_INET6, dualstack_ipv6=True)
print(flush=True)
sys.stdin.read()`;

const connector = `import socket, sys
ip, port, source_port, timeout = sys.argv[1:]
try:
    socket.create_connection((ip, port), int(timeout), ("", int(source_port)))
    print("open")
except TimeoutError:
    print("dropped")`;

for (const cidrs of [
  { nodes: "192.0.2.0/24", pods: "10.42.0.0/24" },
  { nodes: "2001:db8::/64", pods: "fd42::/64" },
])
  test(
    `only the client nodes reach an export over ${familyOf(cidrs.nodes)}`,
    { skip: skipUnlessRoot },
    async (t) => {
      const [primaryIP, clientIP] = [nthAddressInCidr(cidrs.nodes, 1), nthAddressInCidr(cidrs.nodes, 2)];
      const { primary, client, pod, server } = await createNetwork(t, cidrs);
      await applyRules(primary, cidrs, primaryIP, clientIP, [
        { source: primaryIP, port: mountPorts.first, target: serverAddress(primaryIP, minor) },
        ...exportRoutes(primaryIP, minor, [clientIP]),
      ]);
      await applyRules(client, cidrs, clientIP, primaryIP, [
        { source: clientIP, port: mountPorts.first, target: { ip: primaryIP, port: exportPorts.first } },
      ]);
      async function admit(...clientIPs: string[]): Promise<void> {
        const commands = configureLinkCommands(primaryIP, minor, clientIPs);
        await batch(server.run, "ip", commands.server, familyOf(primaryIP));
        await batch(primary.run, "ip", commands.host, familyOf(primaryIP));
      }
      let privilegedPort = 700;
      async function expect(
        outcome: "open" | "dropped",
        from: Namespace,
        ip: string,
        port: number,
        sourcePort = privilegedPort++,
      ): Promise<void> {
        const args = [ip, port, sourcePort, outcome === "open" ? 20 : 1].map(String);
        assert.equal(
          (await from.run("python3", ["-c", connector, ...args])).trim(),
          outcome,
          `expected ${outcome}: ${args.join(" ")}`,
        );
      }

      await admit(primaryIP, clientIP);
      await expect("open", primary, primaryIP, mountPorts.first);
      await expect("open", client, clientIP, mountPorts.first);
      await expect("open", pod, primaryIP, openPort);
      await Promise.all([
        expect("dropped", pod, primaryIP, exportPorts.first),
        expect("dropped", pod, clientIP, mountPorts.first),
        expect("dropped", client, primaryIP, exportPorts.first),
        expect("dropped", client, clientIP, mountPorts.first, unprivilegedPort),
        expect("dropped", primary, serverAddress(primaryIP, minor).ip, nfsPort),
      ]);
      await admit(primaryIP);
      await expect("open", primary, primaryIP, mountPorts.first);
      await expect("dropped", client, clientIP, mountPorts.first);
    },
  );

test("a flushed table does not count as protection of the ports", { skip: skipUnlessRoot }, async (t) => {
  const node = await createNamespace(t, openPort);
  const script = `await (await import("${import.meta.resolve("#network/storage-ports/guard.ts")}")).requireStorageGuard()`;
  const requireGuard = () => node.run(process.execPath, ["--input-type=module", "-e", script]);
  await nft(node.run, renderRuleset(compileStorageGuard("192.0.2.1", [], undefined)));
  await requireGuard();
  await nft(node.run, `flush table ${storageGuardTable}\n`);
  await assert.rejects(requireGuard(), /not protected yet/);
});

/** Connects pod, client, primary and server in a line. The client's node address is the second one of its device. */
async function createNetwork(
  t: TestContext,
  { nodes, pods }: Cidrs,
): Promise<Record<"primary" | "client" | "pod" | "server", Namespace>> {
  const [primary, client, pod, server] = await Promise.all([
    createNamespace(t, openPort),
    createNamespace(t, openPort),
    createNamespace(t, openPort),
    createNamespace(t, nfsPort),
  ]);
  const configure = (device: string, cidr: string, ...hosts: number[]): string[] => [
    "link set lo up",
    `link set ${device} up`,
    ...hosts.map((host) => `addr add ${nthAddressInCidr(cidr, host)}/${cidr.split("/")[1]} dev ${device}`),
  ];
  await batch(client.run, "ip", [
    `link add eth0 type veth peer name eth0 netns ${primary.pid}`,
    `link add ${overlay.bridge} type veth peer name eth0 netns ${pod.pid}`,
    ...configure("eth0", nodes, 9, 2),
    ...configure(overlay.bridge, pods, 1),
  ]);
  await batch(primary.run, "ip", [...configure("eth0", nodes, 1), addLinkCommand(minor, server.pid)]);
  await batch(pod.run, "ip", [
    ...configure("eth0", pods, 2),
    `route add ${nodes} via ${nthAddressInCidr(pods, 1)}`,
  ]);
  return { primary, client, pod, server };
}

async function createNamespace(t: TestContext, port: number): Promise<Namespace> {
  const sysctls = "net.ipv4.ip_forward=1 net.ipv6.conf.all.forwarding=1 net.ipv6.conf.default.accept_dad=0";
  const script = `sysctl -qw ${sysctls}; exec python3 -c "$0" ${port}`;
  const child = await startProcess("unshare", ["--net", "sh", "-ec", script, listener], {
    stdio: ["pipe", "pipe", "inherit"],
  });
  t.after(() => child.kill());
  await once(child.stdout, "readable");
  assert.ok(child.stdout.read(), "failed to create a network namespace");
  const pid = child.pid!;
  return {
    pid,
    run: (program, args, options) => run("nsenter", [`--target=${pid}`, "--net", program, ...args], options),
  };
}

async function applyRules(
  node: Namespace,
  { pods }: Cidrs,
  nodeIP: string,
  peerIP: string,
  routes: Route[],
): Promise<void> {
  const family = familyOf(nodeIP);
  const iptables = `${familySyntax[family].ip}tables`;
  const allowed = compileAllowRules(
    { clusterCidr: pods, nodeIP, peerIPs: [peerIP], servedPorts: [], hasReplicatedStorage: true },
    [family],
  );
  await node.run("sh", ["-ec", firewallsOfBothFamilies.iptables]);
  const changes = iptablesChanges(await node.run(iptables, ["-S"]), allowed);
  const masquerade = `-A POSTROUTING -s ${pods} -j SNAT --to-source ${nodeIP}`;
  const input = ["*filter", ...changes, "COMMIT", "*nat", masquerade, "COMMIT", ""].join("\n");
  await node.run(`${iptables}-restore`, ["--noflush"], { input });
  for (const ruleset of [compileStorageGuard(nodeIP, [peerIP], undefined), compileRoutes(nodeIP, routes)])
    await nft(node.run, renderRuleset(ruleset));
}
