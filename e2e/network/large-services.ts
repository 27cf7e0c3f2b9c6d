/**
 * Checks where the kernel sends the datagrams for a Service whose ports share their endpoints' rules.
 * `network-rules.test.ts` runs this program in an empty network namespace. Each state is an update of the previous one.
 */
import assert from "node:assert/strict";
import { createSocket } from "node:dgram";
import { once } from "node:events";

import { type IpFamily, ipFamilies } from "#kube/kinds/ip-families.ts";
import { batch, hostRunner as run, nft } from "#network/kernel/tools.ts";
import { RulesetApplier } from "#network/nftables/ruleset-applier.ts";
import { serviceTable } from "#network/proxy/compile-hooks.ts";
import { ServiceTable } from "#network/proxy/service-table.ts";
import type { EndpointSlice, Service } from "#network/state/objects.ts";

const logger = { debug() {}, info() {}, warn() {}, error() {} };
const numbers = (first: number, length: number) => Array.from({ length }, (_, index) => first + index);
/** Each NodePort is the number of the next port. */
const ports = numbers(0, 60).map((each) => ({
  name: `p${each}`,
  protocol: "UDP",
  port: 30_000 + each,
  nodePort: 30_001 + each,
}));
const probedPorts = [0, 1, 2];
/** The pods of each version give the named target ports other numbers. Pods with odd numbers are on this node. */
const versions = [
  { hosts: numbers(1, 32), firstPort: 5000, portCount: 60 },
  { hosts: numbers(41, 16), firstPort: 6000, portCount: 60 },
  { hosts: [61, 62], firstPort: 7000, portCount: 1 },
];
type Version = (typeof versions)[number];
let nextSourcePort = 10_000;

await batch(run, "ip", ["link set lo up", "link add sink up type bridge"]);
for (const family of ipFamilies) await checkFamily(family);
process.exit(0);

async function checkFamily(family: IpFamily): Promise<void> {
  const address = (network: number, host: number) =>
    family === "IPv4" ? `10.${network}.0.${host}` : `fd${network}::${host}`;
  const range = (network: number) => `${address(network, 0)}/${family === "IPv4" ? 24 : 112}`;
  const [clusterIP, externalIP, nodeIP] = [address(43, 1), address(44, 1), address(45, 1)];
  const pods = versions.flatMap(({ hosts }) => hosts.map((host) => address(42, host)));
  await batch(run, "ip", [
    ...[nodeIP, ...pods].map((each) => `addr add ${each} dev lo${family === "IPv6" ? " nodad" : ""}`),
    ...[43, 44].map((network) => `route add ${range(network)} dev sink`),
  ]);
  const type = family === "IPv4" ? "udp4" : "udp6";
  const endpointsOf = (all: Version[], index: number, isLocal = false) =>
    all
      .filter(({ portCount }) => index < portCount)
      .flatMap(({ hosts, firstPort }) =>
        hosts
          .filter((host) => !isLocal || host % 2 === 1)
          .map((host) => `${address(42, host)} ${firstPort + index}`),
      );
  let onArrival = (_endpoint: string): void => {};
  for (const endpoint of probedPorts.flatMap((index) => endpointsOf(versions, index))) {
    const [ip, port] = endpoint.split(" ");
    await once(
      createSocket(type)
        .on("message", () => onArrival(endpoint))
        .bind(Number(port), ip),
      "listening",
    );
  }
  /** Returns the endpoints of new flows from one client. */
  const send = async (ip: string, port: number, count: number): Promise<string[]> => {
    const arrivals: string[] = [];
    while (arrivals.length < count) {
      await using socket = createSocket(type).bind(nextSourcePort++, nodeIP);
      const { promise, resolve, reject } = Promise.withResolvers<string>();
      using _timer = setTimeout(
        reject,
        20_000,
        new Error(`no endpoint received a datagram for ${ip} ${port}`),
      );
      onArrival = resolve;
      socket.send("x", port, ip);
      arrivals.push(await promise);
    }
    return arrivals;
  };

  const node = { name: "n1", family, clusterCidr: range(42), serviceCidr: range(43), ownServiceIPs: [] };
  const table = new ServiceTable(family);
  const applier = new RulesetApplier(run, logger);
  const apply = async (spec: Service["spec"], all: Version[]): Promise<void> => {
    const metadata = { namespace: "a", name: "x", uid: "1" };
    const service = {
      metadata,
      spec: { type: "NodePort", clusterIP, externalIPs: [externalIP], ports, ...spec },
    };
    const slices = all.map(({ hosts, firstPort, portCount }): EndpointSlice => ({
      metadata,
      addressType: family,
      ports: ports.slice(0, portCount).map((each, index) => ({ ...each, port: firstPort + index })),
      endpoints: hosts.map((host) => ({ addresses: [address(42, host)], nodeName: `n${host % 2}` })),
    }));
    table.update(["a/x"], { service: () => spec && service, slicesOf: () => slices }, node);
    await applier.applyParts(table.parts);
  };
  const list = () => run("nft", ["list", "table", ...serviceTable(family).split(" ")]);
  /** Returns the endpoints that were reached, for each port. */
  const check = async (spec: NonNullable<Service["spec"]>, all: Version[]): Promise<Set<string>[]> => {
    await apply(spec, all);
    assert.match(await list(), /chain pool\//);
    const reached = probedPorts.map(() => new Set<string>());
    for (const index of probedPorts) {
      const { port, nodePort } = ports[index]!;
      for (const [ip, number] of [
        [clusterIP, port],
        [externalIP, port],
        [nodeIP, nodePort],
      ] as const) {
        const allowed = endpointsOf(all, index, ip === clusterIP && spec.internalTrafficPolicy === "Local");
        for (const endpoint of await send(ip, number, 10)) {
          assert.ok(allowed.includes(endpoint), `${ip} ${number} went to ${endpoint}`);
          reached[index]!.add(endpoint);
        }
      }
    }
    return reached;
  };

  await apply(undefined, []);
  const empty = await list();
  await check({}, versions.slice(0, 1));
  await check({ internalTrafficPolicy: "Local", externalTrafficPolicy: "Local" }, versions);
  await check({}, versions);
  // Each endpoint gets 40 flows on average. The bounds are missed in fewer than one of a billion runs.
  const counts = Map.groupBy(await send(clusterIP, ports[0]!.port, 2000), (endpoint) => endpoint);
  assert.deepEqual(new Set(counts.keys()), new Set(endpointsOf(versions, 0)));
  for (const [endpoint, { length }] of counts) assert.ok(length < 95, `${endpoint} got ${length} flows`);

  const sticky = await check({ sessionAffinity: "ClientIP" }, versions.slice(0, 1));
  assert.deepEqual(
    sticky.map(({ size }) => size),
    [1, 1, 1],
  );
  assert.deepEqual(await check({ sessionAffinity: "ClientIP" }, versions), sticky);
  await check({ sessionAffinity: "ClientIP" }, versions.slice(1));

  // An administrator can save and restore the rules.
  await nft(run, `delete table ${serviceTable(family)}\n${await list()}`, "--check");
  await apply(undefined, []);
  assert.equal(await list(), empty);
}
