/**
 * Property-tests the nftables rules for Services and NetworkPolicies. `network-rules.test.ts` runs this program in an
 * empty network namespace. It applies sequences of generated objects with the real nft, and compares UDP delivery with
 * a model. Corrupt objects simulate rules that a kernel rejects, which `Quarantine` must exclude. FUZZ_SEED and
 * FUZZ_RUNS vary the run.
 */
import assert from "node:assert/strict";
import { createSocket } from "node:dgram";
import { once } from "node:events";
import { networkInterfaces } from "node:os";
import * as fc from "#lib/testing/fast-check.test-support.ts";

import { objectKey } from "#kube/client/object-store.ts";
import { systemClock } from "#lib/async/system-clock.ts";
import { type IpFamily, ipFamilies } from "#kube/kinds/ip-families.ts";
import { subnetContains } from "#kube/kinds/ip-ranges.ts";
import type { EndpointSlice, NetworkPolicy, Pod, Service } from "#network/state/objects.ts";
import { hostRunner } from "#network/kernel/tools.ts";
import { applyPolicies } from "#network/policy/policies.ts";
import { Quarantine } from "#network/nftables/quarantine.ts";
import { RulesetApplier } from "#network/nftables/ruleset-applier.ts";
import { ServiceTable } from "#network/proxy/service-table.ts";

assert.deepEqual(Object.keys(networkInterfaces()), [], "the network namespace is empty");
const logger = { debug() {}, info() {}, warn() {}, error() {} };
const parameters = {
  numRuns: Number(process.env["FUZZ_RUNS"] ?? 20),
  endOnFailure: true,
};
const hosts = [1, 2, 3, 64, 127, 128, 200, 254];
const ports = [5000, 5001, 5002, 5003];
const listOf = <T>(item: fc.Arbitrary<T>, maxLength: number) => fc.array(item, { maxLength, size: "max" });
const sometimes = fc.nat(4).map((each) => each === 2);

function addressOf(family: IpFamily, host: number, network = 42): string {
  return family === "IPv4" ? `10.${network}.0.${host}` : `fd${network}::${host.toString(16)}`;
}

function newWriter() {
  return {
    applier: new RulesetApplier(hostRunner, logger),
    quarantine: new Quarantine(hostRunner, systemClock),
  };
}

/** Whether each destination is reached at `port`. A last packet to the sender's own address marks the end. */
async function probe(source: string, destinations: string[], port: number): Promise<boolean[]> {
  const type = source.includes(":") ? "udp6" : "udp4";
  await using receiver = createSocket(type).bind(port);
  // A new source port avoids the conntrack entries of earlier probes.
  await using sender = createSocket(type).bind(nextSourcePort++, source);
  await Promise.all([once(receiver, "listening"), once(sender, "listening")]);
  const arrived = new Set<string>();
  receiver.on("message", (message) => arrived.add(String(message)));
  for (const to of [...destinations, source])
    await new Promise((resolve) => {
      sender.send(to, port, to, resolve);
    });
  while (!arrived.has(source)) await once(receiver, "message");
  return destinations.map((each) => arrived.has(each));
}

