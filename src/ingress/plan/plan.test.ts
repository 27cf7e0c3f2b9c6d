/** Tests the planning cases that `e2e/ingress.test.ts` cannot cover with one node and running pods. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { InvalidDataError } from "#lib/base/validate.ts";
import { clusterSettings } from "#kube/contracts/cluster-settings.ts";
import { balancerCondition } from "#kube/contracts/load-balancing.ts";
import type { KubeObject } from "#kube/kinds/object.ts";
import { addonsName, enabledValue, settingsName } from "#kube/contracts/settings.ts";
import { ingressMetadata, internalAnnotation, portsAnnotation } from "../names.ts";
import { changesBetween, applyChanges } from "../table-changes.ts";
import { gatewayGroup } from "./gateway-api.ts";
import type { Gateway } from "./gateway-api.ts";
import { exposureOf } from "./internal-gateways.ts";
import { frameOf, gateway, gatewayClass, planOf, route, web } from "./plan.test-support.ts";
import type { Plan } from "./plan.ts";
import { conditionTrueUnless, nextStatus } from "./status.ts";
import { Problem } from "./view.ts";
import { deniedRanges, parseRange } from "./address-ranges.ts";

function ingress(host: string, annotations: Record<string, string> = {}, path = "/"): KubeObject {
  const paths = [{ path, pathType: "Prefix", backend: { service: { name: "web", port: { number: 80 } } } }];
  const prefixed = Object.entries(annotations).map(([name, value]) => [
    `nginx.ingress.kubernetes.io/${name}`,
    value,
  ]);
  const metadata = { namespace: "a", name: host, annotations: Object.fromEntries(prefixed) };
  return { kind: "Ingress", metadata, spec: { ingressClassName: "c", rules: [{ host, http: { paths } }] } };
}

function slice(ip: string, conditions: object = {}): KubeObject {
  const addressType = ip.includes(":") ? "IPv6" : "IPv4";
  return {
    kind: "EndpointSlice",
    metadata: {},
    addressType,
    ports: [{ port: 8 }],
    endpoints: [{ addresses: [ip], conditions }],
  };
}

function node(number: number, ports: string, ready = "True"): KubeObject {
  const addresses = [{ type: "InternalIP", address: `192.0.2.${number}` }];
  const metadata = { name: `n${number}`, annotations: { [portsAnnotation]: ports } };
  return { kind: "Node", metadata, status: { addresses, conditions: [{ type: "Ready", status: ready }] } };
}

test("ready endpoints of the primary IP family are preferred, and terminating endpoints are the last resort", () => {
  const ipsOf = (...slices: KubeObject[]): string[] =>
    JSON.parse(planOf(ingress("h"), ...slices).table.get("backend a/web:80") ?? "").map(
      ({ ip }: { ip: string }) => ip,
    );
  const terminating = slice("fd00::2", { ready: false, serving: true });
  assert.deepEqual(ipsOf(slice("10.0.0.1"), slice("fd00::1"), slice("fd00::1"), terminating), ["fd00::1"]);
  assert.deepEqual(ipsOf(slice("10.0.0.1"), terminating), ["10.0.0.1"]);
  assert.deepEqual(ipsOf(terminating, slice("fd00::3", { ready: false })), ["fd00::2"]);
});

test("an Ingress's status lists the Ready nodes that serve its port, or their load balancer", () => {
  const nodes = [
    node(1, '{"80":""}'),
    node(2, '{"80":"taken"}'),
    node(3, '{"80":""}', "Unknown"),
    node(4, "nonsense"),
  ];
  const { reports, errors } = planOf(ingress("h"), ...nodes);
  assert.deepEqual(reports[0]?.status, { loadBalancer: { ingress: [{ ip: "192.0.2.1" }] } });
  assert.deepEqual(errors, ["node n2: taken"]);
  const status = { loadBalancer: { ingress: [{ hostname: "lb.example" }] } };
  assert.deepEqual(
    planOf(ingress("h"), ...nodes, { kind: "Service", metadata: ingressMetadata, status }).reports[0]?.status,
    status,
  );
  assert.equal(planOf(ingress("h"), nodes[1]!).warnings[0]?.problem.message, "node n2: taken");
});

test("a new host changes only its own entries, and applying the changes updates a node's table", () => {
  const [old, table] = [planOf(ingress("a"), ingress("b")).table, planOf(ingress("a"), ingress("c")).table];
  const changes = changesBetween(old, table);
  assert.deepEqual(
    changes.map(([key]) => key),
    ["site 80 c", "site 443 c", "site 80 b", "site 443 b"],
  );
  assert.deepEqual(applyChanges(old, JSON.stringify(changes)), table);
});

test("a node without h2c support serves its ports, and a Gateway that needs h2c gets a warning", () => {
  const cluster = [gatewayClass, gateway("a", {}), node(1, '{"80":"","h2c":"too old"}')];
  const { errors, warnings, reports } = planOf(...cluster, route("GRPCRoute", "a", []));
  assert.deepEqual(
    [errors, warnings.map(({ problem }) => problem.message)],
    [["node n1: too old"], ["node n1: too old"]],
  );
  assert.deepEqual(reports.at(-1)?.status["addresses"], [{ type: "IPAddress", value: "192.0.2.1" }]);
  assert.deepEqual(planOf(...cluster, route("HTTPRoute", "a", [])).warnings, []);
});

test("an Ingress without an existing class gets a warning, unless another controller serves it", () => {
  const classless = { ...ingress("h"), spec: {} };
  assert.match(planOf(classless).warnings[0]?.problem.message ?? "", /there is no default IngressClass/);
  assert.deepEqual(
    planOf({ ...classless, status: { loadBalancer: { ingress: [{ ip: "192.0.2.1" }] } } }).warnings,
    [],
  );
});

test("a cached path is updated when its Service, endpoints or canary change", () => {
  const [subject, canary] = [ingress("h"), ingress("h", { canary: "true", "canary-weight": "10" })];
  const spec = {
    targetRefs: [{ group: "", kind: "Service", name: "web" }],
    validation: { hostname: "web", wellKnownCACertificates: "System" },
  };
  const policy = { kind: "BackendTLSPolicy", metadata: web.metadata, spec };
  const broken = { ...policy, spec: { ...spec, validation: { hostname: "web" } } };
  const clusters = [
    [],
    [slice("fd00::1")],
    [policy],
    [broken],
    [broken],
    [canary],
    [canary, slice("fd00::1")],
    [],
  ];
  for (const cluster of clusters)
    assert.deepEqual(planOf(subject, ...cluster), planOf({ ...subject }, ...cluster));
});

test("a Gateway's Service type and address depend on the load balancer's configuration", () => {
  const settings = (name: string, data: object) => ({
    kind: "ConfigMap",
    metadata: { namespace: "kube-system", name },
    data,
  });
  const enabled = settings(addonsName, { loadbalancer: enabledValue });
  const pool = settings(settingsName, { [clusterSettings.loadBalancerPool.key]: "192.0.2.200/29" });
  const newer = gateway("b", {});
  const cluster = [gatewayClass, gateway("a", {}), newer, node(1, '{"80":"","30000":""}')];
  const desiredServiceIn = ({ objects }: Plan) => objects.find(({ metadata }) => metadata.namespace === "b")!;
  function outcomeOf(status: object, ...extra: KubeObject[]): unknown[] {
    const spec = { clusterIPs: ["10.96.0.9"], ports: [{ port: 80, nodePort: 30_000, protocol: "TCP" }] };
    const result = planOf(...cluster, { ...desiredServiceIn(planOf(...cluster)), spec, status }, ...extra);
    const { addresses } = result.reports.find(({ object }) => object === newer)!.status;
    return [
      (desiredServiceIn(result)["spec"] as { type: string }).type,
      ...(addresses as { value: string }[]).map(({ value }) => value),
    ];
  }
  const poolExhausted = { conditions: [{ type: balancerCondition, reason: "NoAddress" }] };
  assert.deepEqual(outcomeOf({}), ["LoadBalancer", "10.96.0.9"]);
  assert.deepEqual(outcomeOf({}, enabled), ["NodePort", "10.96.0.9"]);
  assert.deepEqual(outcomeOf({}, enabled, pool), ["LoadBalancer"]);
  assert.deepEqual(outcomeOf(poolExhausted, enabled, pool), ["LoadBalancer", "10.96.0.9"]);
});

test("an internal Gateway is served only on closed NodePorts, or not at all", () => {
  const infrastructure = { annotations: { [internalAnnotation]: "ture" } };
  const internal = (spec: object = {}): KubeObject => {
    const object = gateway("a", {});
    return { ...object, spec: { ...(object["spec"] as object), infrastructure, ...spec } };
  };
  const cluster = [gatewayClass, route("HTTPRoute", "a", ["h"]), node(1, '{"80":"","30000":""}')];
  const sitesOf = (...objects: KubeObject[]): string[] =>
    [...planOf(...cluster, ...objects).table.keys()].filter((key) => /^site \d+ h$/.test(key));
  const desired = planOf(...cluster, internal()).objects[1]!;
  const ports = [{ port: 80, nodePort: 30_000, protocol: "TCP" }];
  const stored = { ...desired, spec: { ...(desired["spec"] as object), clusterIPs: ["10.96.0.9"], ports } };
  assert.deepEqual(sitesOf(internal(), stored), ["site 30000 h"]);
  const { status } = planOf(...cluster, internal(), stored).reports.find(({ kind }) => kind === "Gateway")!;
  assert.deepEqual(status.addresses, [{ type: "IPAddress", value: "10.96.0.9" }]);

  const unsafe = [
    [internal()],
    [internal(), { ...stored, metadata: { ...stored.metadata, annotations: {} } }],
    [internal(), { ...stored, spec: { ...stored.spec, type: "LoadBalancer" } }],
    [internal({ addresses: [{ type: "IPAddress", value: "192.0.2.1" }] }), stored],
  ];
  for (const [index, objects] of unsafe.entries()) assert.deepEqual(sitesOf(...objects), [], `case ${index}`);
  assert.match(exposureOf(internal() as Gateway, true)!.message, /Service proxy/);
});

test("an address that cannot be assigned is rejected, as is a NodePort that the proxies already use", () => {
  const withAddress = gateway("a", {});
  Object.assign(withAddress["spec"] as object, { addresses: [{ type: "IPAddress", value: "203.0.113.9" }] });
  const metadata = { namespace: "kube-system", name: addonsName };
  const enabled = { kind: "ConfigMap", metadata, data: { ["loadbalancer"]: enabledValue } };
  const { reports, objects } = planOf(gatewayClass, withAddress, enabled);
  assert.deepEqual([reports.at(-1)?.status.conditions?.[1]?.reason, objects.length], ["AddressNotUsable", 1]);
  const cluster = [gatewayClass, withAddress, route("HTTPRoute", "a", ["h"])];
  const conflicting = {
    ...planOf(...cluster).objects[1]!,
    spec: { ports: [{ port: 80, nodePort: 80, protocol: "TCP" }] },
  };
  assert.equal(planOf(...cluster, conflicting).table.get("site 80 h"), undefined);
});

test("a Gateway with a cluster IP keeps its hostname on the node addresses when a newer Gateway also routes it", () => {
  const older = gateway("a", {});
  Object.assign(older["spec"] as object, { infrastructure: { labels: { team: "a" } } });
  const subject = route("HTTPRoute", "a", ["shop.test"]);
  const competing = route("HTTPRoute", "b", ["shop.test"]);
  const parentRefs = [{ group: gatewayGroup, kind: "Gateway", namespace: "b", name: "gw" }];
  Object.assign(competing["spec"] as object, { parentRefs, rules: [{}] });
  const firstOf = (...extra: KubeObject[]) =>
    JSON.parse(planOf(gatewayClass, older, subject, ...extra).table.get("site 80 shop.test") ?? "[]")[0];
  assert.match(JSON.stringify(firstOf()), /backend a\/web/);
  assert.deepEqual(firstOf(gateway("b", {}), competing), firstOf());
});

test("on the node addresses, a guest Gateway serves a hostname only through its most specific listener", () => {
  const guest = gateway("a", {}, { hostname: "shop.test" });
  Object.assign(guest["spec"] as object, { infrastructure: { labels: { team: "a" } } });
  const { table } = planOf(gatewayClass, guest, route("HTTPRoute", "a", ["shop.test"]));
  assert.equal(JSON.parse(table.get("site 80 shop.test") ?? "[]").length, 1);
});

test("a route is translated again when, and only when, something that it depends on has changed", () => {
  const subject = route("HTTPRoute", "b", ["h"]);
  const from = [{ group: gatewayGroup, kind: "HTTPRoute", namespace: "b" }];
  const grant = {
    kind: "ReferenceGrant",
    metadata: web.metadata,
    spec: { from, to: [{ group: "", kind: "Service" }] },
  };
  const spec = {
    targetRefs: [{ group: "", kind: "Service", name: "web" }],
    validation: { hostname: "web", wellKnownCACertificates: "System" },
  };
  const policy = { kind: "BackendTLSPolicy", metadata: web.metadata, spec };
  const withSelector = gateway("a", {
    allowedRoutes: { namespaces: { from: "Selector", selector: { matchLabels: { x: "y" } } } },
  });
  const clusters = [
    [gateway("a", {})],
    [gateway("a", {}), grant],
    [gateway("a", {}), grant, slice("fd00::1")],
    [gateway("a", {}), grant, policy],
    [gateway("a", { hostname: "other" }, { port: 81 }), grant, policy],
    [withSelector, grant],
    [withSelector, grant, { kind: "Namespace", metadata: { name: "b", labels: { x: "y" } } }],
    [],
  ];
  for (const cluster of clusters) {
    const [first, again, fresh] = [subject, subject, { ...subject }].map((each) =>
      planOf(gatewayClass, each, ...cluster),
    );
    assert.deepEqual(first, fresh);
    assert.deepEqual(again, fresh);
    const [one, other] = [first, again].map((each) => each?.reports.find(({ object }) => object === subject));
    assert.ok(one !== undefined && one === other);
  }
});

test("values that nginx or Lua would reject are left out of the configuration and the table", () => {
  const passthrough = ingress("h", { "ssl-passthrough": "true" }, "/\ud800");
  const malformed = planOf(
    passthrough,
    { ...slice("fd00::1"), ports: [{ port: 70_000 }] },
    slice("nonsense"),
  );
  assert.deepEqual(frameOf(malformed).ports[1]?.streams[0]?.endpoints, []);
  assert.match(malformed.table.get("site 443 h") ?? "", /"\/\ufffd"/);
  const numbers = Array.from({ length: 1001 }, (_, index) => index + 1);
  const many = planOf(
    gatewayClass,
    gateway("a", { port: 443, protocol: "TLS" }),
    gateway("b", ...numbers.slice(0, 120).map((each) => ({ port: 8000 + each }))),
    route(
      "TLSRoute",
      "a",
      numbers.map((each) => `t${each}`),
    ),
    ...numbers.map((each) => ingress(`i${each}`, { "proxy-body-size": String(each) })),
  );
  const { ports, profiles } = frameOf(many);
  assert.deepEqual([ports.length, ports[1]?.streams.length, Object.keys(profiles).length], [100, 1000, 200]);
  assert.equal(many.errors.length, 2);
});

test("an Ingress fails closed if verifying a password hash would block a worker", () => {
  const isServed = (hash: string): boolean =>
    planOf(ingress("h", { "auth-type": "basic", "auth-secret": "web" }), {
      kind: "Secret",
      metadata: web.metadata,
      data: { auth: `# users\nann:{SHA}x\nbob:${hash}\n` },
    }).warnings.length === 0;
  const quick = [
    "$apr1$s$h",
    "$2y$05$h",
    "$2a$10$h",
    "$6$s$h",
    "$5$rounds=5000$s$h",
    "$y$j9T$s$h",
    "abDESdes",
  ];
  const slow = ["$2y$31$h", "$6$rounds=999999999$s$h", "$y$jFT$s$h", "$7$CU$h", "_zzzzsalt"];
  assert.deepEqual([...quick, ...slow].filter(isServed), quick);
});

test("a condition keeps its transition time until its status changes, and an unchanged status is not written", () => {
  const object = { metadata: { generation: 2 } };
  const report = (problem?: Problem) => ({
    kind: "Gateway" as const,
    object,
    status: { conditions: [conditionTrueUnless("Accepted", problem)] },
  });
  const foreign = { type: "example.org/Theirs", status: "True" };
  const first = nextStatus(report(), { ...object, status: { conditions: [foreign] } }, "then");
  const live = { ...object, status: { conditions: first?.conditions?.toReversed() } };
  assert.equal(nextStatus(report(), live, "now"), undefined);
  assert.deepEqual(nextStatus(report(new Problem("Invalid", "why")), live, "now")?.conditions, [
    {
      type: "Accepted",
      status: "False",
      reason: "Invalid",
      message: "why",
      observedGeneration: 2,
      lastTransitionTime: "now",
    },
    foreign,
  ]);
});

test("nodes rebuild a table from its changes, and reject a malformed update", () => {
  const old = new Map(Object.entries({ kept: "1", changed: "2", removed: "3" }));
  const table = new Map(Object.entries({ kept: "1", changed: "4", added: "5" }));
  assert.deepEqual(applyChanges(old, JSON.stringify(changesBetween(old, table))), table);
  assert.throws(() => applyChanges(old, '[["a", 1]]'), InvalidDataError);
});

test("the first matching address rule decides", () => {
  const allow = { admits: true, range: parseRange("192.0.2.7")! };
  const deny = { admits: false, range: parseRange("192.0.2.0/24")! };
  assert.deepEqual(deniedRanges([allow, deny]), [
    ["c0000200", "c0000206"],
    ["c0000208", "c00002ff"],
  ]);
  assert.deepEqual(deniedRanges([deny, allow]), [["c0000200", "c00002ff"]]);
});
