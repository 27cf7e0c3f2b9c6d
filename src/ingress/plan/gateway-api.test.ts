/**
 * Tests the Gateway API conformance suite's status and precedence requirements that need no proxy. CamelCase names in
 * the titles are the suite's test names.
 *
 * A plan has the objects' statuses ("reports") and a routing table. In the table, a "site" lists the matches for one
 * port and hostname, and the "frame" is the part from which nginx.conf is generated.
 */
import assert from "node:assert/strict";
import { test } from "node:test";
import type { KubeObject } from "#kube/kinds/object.ts";
import { supportedFeatures } from "./features.ts";
import { gatewayGroup } from "./gateway-api.ts";
import type { Candidate } from "./model.ts";
import { frameOf, gateway, gatewayClass, planOf, route, web } from "./plan.test-support.ts";
import type { Plan } from "./plan.ts";
import { nextStatus, problemsIn } from "./status.ts";
import type { Report, Status } from "./status.ts";

const secret = { kind: "Secret", metadata: { namespace: "a", name: "pair" } };
const certificateRefs = [{ group: "", kind: "Secret", name: "pair" }];
const https = { port: 443, protocol: "HTTPS", tls: { mode: "Terminate", certificateRefs } };
const terminating = { ...https, protocol: "TLS" };
const passthrough = { port: 443, protocol: "TLS", tls: { mode: "Passthrough" } };

const services = [1, 2, 3].map((number) => ({
  ...web,
  metadata: { namespace: "a", name: `s${number}` },
  spec: { clusterIP: `10.96.0.${number}`, ports: [{ port: 80 }] },
}));

/** `to` maps Service names to weights. A route is named after its Services, and the name determines its age. */
function routeTo(kind: string, hostnames: string[], to: Record<string, number>, extra = {}): KubeObject {
  const { spec } = route(kind, "a", hostnames);
  const backendRefs = Object.entries(to).map(([name, weight]) => ({
    group: "",
    kind: "Service",
    name,
    port: 80,
    weight,
  }));
  const metadata = { namespace: "a", name: Object.keys(to).join("-") };
  return { kind, metadata, spec: { ...(spec as object), rules: [{ backendRefs, ...extra }] } };
}

function policyFor(name: string, validation: object = { wellKnownCACertificates: "System" }): KubeObject {
  const spec = {
    targetRefs: [{ group: "", kind: "Service", name }],
    validation: { hostname: "pod.test", ...validation },
  };
  return { kind: "BackendTLSPolicy", metadata: { namespace: "a", name }, spec };
}

function planWith(listeners: object[], ...objects: KubeObject[]): Plan {
  return planOf(gatewayClass, gateway("a", ...listeners), secret, ...services, ...objects);
}

function reportOn({ reports }: Plan, kind: string): Report {
  return reports.find((each) => each.kind === kind)!;
}

function siteOf({ table }: Plan, key: string): Candidate[] {
  return JSON.parse(table.get(`site ${key}`) ?? "[]") as Candidate[];
}

test("supportedFeatures is sorted in ascending order", () => {
  const names = supportedFeatures.map(({ name }) => name);
  assert.deepEqual(names, names.toSorted());
});

test("…MultipleRoutesAttachmentSameHostnameIntersection: a route's hostname takes precedence over its path and age", () => {
  const longer = { matches: [{ path: { type: "PathPrefix", value: "/longer" } }] };
  const cases = { "a.shop.test": "*.shop.test", "*.shop.test": "*.test" };
  for (const [hostname, wider] of Object.entries(cases)) {
    const routes = (kind: string, extra = {}) => [
      routeTo(kind, [], { s1: 1 }, extra),
      routeTo(kind, [wider], { s2: 1 }, extra),
      routeTo(kind, [hostname], { s3: 1 }),
    ];
    for (const each of [routes("HTTPRoute", longer), routes("GRPCRoute")])
      assert.deepEqual(
        siteOf(planWith([{ hostname }], ...each), `80 ${hostname}`).map(
          ({ rule }) => rule.targets[0]?.backend,
        ),
        ["s3", "s2", "s1"].map((name) => `backend a/${name}:80`),
      );
    const { streams } = frameOf(planWith([{ ...passthrough, hostname }], ...routes("TLSRoute"))).ports[1]!;
    assert.deepEqual(
      streams.flatMap(({ endpoints }) => endpoints.map(({ ip }) => ip)),
      ["10.96.0.3"],
    );
  }
});

