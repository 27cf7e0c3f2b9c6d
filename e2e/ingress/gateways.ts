/** Gateways, listeners and how routes attach to them. The names are those of the conformance suite's scenarios. */
import assert from "node:assert/strict";
import { gatewayGroup } from "#ingress/plan/gateway-api.ts";
import type { Status } from "#ingress/plan/status.ts";
import { eventually, expectAnswers } from "./clients.ts";
import type { Case } from "./clients.ts";
import { backend, expectConditions, filter, gateway, https, route, rule } from "./scenarios.ts";
import type { Scenarios } from "./scenarios.ts";
import { addresses, named, resourceOf, service } from "./stage.ts";

function grant(from: string, to: object) {
  const spec = {
    from: [{ group: gatewayGroup, kind: from, namespace: "default" }],
    to: [{ group: "", ...to }],
  };
  return named("ReferenceGrant", "other/grant", { spec });
}

export const gatewayScenarios: Scenarios = {
  async "HTTPRouteSimpleSameNamespace, the ObservedGenerationBumps, GatewayModifyListeners, GatewayPort8080"(
    stage,
  ) {
    await expectConditions(stage, "GatewayClass", "trivet", "Accepted=True/Accepted");
    await stage.apply(gateway("gw"), route("r", [rule("/", "v1")]));
    await expectConditions(
      stage,
      "Gateway",
      "default/gw",
      "Accepted=True/Accepted",
      "Programmed=True/Programmed",
      "http routes=1",
    );
    const { status } = await stage.get<{ status: Status }>("Gateway", "default/gw");
    assert.deepEqual(status["addresses"], [{ type: "IPAddress", value: addresses.node }]);
    await expectAnswers(["/", "v1"], ["any.test:8080/", 0]);
    await stage.apply(
      gateway("gw", { high: { port: 8080 } }),
      route("r", [rule("/", "v2")], { parent: { port: 8080 } }),
    );
    await expectConditions(
      stage,
      "Gateway",
      "default/gw",
      "high Programmed=True/Programmed",
      "high routes=1",
    );
    await expectConditions(
      stage,
      "HTTPRoute",
      "default/r",
      "Accepted=True/Accepted",
      "ResolvedRefs=True/ResolvedRefs",
    );
    await expectAnswers(
      ["/", 404],
      ["any.test:8080/", { pod: "v2", headers: { "x-forwarded-port": "8080" } }],
    );
    await stage.remove(gateway("gw"));
    await expectAnswers(["any.test:8080/", 0]);
    await eventually({ parents: [] }, async () => (await stage.get("HTTPRoute", "default/r"))["status"]);
  },

  async "HTTPRouteHostnameIntersection, HTTPRouteListenerHostnameMatching"(stage) {
    await stage.apply(
      gateway("gw", { a: { hostname: "very.specific.com" }, b: { hostname: "*.wildcard.io" } }),
      route("s1", [rule("/s1", "v1")], { hostnames: ["non.matching.com", "very.specific.com"] }),
      route("s2", [rule("/s2", "v2")], { hostnames: ["wildcard.io", "foo.bar.wildcard.io"] }),
      route("s3", [rule("/s3", "v3")], { hostnames: ["*.specific.com"] }),
      route("s4", [rule("/s4", "v1")], { parent: { sectionName: "b" } }),
      route("s5", [rule("/s5", "v1")], { hostnames: ["wildcard.io"] }),
    );
    await expectAnswers(
      ["very.specific.com:80/s1", "v1"],
      ["non.matching.com/s1", 404],
      ["foo.bar.wildcard.io/s2", "v2"],
      ["wildcard.io/s2", 404],
      ["very.specific.com/s3", "v3"],
      ["foo.specific.com/s3", 404],
      ["foo.bar.wildcard.io/s4", "v1"],
      ["very.specific.com/s4", 404],
    );
    await expectConditions(stage, "HTTPRoute", "default/s5", "Accepted=False/NoMatchingListenerHostname");
    await expectConditions(stage, "Gateway", "default/gw", "a routes=2", "b routes=2");
  },

  async GatewayHTTPListenerIsolation(stage) {
    const hostnames = {
      any: undefined,
      wide: "*.example.com",
      narrow: "*.foo.example.com",
      exact: "abc.foo.example.com",
    };
    const hosts = {
      any: "bar.com",
      wide: "bar.example.com",
      narrow: "bar.foo.example.com",
      exact: "abc.foo.example.com",
    };
    const names = Object.keys(hostnames);
    await stage.apply(
      gateway(
        "gw",
        Object.fromEntries(Object.entries(hostnames).map(([name, hostname]) => [name, { hostname }])),
      ),
      ...names.map((name) => route(name, [rule(`/${name}`, "v1")], { parent: { sectionName: name } })),
    );
    await expectAnswers(
      ...Object.entries(hosts).flatMap(([own, host]) =>
        names.map((name): Case => [`${host}/${name}`, name === own ? 200 : 404]),
      ),
    );
  },

  async "HTTPRouteHTTPSListener, and its detection of misdirected requests"(stage) {
    await stage.apply(
      await stage.tlsSecret("all", "example.org"),
      await stage.tlsSecret("second", "second.org"),
      await stage.tlsSecret("third", "third.org"),
      gateway("gw", {
        any: https(undefined, "all", "third"),
        second: https("second.org", "second"),
        wild: https("*.wild.org", "all"),
      }),
      route("one", [rule("/", "v1")], {
        hostnames: ["example.org", "third.org"],
        parent: { sectionName: "any" },
      }),
      route("two", [rule("/", "v2")], { parent: { sectionName: "second" } }),
      route("three", [rule("/", "v3")], { parent: { sectionName: "wild" } }),
    );
    await expectAnswers(
      ["https://example.org/", { pod: "v1", certificate: "example.org" }],
      ["https://third.org/", { pod: "v1", certificate: "third.org" }],
      ["https://second.org/", { pod: "v2", certificate: "second.org" }],
      ["https://unknown.org/", 404, { servername: "example.org" }],
      ["https://second.org/", 421, { servername: "example.org" }],
      ["https://unknown.org/", 421, { servername: "second.org" }],
      ["https://b.wild.org/", "v3", { servername: "a.wild.org" }],
      ["example.org/", 404],
    );
  },

  async "HTTPRouteCrossNamespace, and the invalid parent references"(stage) {
    const from = (namespaces: object) => ({ allowedRoutes: { namespaces } });
    const selector = { matchLabels: { "kubernetes.io/metadata.name": "other" } };
    await stage.apply(
      ...service("other/far", []),
      gateway("gw", {
        same: { hostname: "same.test" },
        chosen: { hostname: "chosen.test", ...from({ from: "Selector", selector }) },
      }),
      route("other/in", [rule("/", "far")]),
      route("other/out", [rule("/", "far")], { parent: { sectionName: "same" } }),
      route("section", [rule("/", "v1")], { parent: { sectionName: "none" } }),
      route("port", [rule("/", "v1")], { parent: { sectionName: "same", port: 81 } }),
    );
    await expectAnswers(["chosen.test/", 503], ["same.test/", 404]);
    await expectConditions(
      stage,
      "HTTPRoute",
      "other/out",
      "Accepted=False/NotAllowedByListeners",
      "ResolvedRefs=True/ResolvedRefs",
    );
    for (const name of ["section", "port"])
      await expectConditions(stage, "HTTPRoute", `default/${name}`, "Accepted=False/NoMatchingParent");
    await expectConditions(stage, "Gateway", "default/gw", "same routes=0", "chosen routes=1");
  },

  async "HTTPRouteReferenceGrant, and the invalid backend references"(stage, pods) {
    const to = (path: string, reference: object) => rule(path, undefined, { backendRefs: [reference] });
    await stage.apply(
      ...service("other/far", [pods.v2.port]),
      gateway("gw"),
      grant("HTTPRoute", { kind: "Service", name: "another" }),
      route("far", [to("/far", backend("far", { namespace: "other" })), rule("/near", "v1")]),
      route("missing", [rule("/missing", "missing"), rule("/empty", undefined)]),
      route("kind", [to("/kind", backend("v1", { group: "unknown.example", kind: "Thing" }))]),
      route("extension", [
        rule("/extension", "v1", {
          filters: [filter("ExtensionRef", { group: "a.b", kind: "C", name: "d" })],
        }),
      ]),
      route("regex", [
        { matches: [{ path: { type: "RegularExpression", value: "/(" } }] },
        rule("/rest", "v1"),
      ]),
    );
    await expectAnswers(
      ["/near", "v1"],
      ["/rest", "v1"],
      ...["far", "missing", "empty", "kind", "extension"].map((each): Case => [`/${each}`, 500]),
    );
    for (const [name, reason] of Object.entries({
      far: "RefNotPermitted",
      missing: "BackendNotFound",
      kind: "InvalidKind",
    }))
      await expectConditions(
        stage,
        "HTTPRoute",
        `default/${name}`,
        "Accepted=True/Accepted",
        `ResolvedRefs=False/${reason}`,
      );
    await expectConditions(stage, "HTTPRoute", "default/regex", "PartiallyInvalid=True/UnsupportedValue");
    await stage.warning("missing", "BackendNotFound", "Service default/missing does not exist");
    await stage.apply(grant("HTTPRoute", { kind: "Service" }));
    await expectAnswers(["/far", "v2"]);
    await stage.remove(grant("HTTPRoute", {}));
    await expectAnswers(["/far", 500]);
  },

  async "GatewayInvalidTLSConfiguration, GatewaySecretReferenceGrant, GatewayInvalidRouteKind, conflicts"(
    stage,
  ) {
    await stage.apply(
      await stage.tlsSecret("other/far", "far.test"),
      named("Secret", "garbage", { stringData: { "tls.crt": "Hello", "tls.key": "world" } }),
      gateway("gw", {
        missing: https("a.test", "missing"),
        garbage: https("b.test", "garbage"),
        kind: https("c.test", { name: "far", kind: "WrongKind" }),
        far: https("far.test", { name: "far", namespace: "other" }),
        routes: { allowedRoutes: { kinds: [{ kind: "InvalidRoute" }] } },
        udp: { protocol: "UDP", port: 5353 },
        kubelet: { port: 10250 },
        plain: { port: 8443 },
        passed: { port: 8443, protocol: "TLS", tls: { mode: "Passthrough" } },
      }),
      route("r", [rule("/", "v1")], { parent: { sectionName: "missing" } }),
      gateway(
        "parameters",
        { http: { port: 8081 } },
        { infrastructure: { parametersRef: { group: "a.b", kind: "C", name: "d" } } },
      ),
      gateway("address", { http: { port: 8082 } }, { addresses: [{ value: "203.0.113.9" }] }),
    );
    await expectConditions(
      stage,
      "Gateway",
      "default/gw",
      ...["missing", "garbage", "kind"].map((name) => `${name} ResolvedRefs=False/InvalidCertificateRef`),
      "missing Programmed=False/Invalid",
      "missing routes=1",
      "far ResolvedRefs=False/RefNotPermitted",
      "routes ResolvedRefs=False/InvalidRouteKinds",
      "udp Accepted=False/UnsupportedProtocol",
      "kubelet Accepted=False/PortUnavailable",
      "Accepted=True/ListenersNotValid",
      ...["plain", "passed"].map((name) => `${name} Conflicted=True/ProtocolConflict`),
    );
    await expectConditions(stage, "Gateway", "default/parameters", "Accepted=False/InvalidParameters");
    await expectConditions(stage, "Gateway", "default/address", "Programmed=False/AddressNotUsable");
    await expectAnswers(
      ["https://a.test/", 404],
      ...[8081, 8082, 8443].map((port): Case => [`a.test:${port}/`, 0]),
    );
    await stage.apply(grant("Gateway", { kind: "Secret", name: "far" }));
    await expectConditions(stage, "Gateway", "default/gw", "far Programmed=True/Programmed");
  },

  async "a Gateway with an address is served at that alone, and other controllers' words stay"(stage) {
    await stage.apply(
      gateway("gw", { http: {} }, { addresses: [{ value: addresses.node }] }),
      route("r", [rule("/", "v1")]),
    );
    await expectAnswers(["/", "v1"], ["/", 404, { host: addresses.pod }]);
    const condition = {
      type: "Accepted",
      status: "True",
      reason: "A",
      message: "",
      lastTransitionTime: "2026-01-01T00:00:00Z",
    };
    const parents = [
      { parentRef: { name: "theirs" }, controllerName: "example.org/theirs", conditions: [condition] },
    ];
    await stage.client.patch(
      resourceOf("HTTPRoute"),
      "default",
      "r",
      "merge",
      { status: { parents } },
      { subresource: "status" },
    );
    await eventually(["example.org/theirs", "trivet.dev/ingress"], async () =>
      (await stage.get<{ status: Status }>("HTTPRoute", "default/r")).status.parents?.map(
        (each) => each.controllerName,
      ),
    );
  },

  async "the definitions refuse what the specification forbids"(stage) {
    const redirect = filter("RequestRedirect", {
      path: { type: "ReplacePrefixMatch", replacePrefixMatch: "/a" },
    });
    const refusals = {
      "tls must not be specified": gateway("bad", { a: { tls: { certificateRefs: [{ name: "a" }] } } }),
      "Combination of port, protocol and hostname": gateway("bad", { a: {}, b: {} }),
      "Must have port": route("bad", [{ backendRefs: [{ name: "a" }] }]),
      "must not contain '/../'": route("bad", [rule("/a/../b", "v1")]),
      "together with backendRefs": route("bad", [rule("/", "v1", { filters: [redirect] })]),
      "exactly one PathPrefix match": route("bad", [
        { matches: [{ path: { type: "Exact" } }], filters: [redirect] },
      ]),
      "must be specified for URLRewrite": route("bad", [{ filters: [{ type: "URLRewrite" }] }]),
      "cannot be longer": route("bad", [{ timeouts: { request: "1s", backendRequest: "2s" } }]),
      "should match": route("bad", [{}], { hostnames: ["a;b"] }),
      "One or both": route("bad", [{ matches: [{ method: {} }] }], { kind: "GRPCRoute" }),
    };
    for (const [words, object] of Object.entries(refusals))
      await assert.rejects(stage.apply(object), (error: Error) => error.message.includes(words), words);
  },
};
