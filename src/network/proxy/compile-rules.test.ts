/** Tests the Service rules and their incremental updates, partly against golden files. */
import assert from "node:assert/strict";
import { test } from "node:test";

import { closedPortsOf } from "#kube/contracts/closed-ports.ts";
import { assertGolden } from "#lib/testing/golden.test-support.ts";
import type { EndpointSlice, Service } from "#network/state/objects.ts";
import { compileHooks } from "./compile-hooks.ts";
import type { ProxyNode } from "./compile-hooks.ts";
import { renderChange, renderRuleset } from "#network/nftables/ruleset.ts";
import type { Ruleset } from "#network/nftables/ruleset.ts";
import { serviceKeysOf, servicesWithChangedReachability } from "./service-port.ts";
import { ServiceTable } from "./service-table.ts";

const node: ProxyNode = {
  name: "n1",
  family: "IPv4",
  clusterCidr: "10.42.0.0/16",
  serviceCidr: "10.43.0.0/16",
  ownServiceIPs: ["10.43.0.10"],
};

const web = service("web", "10.43.0.100", { type: "NodePort" }, [
  { name: "http", port: 80, nodePort: 30080 },
]);
const webSlice = slice(
  "web",
  [{ name: "http", port: 8080 }],
  [
    ["10.42.1.2", "n1"],
    ["10.42.2.2", "n2"],
  ],
);

test("closed ports admit only pods and nodes, and their annotation cannot inject a rule", () => {
  const ports = closedPortsOf({
    metadata: { annotations: { "trivet.dev/closed-ports": "80, 443,0,1e9,} accept,80" } },
  });
  const rulesOf = (closed?: ProxyNode["closed"]) =>
    compileHooks({ ...node, closed }).chains.get("guard-prerouting")!.rules;
  assert.deepEqual(
    rulesOf({ ports, nodeIPs: ["192.0.2.2"] }).filter((rule) => !rulesOf().includes(rule)),
    [
      'ct state new tcp dport { 80, 443 } iifname != "lo" fib daddr type local ip saddr != 10.42.0.0/16 ip saddr != 192.0.2.2 drop',
    ],
  );
});

test("every kind of Service", () => {
  const services = [
    web,
    service("dns", "10.43.0.10", {}, [{ port: 53, protocol: "UDP" }]),
    service("headless", "None", {}, [{ port: 80 }]),
    service("empty", "10.43.0.101", { type: "NodePort" }, [{ port: 80, nodePort: 30081 }]),
    service("sticky", "10.43.0.102", { sessionAffinity: "ClientIP" }, [{ port: 53, protocol: "UDP" }]),
    service("signal", "10.43.0.103", { externalIPs: ["192.0.2.7"] }, [{ port: 36412, protocol: "SCTP" }]),
    service("near", "10.43.0.104", { internalTrafficPolicy: "Local" }, [{ port: 80 }]),
    service("far", "10.43.0.105", { internalTrafficPolicy: "Local" }, [{ port: 80 }]),
    {
      ...service(
        "edge",
        "10.43.0.106",
        {
          type: "LoadBalancer",
          externalTrafficPolicy: "Local",
          loadBalancerSourceRanges: ["198.51.100.0/24", "203.0.113.0/24"],
        },
        [{ port: 443, nodePort: 30443 }],
      ),
      status: { loadBalancer: { ingress: [{ ip: "192.0.2.8" }] } },
    },
    {
      ...service("away", "10.43.0.107", { type: "LoadBalancer", externalTrafficPolicy: "Local" }, [
        { port: 443, nodePort: 30444 },
      ]),
      status: { loadBalancer: { ingress: [{ ip: "192.0.2.9" }, { hostname: "example.org" }] } },
    },
  ];
  const endpoints: [string, string][] = [["10.42.1.9", "n1"]];
  const slices = [
    webSlice,
    slice("sticky", [{ port: 5353, protocol: "UDP" }], endpoints),
    slice("signal", [{ port: 36412, protocol: "SCTP" }], endpoints),
    slice("near", [{ port: 8080 }], [...endpoints, ["10.42.2.9", "n2"]]),
    slice("far", [{ port: 8080 }], [["10.42.2.9", "n2"]]),
    slice("edge", [{ port: 8443 }], [...endpoints, ["10.42.2.9", "n2"]]),
    slice("away", [{ port: 8443 }], [["10.42.2.9", "n2"]]),
  ];
  expectGolden("services.nft", renderRuleset(compileRules(services, slices, node)));
});

