/** What `e2e/ingress.test.ts` can't show with one node and living pods. */
import assert from "node:assert/strict";
import { hash } from "node:crypto";
import { test } from "node:test";
import type { KubeObject } from "#kinds/object.ts";
import { configurationOf } from "../config/nginx.ts";
import { controllerName, ownObject, portsAnnotation } from "../names.ts";
import { changesBetween, withChanges } from "../table-changes.ts";
import type { Frame } from "./model.ts";
import { plan } from "./plan.ts";
import type { Plan } from "./plan.ts";
import { holdsUnless, nextStatus } from "./status.ts";
import { keyOf, Problem } from "./view.ts";
import type { View } from "./view.ts";

function planOf(...objects: KubeObject[]): Plan {
  const all = [
    { kind: "IngressClass", metadata: { name: "c" }, spec: { controller: controllerName } },
    web,
    ...objects,
  ];
  const list = (kind: string) => all.filter((each) => each.kind === kind) as never[];
  const view: View = {
    list,
    get: (kind, key) => list(kind).find((each) => keyOf(each) === key),
    slicesOf: () => list("EndpointSlice"),
    keyPairOf: () => "is not read here",
    certificatesIn: () => undefined,
    publicAuthorities: () => "",
    digest: (text) => hash("sha256", text).slice(0, 8),
    isReserved: () => false,
    acmeThumbprint: () => undefined,
  };
  return plan(view);
}

const web = {
  kind: "Service",
  metadata: { namespace: "a", name: "web" },
  spec: { ipFamilies: ["IPv6", "IPv4"], ports: [{ port: 80 }] },
};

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

test("ready endpoints of the first family come before others, and those that end before none", () => {
  const ipsOf = (...slices: KubeObject[]): string[] =>
    JSON.parse(planOf(ingress("h"), ...slices).table.get("backend a/web:80") ?? "").map(
      ({ ip }: { ip: string }) => ip,
    );
  const ending = slice("fd00::2", { ready: false, serving: true });
  assert.deepEqual(ipsOf(slice("10.0.0.1"), slice("fd00::1"), slice("fd00::1"), ending), ["fd00::1"]);
  assert.deepEqual(ipsOf(slice("10.0.0.1"), ending), ["10.0.0.1"]);
  assert.deepEqual(ipsOf(ending, slice("fd00::3", { ready: false })), ["fd00::2"]);
});

test("an Ingress shows the ready nodes that serve its port, or the load balancer before them", () => {
  const nodes = [
    node(1, '{"80":""}'),
    node(2, '{"80":"taken"}'),
    node(3, '{"80":""}', "Unknown"),
    node(4, "nonsense"),
  ];
  const { reports, troubles } = planOf(ingress("h"), ...nodes);
  assert.deepEqual(reports[0]?.status, { loadBalancer: { ingress: [{ ip: "192.0.2.1" }] } });
  assert.deepEqual(troubles, ["node n2: taken"]);
  const status = { loadBalancer: { ingress: [{ hostname: "lb.example" }] } };
  assert.deepEqual(
    planOf(ingress("h"), ...nodes, { kind: "Service", metadata: ownObject, status }).reports[0]?.status,
    status,
  );
  assert.equal(planOf(ingress("h"), nodes[1]!).warnings[0]?.problem.message, "node n2: taken");
});

test("no word of an Ingress stands in the configuration but a proper hostname", () => {
  const word = '/evil;}"$x';
  const names = [
    "rewrite-target",
    "app-root",
    "permanent-redirect",
    "auth-realm",
    "session-cookie-path",
    "upstream-vhost",
  ];
  const { table } = planOf(
    ingress("a.test", Object.fromEntries(names.map((name) => [name, word])), word),
    ingress("evil x;", { "ssl-passthrough": "true" }),
    ingress("b.test", { "ssl-passthrough": "true" }),
  );
  const program = { modules: "m", scripts: "s", libraries: "l" };
  const machine = { program, prefaceScript: "p", workers: 1, openFilesMax: 1024, hasIpv6: false };
  const text = configurationOf(JSON.parse(table.get("frame") ?? "") as Frame, machine);
  assert.match(text, /b\.test/);
  assert.doesNotMatch(text, /evil|a\.test/);
});

test("a new host changes its own entries alone, and those bring a node up to date", () => {
  const [old, table] = [planOf(ingress("a"), ingress("b")).table, planOf(ingress("a"), ingress("c")).table];
  const changes = changesBetween(old, table);
  assert.deepEqual(
    changes.map(([key]) => key),
    ["site 80 c", "site 443 c", "site 80 b", "site 443 b"],
  );
  assert.deepEqual(withChanges(old, JSON.stringify(changes)), table);
});

test("a condition keeps its time while it holds, and a status that says it all is not written", () => {
  const object = { metadata: { generation: 2 } };
  const report = (problem?: Problem) => ({
    kind: "Gateway" as const,
    object,
    status: { conditions: [holdsUnless("Accepted", problem)] },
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
