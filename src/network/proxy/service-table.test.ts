/** Tests that one Service cannot disrupt the nodes or other Services. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { type AddressInfo, createServer } from "node:net";
import { test } from "node:test";

import { objectKey } from "#kube/client/object-store.ts";
import type { EndpointSlice, Service } from "#network/state/objects.ts";
import { systemClock as clock } from "#lib/async/system-clock.ts";
import type { HostUsage } from "./external-addresses.ts";
import { HostUsageReader } from "./host-usage.ts";
import { renderRuleset } from "#network/nftables/ruleset.ts";
import { changedTargets, targetsOf } from "./conntrack.ts";
import { ServiceTable } from "./service-table.ts";

const [own, peer, virtual, outside] = ["203.0.113.1", "203.0.113.2", "203.0.113.3", "203.0.113.4"] as const;
const node = {
  name: "n1",
  family: "IPv4",
  nodeIPs: [own],
  clusterCidr: "10.42.0.0/16",
  serviceCidr: "10.43.0.0/16",
  addedRanges: ["10.44.0.0/16"],
  ownServiceIPs: [],
} as const;
const reader = new HostUsageReader({
  node,
  clock,
  nodes: {
    list: () => [
      { metadata: { uid: "1", name: "n2" }, status: { addresses: [{ type: "InternalIP", address: peer }] } },
    ],
  },
  ownPorts: {
    isNodePort: ({ port }) => port === 22,
    isInNodePortRange: ({ port }) => port >= 30_000 && port <= 32_767,
    isClusterPort: ({ port }) => port === 16_443,
    apiAddresses: () => [virtual],
    hostPorts: () => ["80/TCP"],
  },
});

test("external addresses capture no port of a node, and no address of a pod or Service", async () => {
  await using listener = createServer().listen(0, "0.0.0.0");
  await once(listener, "listening");
  const { port } = listener.address() as AddressInfo;
  const internal = ["10.43.0.1", "10.043.0.10", "::ffff:10.44.0.5", "10.42.1.2", "127.0.0.1"];
  const served = async (each: Service) => addressesIn(tableOf([each], await reader.read([each])));
  assert.deepEqual(
    await served(service("a/x", [4, 22, 80, 16_443, port], [own, peer, virtual, outside, ...internal])),
    [`a ${own}:4`, `a ${virtual}:4`, ...[4, 22, 80, port].map((each) => `a ${outside}:${each}`)],
  );
  assert.deepEqual(await served(balancer("a/x", [22, 80], [peer, outside, ...internal])), [
    `a ${outside}:22`,
    `a ${peer}:80`,
    `a ${outside}:80`,
  ]);
  assert.deepEqual(await served(service("a/x", [32_400], [own])), []);
  assert.deepEqual(await served(balancer("a/x", [32_400], [own])), [`a ${own}:32400`]);
});

test("an address and port belongs to its load balancer, or else to the oldest Service", () => {
  const [older, newer] = [service("a/x", [80], [outside]), service("z/x", [80, 81], [outside])];
  newer.metadata.creationTimestamp = "2026-01-02T00:00:00Z";
  const table = tableOf([newer, older]);
  assert.deepEqual(addressesIn(table), [`z ${outside}:81`, `a ${outside}:80`]);
  assert.match(table.rejected.get("z/x")!, /port 80\/tcp is ignored, because another Service/);
  table.update(["a/x"], sourceOf([newer]), node);
  assert.deepEqual([addressesIn(table), table.rejected.size], [[`z ${outside}:80`, `z ${outside}:81`], 0]);
  assert.deepEqual(addressesIn(tableOf([older, balancer("a0/x", [80], [outside])].reverse())), [
    `a0 ${outside}:80`,
  ]);
});

test("Services over budget get no rules until budget is free, and displace no others", () => {
  const large = ["a/1", "a/2", "a/3", "b/1"].map((key, index) =>
    service(key, numbers(3200), [`198.51.100.${index}`]),
  );
  const product = service(
    "c/1",
    numbers(2000),
    numbers(2000).map((each) => `172.16.${each >> 8}.${each & 255}`),
  );
  const all = [...large, product, service("a/small", [80], [])];
  const table = tableOf(all);
  assert.deepEqual([...table.rejected.keys()], ["a/3", "c/1"]);
  table.update(["a/1"], sourceOf(all.slice(1)), node);
  assert.deepEqual([...table.rejected.keys()], ["c/1"]);
  assert.equal(table.allPorts().length, 3 * 3200 + 1);
});

test("the rules grow with the sum, not the product, of a Service's ports and its addresses or source ranges", () => {
  const addresses = (count: number) => numbers(count).map((each) => `172.16.${each >> 8}.${each & 255}`);
  const external = (count: number) => service("a/x", numbers(count), addresses(count));
  const guarded = (count: number): Service => {
    const { spec, ...rest } = balancer("a/x", numbers(count), [outside]);
    return { ...rest, spec: { ...spec, loadBalancerSourceRanges: addresses(count).map((ip) => `${ip}/32`) } };
  };
  for (const ofSize of [external, guarded]) {
    const length = (count: number) => renderRuleset(tableOf([ofSize(count)]).parts.takeWhole()).length;
    assert.equal(tableOf([ofSize(160)]).rejected.size, 0);
    assert.ok(length(160) < 2.1 * length(80), `${length(80)} and ${length(160)} characters`);
  }
});

const variants: Record<string, Service["spec"]> = {
  "a cluster IP": {},
  "session affinity": { sessionAffinity: "ClientIP" },
  "NodePorts that are also ports": { type: "NodePort" },
  "Local traffic policies": {
    externalIPs: [outside],
    externalTrafficPolicy: "Local",
    internalTrafficPolicy: "Local",
  },
};
for (const [name, spec] of Object.entries(variants))
  test(`with ${name}, rules and work grow with the sum, not the product, of ports and endpoints`, () => {
    const measure = (count: number) => {
      let reads = 0;
      const ports = numbers(count).map((port) => ({ name: `p${port}`, port, nodePort: (port % count) + 1 }));
      // The named target ports of half of the pods have other numbers. One more pod has only the first port.
      const slices = [count, count, 1].map((length, version): EndpointSlice => ({
        metadata: { uid: "1", namespace: "a", name: `x-${version}` },
        addressType: "IPv4",
        ports: ports.slice(0, length).map((each) => ({ name: each.name, port: 1000 * version + each.port })),
        endpoints: numbers(length).map((host) => ({
          addresses: [`10.42.${version}.${host}`],
          nodeName: `n${host % 2}`,
        })),
      }));
      const own = { ...service("a/x", [], []), spec: { clusterIP: "10.43.0.100", ports, ...spec } };
      const table = new ServiceTable("IPv4");
      const update = () =>
        table.update(
          ["a/x"],
          { service: () => own, slicesOf: () => slices },
          { ...node, avoids: () => ++reads < 0 },
        );
      update();
      const { before, after } = update();
      const pools = new Set(before.flatMap(({ endpoints }) => endpoints.map(({ pool }) => pool)));
      for (const pool of pools)
        pool.ips = new Proxy(pool.ips, { get: (...get) => (reads++, Reflect.get(...get)) });
      assert.equal(changedTargets(targetsOf(before, "tcp"), targetsOf(after, "tcp")).size, 0);
      assert.equal(table.rejected.size, 0);
      return { words: renderRuleset(table.parts.takeWhole()).split(" ").length, reads };
    };
    const [small, large] = [measure(60), measure(120)];
    for (const key of ["words", "reads"] as const)
      assert.ok(large[key] < 2.1 * small[key], `${small[key]} and ${large[key]} ${key}`);
  });

test("a change of one Service's endpoints does not check the external addresses of the others", () => {
  for (const count of [10, 100]) {
    let checks = 0;
    const hosts = {
      isReserved: () => false,
      isUsed: (ip: string) => (checks++, ip === own),
      isPeer: () => false,
    };
    const all = numbers(count).map((each) => service(`a/${each}`, [each], [own, outside]));
    const table = tableOf(all, hosts);
    const granted = addressesIn(table);
    checks = 0;
    const { after } = table.update(["a/1"], sourceOf(all), node, hosts);
    assert.deepEqual([checks, after.length, addressesIn(table)], [0, 1, granted]);
  }
});

function numbers(length: number): number[] {
  return Array.from({ length }, (_, index) => index + 1);
}

function service(key: string, ports: number[], externalIPs: string[]): Service {
  const [namespace = "", name = ""] = key.split("/");
  return {
    metadata: { uid: "1", namespace, name, creationTimestamp: "2026-01-01T00:00:00Z" },
    spec: { clusterIP: "10.43.0.100", externalIPs, ports: ports.map((port) => ({ port })) },
  };
}

/** Returns a LoadBalancer Service that is newer than those from `service`. */
function balancer(key: string, ports: number[], ips: string[]): Service {
  const { metadata, spec } = service(key, ports, []);
  return {
    metadata: { ...metadata, creationTimestamp: "2026-01-03T00:00:00Z" },
    spec: { ...spec, type: "LoadBalancer" },
    status: { loadBalancer: { ingress: ips.map((ip) => ({ ip })) } },
  };
}

function sourceOf(services: Service[]) {
  return { service: (key: string) => services.find((each) => objectKey(each) === key), slicesOf: () => [] };
}

function tableOf(services: Service[], hosts?: HostUsage): ServiceTable {
  const table = new ServiceTable("IPv4");
  table.update(services.map(objectKey), sourceOf(services), node, hosts);
  return table;
}

/** Lists the external addresses as "NAMESPACE IP:PORT". */
function addressesIn(table: ServiceTable): string[] {
  return table
    .allPorts()
    .flatMap(({ id, port, externalIPs, loadBalancerIPs }) =>
      [...externalIPs, ...loadBalancerIPs].map((ip) => `${id.split("/")[0]} ${ip}:${port}`),
    );
}