test("a plugin's pods keep their address and reach remote endpoints, even outside the cluster CIDR", () => {
  const local = { ...web, spec: { ...web.spec, externalTrafficPolicy: "Local" } } as Service;
  const { chains } = compileRules([local], [webSlice], { ...node, podDevicePrefixes: ["cali"] });
  const [first, second] = chains.get("services")!.rules;
  assert.match(first!, /^iifname "cali\*" .* vmap @service-ips$/);
  assert.match(second!, /meta mark set/);
  const [, external] = [...chains].find(([name]) => name.startsWith("external/"))!;
  assert.match(external.rules.join("\n"), /^iifname "cali\*" goto service\//m);
});

test("a new endpoint changes only elements and the NodePort's chain", () => {
  const more = slice(
    "web",
    [{ name: "http", port: 8080 }],
    [
      ["10.42.1.2", "n1"],
      ["10.42.2.2", "n2"],
      ["10.42.3.2", "n3"],
    ],
  );
  expectGolden("endpoint-added.nft", change([web], [webSlice], [web], [more]));
});

test("a Service refuses connections after its last endpoint is removed", () => {
  expectGolden("endpoints-gone.nft", change([web], [webSlice], [web], []));
});

test("a deleted Service leaves no rules behind", () => {
  const sticky = service("web", "10.43.0.100", { sessionAffinity: "ClientIP" }, [{ name: "http", port: 80 }]);
  expectGolden("service-gone.nft", change([sticky], [webSlice], [], []));
});

test("changing the affinity timeout creates new sets", () => {
  const sticky = (timeoutSeconds: number) =>
    service(
      "web",
      "10.43.0.100",
      { sessionAffinity: "ClientIP", sessionAffinityConfig: { clientIP: { timeoutSeconds } } },
      [{ name: "http", port: 80 }],
    );
  const text = change([sticky(60)], [webSlice], [sticky(90)], [webSlice]);
  assert.match(text, /add set ip trivet-services seen\/.*\/90 \{ .*timeout 90s; \}/);
  assert.match(text, /delete set ip trivet-services seen\/.*\/60$/m);
});

test("the order of the objects doesn't matter", () => {
  const other = service("other", "10.43.0.50", {}, [{ port: 80 }]);
  assert.equal(change([web, other], [webSlice], [other, web], [webSlice]), "");
});

test("ready endpoints come first, then terminating ones that still serve", () => {
  const serving = { ready: false, serving: true, terminating: true };
  const draining = structuredClone(webSlice);
  draining.endpoints![0]!.conditions = serving;
  const one = renderRuleset(compileRules([web], [draining], node));
  assert.match(one, /numgen random mod 1 map \{ 0 : 10\.42\.2\.2 \. 8080 \}/);
  draining.endpoints![1]!.conditions = serving;
  assert.match(renderRuleset(compileRules([web], [draining], node)), /numgen random mod 2/);
  for (const endpoint of draining.endpoints!) endpoint.conditions = { ready: false, serving: false };
  assert.match(
    renderRuleset(compileRules([web], [draining], node)),
    /refused-ips \{ 10\.43\.0\.100 \. tcp \. 80 : goto refuse/,
  );
});

test("an unready endpoint gets traffic only if it is terminating, and its hints are then ignored", () => {
  const hinted = structuredClone(webSlice);
  hinted.endpoints!.forEach(
    (endpoint, index) => (endpoint.hints = { forZones: [{ name: `zone-${index}` }] }),
  );
  const rules = (conditions: object) => {
    for (const endpoint of hinted.endpoints!) endpoint.conditions = conditions;
    return renderRuleset(compileRules([web], [hinted], { ...node, zone: "zone-1" }));
  };
  assert.match(rules({ ready: false, terminating: true }), /numgen random mod 2/);
  assert.doesNotMatch(rules({ ready: false, serving: true }), /numgen/);
});

test("a typical Service uses only shared chains", () => {
  const [one, two] = ["one", "two"].map((name, index) =>
    service(name, `10.43.0.${index + 1}`, {}, [{ port: 80 }]),
  );
  const slices = ["one", "two"].map((name) => slice(name, [{ port: 8080 }], [["10.42.2.2", "n2"]]));
  assert.doesNotMatch(change([one!], slices, [one!, two!], slices), /^(?!add element|$)/m);
  assert.doesNotMatch(change([one!, two!], slices, [two!], slices), /^(?!delete element|$)/m);
  assert.match(change([one!], slices, [], slices), /delete map ip trivet-services endpoints\/0/);
});

test("if two Services have the same external IP and one is deleted, the other owns the IP", () => {
  const names = ["one", "two"];
  const both = names.map((name, index) =>
    service(name, `10.43.0.${index + 1}`, { externalIPs: ["192.0.2.7"] }, [{ port: 80 }]),
  );
  const slices = names.map((name) => slice(name, [{ port: 8080 }], [["10.42.2.2", "n2"]]));
  assert.match(
    change(both, slices, both.slice(0, 1), slices),
    /add element .* 192.0.2.7 . tcp . 80 : goto external\/default\/one/,
  );
  assert.doesNotMatch(change(both, slices, both.slice(1), slices), /192.0.2.7/);
});

test("the IPv6 table has only the IPv6 addresses of each Service", () => {
  const spec = {
    type: "LoadBalancer",
    clusterIPs: ["10.43.0.100", "fd43:0::64"],
    externalTrafficPolicy: "Local",
    loadBalancerSourceRanges: ["198.51.100.0/24", "2001:db8::/64"],
  };
  const status = {
    loadBalancer: {
      ingress: [{ ip: "192.0.2.8" }, { ip: "2001:db8:1::8" }, { ip: "2001:db8:1::9", ipMode: "Proxy" }],
    },
  };
  const services = [
    { ...service("web", "10.43.0.100", spec, [{ name: "http", port: 80 }]), status },
    service("sticky", "fd43::65", { sessionAffinity: "ClientIP" }, [{ port: 80 }]),
    service("old", "10.43.0.101", {}, [{ port: 80 }]),
  ];
  const slices = [
    webSlice,
    slice("web", [{ name: "http", port: 8080 }], [["fd42:0:0:1::2", "n1"]]),
    slice("sticky", [{ port: 8080 }], [["fd42:0:0:2::2", "n2"]]),
  ];
  const view = {
    ...node,
    family: "IPv6",
    nodeIP: "2001:db8::1",
    clusterCidr: "fd42::/56",
    serviceCidr: "fd43::/112",
  } as const;
  expectGolden("services-ipv6.nft", renderRuleset(compileRules(services, slices, view)));
});

test("the longest valid API names stay within the kernel's name limit", () => {
  const name = "x".repeat(63);
  const ports = [{ name, port: 65_535, protocol: "SCTP" }];
  const longest = service(name, "fd43::65", { sessionAffinity: "ClientIP" }, ports);
  const endpoints = slice(name, ports, [[Array(8).fill("fd42").join(":"), "n1"]]);
  longest.metadata.namespace = endpoints.metadata.namespace = name;
  const view = { ...node, family: "IPv6", clusterCidr: "fd42::/16", serviceCidr: "fd43::/112" } as const;
  const { chains, collections } = compileRules([longest], [endpoints], view);
  const length = Math.max(...[...chains.keys(), ...collections.keys()].map((each) => each.length));
  assert.ok(length > 240 && length <= 255, String(length));
});

test("hints keep traffic in the zone, if every endpoint has one", () => {
  const hinted = structuredClone(webSlice);
  hinted.endpoints!.forEach(
    (endpoint, index) => (endpoint.hints = { forZones: [{ name: `zone-${index}` }] }),
  );
  const rules = () => renderRuleset(compileRules([web], [hinted], { ...node, zone: "zone-1" }));
  assert.match(rules(), /numgen random mod 1 map \{ 0 : 10\.42\.2\.2 \. 8080 \}/);
  delete hinted.endpoints![0]!.hints;
  assert.match(rules(), /numgen random mod 2/);
});

test("node hints take precedence over zone hints, if every endpoint has one", () => {
  const hinted = structuredClone(webSlice);
  for (const [index, endpoint] of hinted.endpoints!.entries())
    endpoint.hints = { forNodes: [{ name: endpoint.nodeName! }], forZones: [{ name: `zone-${index}` }] };
  const rules = (name: string) =>
    renderRuleset(compileRules([web], [hinted], { ...node, name, zone: "zone-1" }));
  assert.match(rules("n1"), /numgen random mod 1 map \{ 0 : 10\.42\.1\.2 /);
  assert.match(rules("n3"), /numgen random mod 1 map \{ 0 : 10\.42\.2\.2 /);
  delete hinted.endpoints![1]!.hints!.forNodes;
  assert.match(rules("n1"), /numgen random mod 1 map \{ 0 : 10\.42\.2\.2 /);
});

test("endpoints on unreachable nodes get no traffic despite hints, unless no others remain", () => {
  const hinted = structuredClone(webSlice);
  hinted.endpoints!.forEach(
    (endpoint, index) => (endpoint.hints = { forZones: [{ name: `zone-${index}` }] }),
  );
  const rules = (avoids: (ip: string) => boolean) =>
    renderRuleset(compileRules([web], [hinted], { ...node, zone: "zone-1", avoids }));
  assert.match(
    rules((ip) => ip === "10.42.2.2"),
    /numgen random mod 1 map \{ 0 : 10\.42\.1\./,
  );
  assert.equal(
    rules(() => true),
    rules(() => false),
  );
});

test("a change in a node's reachability affects only the Services with endpoints on it", () => {
  const slices = [webSlice, slice("other", [{ port: 80 }], [["10.42.3.02", "n3"]])];
  const only = (address: string) => (ip: string) => ip === address;
  const [first, second] = slices.flatMap(serviceKeysOf);
  assert.deepEqual(servicesWithChangedReachability(only(""), only("10.42.2.2"), slices), [first]);
  assert.deepEqual(servicesWithChangedReachability(only("10.42.3.2"), only(""), slices), [second]);
  assert.deepEqual(servicesWithChangedReachability(only("10.42.2.2"), only("10.42.2.2"), slices), []);
});

test("the proxy ignores a Service while it has the service-proxy-name or headless label", () => {
  for (const label of ["service.kubernetes.io/service-proxy-name", "service.kubernetes.io/headless"]) {
    const labelled = { ...web, metadata: { ...web.metadata, labels: { [label]: "" } } };
    assert.equal(change([web], [webSlice], [labelled], [webSlice]), change([web], [webSlice], [], []));
    assert.equal(change([labelled], [webSlice], [web], [webSlice]), change([], [], [web], [webSlice]));
  }
});

test("leading zeros are ignored in every address", () => {
  const objects = (byte: string): [Service[], EndpointSlice[]] => {
    const spec = {
      type: "LoadBalancer",
      externalIPs: [`192.0.2.${byte}`],
      loadBalancerSourceRanges: [`10.${byte}.0.0/16`],
    };
    const status = { loadBalancer: { ingress: [{ ip: `198.51.100.${byte}` }] } };
    return [
      [{ ...service("web", `10.43.158.${byte}`, spec, [{ port: 80 }]), status }],
      [slice("web", [{ port: 8080 }], [[`10.42.1.${byte}`, "n1"]])],
    ];
  };
  assert.equal(change(...objects("11"), ...objects("011")), "");
});

function change(
  services: Service[],
  slices: EndpointSlice[],
  nextServices: Service[],
  nextSlices: EndpointSlice[],
): string {
  const table = new ServiceTable(node.family);
  update(table, services, services, slices, node);
  const before = table.parts.takeWhole();
  update(table, [...services, ...nextServices], nextServices, nextSlices, node);
  const transaction = table.parts.takeChange();
  const whole = renderChange(before, compileRules(nextServices, nextSlices, node));
  const words = (text: string) => text.split(/[\s,]+/).sort();
  assert.deepEqual(words(transaction), words(whole), "the incremental update equals the full diff");
  return transaction;
}

function compileRules(services: Service[], slices: EndpointSlice[], view: ProxyNode): Ruleset {
  const table = new ServiceTable(view.family);
  update(table, services, services, slices, view);
  return table.parts.takeWhole();
}

function update(
  table: ServiceTable,
  touched: Service[],
  services: Service[],
  slices: EndpointSlice[],
  view: ProxyNode,
): void {
  const keyOf = ({ metadata }: Service) => `${metadata.namespace}/${metadata.name}`;
  const source = {
    service: (key: string) => services.find((each) => keyOf(each) === key),
    slicesOf: (key: string) => slices.filter((each) => serviceKeysOf(each).includes(key)),
  };
  table.update(touched.map(keyOf), source, view);
}

function service(name: string, clusterIP: string, spec: object, ports: object[]): Service {
  return {
    metadata: { name, namespace: "default" },
    spec: { type: "ClusterIP", clusterIP, clusterIPs: [clusterIP], ports, ...spec },
  } as Service;
}

function slice(name: string, ports: object[], endpoints: [ip: string, nodeName: string][]): EndpointSlice {
  return {
    metadata: {
      uid: "1",
      name: `${name}-x`,
      namespace: "default",
      labels: { "kubernetes.io/service-name": name },
    },
    addressType: endpoints[0]?.[0].includes(":") ? "IPv6" : "IPv4",
    ports,
    endpoints: endpoints.map(([ip, nodeName]) => ({
      addresses: [ip],
      nodeName,
      conditions: { ready: true },
    })),
  };
}

function expectGolden(name: string, actual: string): void {
  assertGolden(`${import.meta.dirname}/testdata/${name}`, actual);
}