/** Local packets pass the egress rules at the input hook. */
function policyProperty(family: IpFamily) {
  const pods: Pod[] = ["a", "a", "b"].map((namespace, index) => ({
    metadata: { namespace, name: `p${index}`, uid: `p${index}`, labels: { app: `p${index}` } },
    spec: {
      nodeName: "n1",
      containers: [{ name: "c", ports: [{ name: "named", protocol: "UDP", containerPort: ports[index]! }] }],
    },
    status: { podIP: addressOf(family, index + 1) },
  }));
  const block = (hostBitsMax: number) =>
    fc
      .tuple(fc.nat(255), fc.nat(hostBitsMax))
      .map(([host, bits]) => `${addressOf(family, host)}/${(family === "IPv4" ? 32 : 128) - bits}`);
  const selector = fc.constantFrom<{ matchLabels?: { app: string } }>(
    {},
    { matchLabels: { app: "p0" } },
    { matchLabels: { app: "p2" } },
  );
  const cidr = fc.oneof(block(9), fc.constantFrom("0.0.0.0/0", "::/0"));
  const peer = fc.oneof(
    fc.record({ ipBlock: fc.record({ cidr, except: listOf(block(3), 100) }) }),
    fc.record(
      { podSelector: selector, namespaceSelector: fc.constant({}) },
      { requiredKeys: ["podSelector"] },
    ),
  );
  const protocol = fc.constantFrom("UDP", "UDP", "TCP", "SCTP");
  const port = fc.oneof(
    fc.record(
      { protocol, port: fc.constantFrom<string | number>("named", ...ports) },
      { requiredKeys: ["protocol"] },
    ),
    fc.record({ protocol, port: fc.constantFrom(1, 5001), endPort: fc.constantFrom(5001, 5002, 65_535) }),
  );
  const egress = listOf(fc.record({ to: listOf(peer, 3), ports: listOf(port, 4) }), 2);
  const draft = fc.record({
    namespace: fc.constantFrom("a", "b"),
    podSelector: selector,
    egress,
    isCorrupt: sometimes,
  });
  const writer = newWriter();

  return fc.property(listOf(draft, 5), async (drafts) => {
    const policies = drafts.map(
      ({ namespace, podSelector, egress: rules, isCorrupt }, index): NetworkPolicy => ({
        metadata: { uid: "1", namespace, name: `${index}.x-y` },
        spec: {
          podSelector,
          ingress: rules.map((rule) => ({ from: rule.to, ports: rule.ports })),
          egress: isCorrupt ? [{}, { ports: [{ port: 70_000 }] }] : rules,
        },
      }),
    );
    for (const policy of policies) writer.quarantine.release(objectKey(policy));
    const rejected = await applyPolicies(writer, [policies, pods, []], {
      name: "n1",
      family,
      ownServiceIPs: [],
    });
    const corrupt = policies.filter(
      (each, index) => drafts[index]!.isCorrupt && pods.some((pod) => selects(each, each.spec!, pod)),
    );
    assert.deepEqual(new Set(rejected.keys()), new Set(corrupt.map(objectKey)));
    for (const pod of pods) {
      const source = pod.status!.podIP!;
      const destinations = hosts.map((host) => addressOf(family, host)).filter((each) => each !== source);
      const own = policies.filter((each) => selects(each, each.spec!, pod));
      for (const number of ports) {
        const isAllowed = (ip: string) =>
          own.length === 0 || own.some((each) => !corrupt.includes(each) && allows(each, pods, ip, number));
        assert.deepEqual(await probe(source, destinations, number), destinations.map(isAllowed));
      }
    }
  });
}

function selects(
  policy: NetworkPolicy,
  peer: { podSelector?: { matchLabels?: Record<string, string> }; namespaceSelector?: object },
  { metadata }: Pod,
): boolean {
  const app = peer.podSelector?.matchLabels?.["app"];
  if (peer.namespaceSelector === undefined && metadata.namespace !== policy.metadata.namespace) return false;
  return app === undefined || app === metadata.labels?.["app"];
}

function allows(policy: NetworkPolicy, pods: Pod[], ip: string, number: number): boolean {
  const target = pods.find(({ status }) => status?.podIP === ip);
  const isEmptyOr = <T>(list: T[] | undefined, matches: (item: T) => unknown) =>
    !list?.length || list.some(matches);
  const contains = (block: string) => subnetContains(block, ip);
  return policy.spec!.egress!.some(
    (rule) =>
      isEmptyOr(rule.to, ({ ipBlock, ...peer }) =>
        ipBlock
          ? contains(ipBlock.cidr) && !ipBlock.except?.some(contains)
          : target && selects(policy, peer, target),
      ) &&
      isEmptyOr(rule.ports, ({ protocol, port = number, endPort }) => {
        if (protocol !== "UDP") return false;
        if (typeof port === "number") return port <= number && number <= (endPort ?? port);
        return target?.spec!.containers[0]!.ports![0]!.containerPort === number;
      }),
  );
}