test("an empty list of route kinds allows the kinds of the listener's protocol", () => {
  const listener = { allowedRoutes: { namespaces: { from: "All" }, kinds: [] } };
  const result = planWith([listener], routeTo("HTTPRoute", [], { s1: 1 }));
  assert.equal(siteOf(result, "80 *")[0]?.rule.targets[0]?.backend, "backend a/s1:80");
});

test("a rule whose weights are all zero returns an error", () => {
  const filtersOf = (kind: string) =>
    siteOf(planWith([{}], routeTo(kind, [], { s1: 0, s2: 0 })), "80 *")[0]?.rule.targets[0]?.filters;
  assert.deepEqual(filtersOf("HTTPRoute"), [{ type: "answer", status: 500 }]);
  assert.deepEqual(filtersOf("GRPCRoute"), [{ type: "answer", status: 503 }]);
});

test("TLSRouteHostnameIntersection: a port without HTTPS closes connections with an unknown SNI name", () => {
  const closesUnknownNames = (port: number, ...extra: object[]): boolean =>
    frameOf(planWith([{ ...passthrough, port, hostname: "a.test" }, ...extra]))
      .ports.find((each) => each.port === port)!
      .streams.some(({ hostname, endpoints }) => hostname === "*" && endpoints.length === 0);
  assert.deepEqual(
    [closesUnknownNames(8443), closesUnknownNames(8443, { ...https, port: 8443 }), closesUnknownNames(443)],
    [true, false, false],
  );
});

test("BackendTLSPolicyTLSRouteTerminate: a policy applies if TLS is terminated, and fails closed", () => {
  function outcomeOf(listener: object, to: Record<string, number>, ...policies: KubeObject[]): unknown[] {
    const result = planWith([listener], routeTo("TLSRoute", ["a.test"], to), ...policies);
    const { endpoints, tls } = frameOf(result).ports[1]!.streams[0]!;
    const reasons = problemsIn(reportOn(result, "TLSRoute").status).map(({ reason }) => reason);
    const { ancestors } = reportOn(result, "BackendTLSPolicy").status;
    return [endpoints.length, tls?.verify?.hostname, ancestors?.length, ...reasons];
  }
  const [one, both] = [{ s1: 1 }, { s1: 1, s2: 1 }];
  assert.deepEqual(outcomeOf(passthrough, one, policyFor("s1")), [1, undefined, 0]);
  assert.deepEqual(outcomeOf(terminating, one, policyFor("s1")), [1, "pod.test", 1]);
  assert.deepEqual(outcomeOf(terminating, one, policyFor("s1", {})), [0, undefined, 1]);
  assert.deepEqual(outcomeOf(terminating, both, policyFor("s1"), policyFor("s2")), [2, "pod.test", 1]);
  assert.deepEqual(outcomeOf(terminating, both, policyFor("s2")), [0, undefined, 1, "UnsupportedValue"]);
});

test("GatewaySecretInvalidReferenceGrant: a grant that is wrong in one field allows nothing", () => {
  const crossNamespace = { ...https, tls: { certificateRefs: [{ ...certificateRefs[0], namespace: "b" }] } };
  function isAllowed({ namespace = "b", from = {}, to = {} }): boolean {
    const spec = {
      from: [{ group: gatewayGroup, kind: "Gateway", namespace: "a", ...from }],
      to: [{ ...certificateRefs[0], ...to }],
    };
    const grant = { kind: "ReferenceGrant", metadata: { namespace, name: "grant" }, spec };
    const result = planWith(
      [crossNamespace],
      { ...secret, metadata: { namespace: "b", name: "pair" } },
      grant,
    );
    return problemsIn(reportOn(result, "Gateway").status).length === 0;
  }
  const wrong = [
    { namespace: "a" },
    ...["group", "kind", "namespace"].map((field) => ({ from: { [field]: "other" } })),
    ...["group", "kind", "name"].map((field) => ({ to: { [field]: "other" } })),
  ];
  assert.deepEqual([{}, ...wrong].filter(isAllowed), [{}]);
});

