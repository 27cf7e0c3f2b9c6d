/**
 * Tests listener hostnames, ports and certificates. Scenario names follow the Gateway API conformance suite.
 *
 * `../ingress.test.ts` runs these cases. Its fixture, `stage`, has an API server, Trivet's ingress controller and a
 * real nginx proxy. The Services v1, v2 and v3 are echo servers.
 */
import { expectResponses } from "./clients.ts";
import type { Case } from "./clients.ts";
import { expectConditions, gateway, grant, https, route, rule, tlsPassthrough } from "./scenarios.ts";
import type { Scenarios } from "./scenarios.ts";
import { named } from "./stage.ts";

export const listenerScenarios: Scenarios = {
  async "HTTPRouteHostnameIntersection, HTTPRouteListenerHostnameMatching, HTTPRouteMultipleRoutesAttachmentSameHostnameIntersection"(
    stage,
  ) {
    await stage.apply(
      gateway("gw", { a: { hostname: "very.specific.com" }, b: { hostname: "*.wildcard.io" } }),
      route("s1", [rule("/s1", "v1")], { hostnames: ["non.matching.com", "very.specific.com"] }),
      route("s2", [rule("/s2", "v2")], { hostnames: ["wildcard.io", "foo.bar.wildcard.io"] }),
      route("s3", [rule("/s3", "v3")], { hostnames: ["*.specific.com"] }),
      route("s4", [rule("/s4", "v1")], { parent: { sectionName: "b" } }),
      route("s5", [rule("/s5", "v1")], { hostnames: ["wildcard.io"] }),
      route("s6", [rule("/s1/deeper", "v2")], { hostnames: ["*.specific.com"] }),
    );
    await expectResponses(
      ["very.specific.com:80/s1", "v1"],
      ["very.specific.com:1234/s1/deeper", "v1", { port: 80 }],
      ["non.matching.com/s1", 404],
      ["foo.bar.wildcard.io/s2", "v2"],
      ["wildcard.io/s2", 404],
      ["very.specific.com/s3", "v3"],
      ["foo.specific.com/s3", 404],
      ["foo.bar.wildcard.io/s4", "v1"],
      ["very.specific.com/s4", 404],
    );
    await expectConditions(stage, "HTTPRoute", "default/s5", "Accepted=False/NoMatchingListenerHostname");
    await expectConditions(stage, "Gateway", "default/gw", "a routes=3", "b routes=2");
  },

  async "HTTPRouteListenerPortMatching, GatewayWithAttachedRoutesWithPort8080"(stage) {
    const on = (port: number, hostname: string) => ({ port, hostname });
    await stage.apply(
      gateway("gw", {
        a: on(80, "foo.com"),
        b: on(8080, "foo.com"),
        c: on(8080, "bar.com"),
        d: on(8090, "foo.com"),
        e: on(8090, "bar.com"),
      }),
      route("low", [rule("/", "v1")], { parent: { port: 80 } }),
      route("high", [rule("/", "v2")], { parent: { port: 8080 } }),
      route("one", [rule("/", "v3")], { parent: { port: 8090, sectionName: "d" } }),
    );
    await expectResponses(
      ["foo.com/", "v1"],
      ["foo.com:8080/", "v2"],
      ["bar.com:8080/", "v2"],
      ["foo.com:8090/", "v3"],
      ["bar.com:8090/", 404],
    );
    await expectConditions(stage, "Gateway", "default/gw", "c routes=1", "d routes=1", "e routes=0");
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
      ...names.map((name) =>
        route(`${name}-naming`, [rule(`/${name}-naming`, "v1")], {
          parent: { sectionName: name },
          hostnames: ["bar.com", hostnames.wide, hostnames.narrow, hostnames.exact],
        }),
      ),
    );
    await expectResponses(
      ...Object.entries(hosts).flatMap(([listenerName, host]) =>
        names.flatMap((name) =>
          [name, `${name}-naming`].map((path): Case => [
            `${host}/${path}`,
            name === listenerName ? 200 : 404,
          ]),
        ),
      ),
    );
  },

  async "HTTPRouteHTTPSListener, HTTPRouteHTTPSListenerDetectMisdirectedRequests"(stage) {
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
    await expectResponses(
      ["https://example.org/", { pod: "v1", certificate: "example.org" }],
      ["https://third.org/", { pod: "v1", certificate: "third.org" }],
      ["https://second.org/", { pod: "v2", certificate: "second.org" }],
      ["https://unknown.org/", 404, { servername: "example.org" }],
      ["https://second.org/", 421, { servername: "example.org" }],
      ["https://unknown.org/", 421, { servername: "second.org" }],
      ["https://b.wild.org/", "v3", { servername: "a.wild.org" }],
      ["https://example.org/", "v1", { servername: "unknown.org" }],
      ["https://example.org/", 421, { servername: "a.wild.org" }],
      ["example.org/", 404],
    );
  },

  async "GatewayInvalidTLSConfiguration, GatewayInvalidRouteKind, GatewayListenerUnsupportedProtocol, GatewayInvalidParametersRef, GatewayWithAttachedRoutes"(
    stage,
  ) {
    await stage.apply(
      named("Secret", "garbage", { stringData: { "tls.crt": "Hello", "tls.key": "world" } }),
      gateway("gw", {
        missing: https("a.test", "missing"),
        garbage: https("b.test", "garbage"),
        kind: https("c.test", { name: "far", kind: "WrongKind" }),
        routes: { allowedRoutes: { kinds: [{ kind: "InvalidRoute" }] } },
        udp: { protocol: "UDP", port: 5353 },
        kubelet: { port: 10250 },
        plain: { port: 8443 },
        passed: { ...tlsPassthrough(), port: 8443 },
      }),
      route("r", [rule("/", "v1")], { parent: { sectionName: "missing" } }),
      gateway(
        "parameters",
        { http: { port: 8081 } },
        { infrastructure: { parametersRef: { group: "a.b", kind: "C", name: "d" } } },
      ),
      gateway("unknown", { odd: { port: 8082, protocol: "INVALID" } }),
    );
    await expectConditions(
      stage,
      "Gateway",
      "default/gw",
      ...["missing", "garbage", "kind"].map((name) => `${name} ResolvedRefs=False/InvalidCertificateRef`),
      "missing Programmed=False/Invalid",
      "missing routes=1",
      "routes ResolvedRefs=False/InvalidRouteKinds",
      "udp Accepted=False/UnsupportedProtocol",
      "kubelet Accepted=False/PortUnavailable",
      "Accepted=True/ListenersNotValid",
      ...["plain", "passed"].map((name) => `${name} Conflicted=True/ProtocolConflict`),
    );
    await expectConditions(stage, "Gateway", "default/parameters", "Accepted=False/InvalidParameters");
    await expectConditions(stage, "Gateway", "default/unknown", "Accepted=False/ListenersNotValid");
    await expectResponses(
      ["https://a.test/", 404],
      ...[8081, 8082, 8443].map((port): Case => [`a.test:${port}/`, 0]),
    );
  },

  async "GatewaySecretMissingReferenceGrant, GatewaySecretInvalidReferenceGrant, GatewaySecretReferenceGrantSpecific, GatewaySecretReferenceGrantAllInNamespace, GatewayInvalidTLSBackendConfiguration"(
    stage,
  ) {
    const far = { name: "far", namespace: "other" };
    const withClient = (clientCertificateRef: object) =>
      gateway("gw", { far: https(undefined, far) }, { tls: { backend: { clientCertificateRef } } });
    const expect = (...expected: string[]) => expectConditions(stage, "Gateway", "default/gw", ...expected);
    const notPermitted = ["far ResolvedRefs=False/RefNotPermitted", "ResolvedRefs=False/RefNotPermitted"];
    await stage.apply(await stage.tlsSecret("other/far", "far.test"), withClient(far));
    await expect(...notPermitted, "Accepted=True/Accepted");
    for (const [right, wrong] of [
      [{ kind: "Secret", name: "far" }, grant("Gateway", { kind: "Secret", name: "another" })],
      [{ kind: "Secret" }, grant("HTTPRoute", { kind: "Secret" })],
    ] as const) {
      await stage.apply(grant("Gateway", right));
      await expect("far Programmed=True/Programmed", "ResolvedRefs=True/ResolvedRefs");
      await stage.apply(wrong);
      await expect(...notPermitted);
    }
    for (const reference of [{ name: "missing" }, { ...far, kind: "WrongKind" }]) {
      await stage.apply(withClient(reference));
      await expect("ResolvedRefs=False/InvalidClientCertificateRef");
    }
  },
};