function serviceProperty(family: IpFamily) {
  const range = (network: number) => `${addressOf(family, 0, network)}/${family === "IPv4" ? 24 : 120}`;
  const node = { name: "n1", family, clusterCidr: range(42), serviceCidr: range(43), ownServiceIPs: [] };
  const clusterIPs = [1, 2, 3, 4, 5].map((host) => addressOf(family, host, 43));
  const keys = clusterIPs.map((_, index) => `n${index}/web`);
  const draft = fc.record({
    externalIPs: listOf(fc.constantFrom(...clusterIPs, addressOf(family, 1, 44)), 3),
    sessionAffinity: fc.constantFrom("None", "ClientIP"),
    targetPort: fc.constantFrom(5000, 5000, 5000, 0, -1, 70_000),
    backends: listOf(fc.constantFrom(...hosts), 4),
    isCorrupt: sometimes,
    isWide: fc.boolean(),
  });
  /** With these addresses and ports, a Service is compiled into a rule instead of map elements. */
  const wideIPs = (index: number) =>
    Array.from({ length: 40 }, (_, host) => addressOf(family, 40 * index + host + 1, 45));
  const widePorts = Array.from({ length: 40 }, (_, index) => ({
    name: `p${index}`,
    protocol: "UDP",
    port: 6000 + index,
  }));
  const table = new ServiceTable(family);
  const { applier, quarantine } = newWriter();

  return fc.property(listOf(draft, keys.length), async (drafts) => {
    const objects = drafts.map(
      (
        { targetPort, backends, isCorrupt, isWide, externalIPs, sessionAffinity },
        index,
      ): [Service, EndpointSlice] => {
        const metadata = { namespace: `n${index}`, name: "web", uid: "1" };
        const port = { protocol: "UDP", port: 5000 };
        const all = isWide ? [port, ...widePorts] : [port];
        const endpoints = backends.map((host) => ({ addresses: [addressOf(family, host)] }));
        return [
          {
            metadata,
            spec: {
              sessionAffinity,
              clusterIP: clusterIPs[index]!,
              externalIPs: [...externalIPs, ...wideIPs(index).slice(0, isWide ? undefined : 1)],
              ports: isCorrupt ? [...all, { port: 70_000 }] : all,
            },
          },
          {
            metadata,
            addressType: family,
            endpoints,
            ports: all.map((each) => ({ ...each, port: targetPort })),
          },
        ];
      },
    );
    const find = (key: string) => objects[keys.indexOf(key)];
    table.update(keys, { service: (key) => find(key)?.[0], slicesOf: (key) => [find(key)![1]] }, node);
    for (const key of keys) quarantine.release(key);
    await quarantine.apply(table.quarantined(node, (parts) => applier.applyParts(parts)));
    assert.deepEqual(
      keys.filter((key) => table.rejected.get(key)?.startsWith("nftables rejected")),
      keys.filter((_, index) => drafts[index]?.isCorrupt),
    );
    const isServed = drafts.map(
      (each) => !each.isCorrupt && each.targetPort === 5000 && each.backends.length > 0,
    );
    for (const addresses of [clusterIPs, keys.map((_, index) => wideIPs(index)[0]!)])
      assert.deepEqual(
        await probe(addressOf(family, 1), addresses, 5000),
        keys.map((_, index) => isServed[index] ?? false),
      );
  });
}

let nextSourcePort = 10_000;
const setUp = [
  "link set lo up",
  "link add sink up type bridge",
  "route add 10.43.0.0/24 dev sink",
  "route add fd43::/120 dev sink",
  "route add 10.45.0.0/24 dev sink",
  "route add fd45::/120 dev sink",
  ...hosts.flatMap((host) => [
    `addr add ${addressOf("IPv4", host)} dev lo`,
    `addr add ${addressOf("IPv6", host)} dev lo nodad`,
  ]),
];
await hostRunner("ip", ["-batch", "-"], { input: setUp.join("\n") });
for (const family of ipFamilies) {
  if (process.argv[2] === "policies") await fc.assert(policyProperty(family), parameters);
  else await fc.assert(serviceProperty(family), parameters);
}