test("HTTPS listeners with overlapping hostnames on one port get a condition but no warning", () => {
  const listeners = [
    { ...https, hostname: "a.shop.test" },
    { ...https, hostname: "*.shop.test" },
    { ...https, hostname: "shop.test" },
    { ...https, hostname: "b.shop.test", port: 8443 },
    { hostname: "a.shop.test" },
    {},
  ];
  const { status } = reportOn(planWith(listeners), "Gateway");
  const overlapping = status.listeners?.filter(({ conditions }) =>
    conditions.some(({ type }) => type === "OverlappingTLSConfig"),
  );
  assert.deepEqual([overlapping?.map(({ name }) => name), problemsIn(status)], [["l0", "l1"], []]);
});

test("GatewayPreserveForeignConditions, …PreserveForeignStatus: other controllers' status entries keep their position", () => {
  const result = planWith([{}], routeTo("HTTPRoute", [], { s1: 1 }), policyFor("s1"));
  const foreign = { type: "example.org/Theirs", status: "True", observedGeneration: 1 };
  const outdated = { type: "PartiallyInvalid", status: "True" };
  const foreignEntry = {
    controllerName: "example.org/theirs",
    conditions: [{ ...foreign, type: "Accepted" }],
  };
  const fields = { Gateway: "listeners", HTTPRoute: "parents", BackendTLSPolicy: "ancestors" } as const;
  for (const [kind, field] of Object.entries(fields)) {
    const report = reportOn(result, kind);
    const after = (status: object, generation: number): Status | undefined =>
      nextStatus({ ...report, object: { metadata: { generation } } }, { metadata: {}, status }, "now");
    const first = after({}, 1)!;
    const own = first[field]![0]!;
    const others = field === "listeners" ? [] : [foreignEntry];
    const seeded = (...extra: object[]) => ({
      ...first,
      [field]: [...others, { ...own, conditions: [foreign, ...own.conditions, ...extra] }],
    });
    assert.equal(after(seeded(), 1), undefined);
    const updated = own.conditions.map((each) => ({ ...each, observedGeneration: 2 }));
    assert.deepEqual(after(seeded(outdated), 2)?.[field], [
      ...others,
      { ...own, conditions: [foreign, ...updated] },
    ]);
  }
});

function candidatesOf(kind: string, to: Record<string, number>, rule = {}): Candidate[] {
  const { table } = planWith([{}], routeTo(kind, ["a.test"], to, rule));
  return JSON.parse(table.get("site 80 a.test") ?? "[]") as Candidate[];
}

test("a missing backend keeps its share of requests, which fail with the protocol's status", () => {
  for (const [kind, status] of Object.entries({ HTTPRoute: 500, GRPCRoute: 503 })) {
    const { targets } = candidatesOf(kind, { s1: 3, s2: 0, missing: 1 })[0]!.rule;
    assert.deepEqual(
      targets.map(({ weight }) => weight),
      [3, 1],
    );
    assert.deepEqual(targets[1]!.filters, [{ type: "answer", status }]);
  }
});

test("a redirect runs after the filters that follow it", () => {
  const filters = [
    { type: "RequestRedirect", requestRedirect: { statusCode: 302 } },
    { type: "ResponseHeaderModifier", responseHeaderModifier: {} },
  ];
  const [target] = candidatesOf("HTTPRoute", { s1: 1 }, { filters })[0]!.rule.targets;
  assert.deepEqual(
    target!.filters!.map(({ type }) => type),
    ["responseHeaders", "redirect"],
  );
});

test("a zero timeout is omitted, and retries are limited to what nginx allows", () => {
  const spec = {
    timeouts: { request: "0s", backendRequest: "2s" },
    retry: { attempts: 50, backoff: "10ms" },
  };
  const { timeouts, retry } = candidatesOf("HTTPRoute", { s1: 1 }, spec)[0]!.rule;
  assert.deepEqual([timeouts, retry], [{ attemptMs: 2000 }, { attempts: 8, backoffMs: 10 }]);
});

test("a rule with an invalid regular expression is dropped", () => {
  const matches = [{ path: { type: "RegularExpression", value: "(" } }];
  assert.deepEqual(candidatesOf("HTTPRoute", { s1: 1 }, { matches }), []);
});
