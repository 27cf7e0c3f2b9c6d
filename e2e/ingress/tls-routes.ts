/**
 * Tests TLSRoutes and BackendTLSPolicies. Scenario names follow the Gateway API conformance suite.
 *
 * `../ingress.test.ts` runs these cases. Its fixture, `stage`, has an API server, Trivet's ingress controller and a
 * real nginx proxy. The Services v1, v2 and v3 are echo servers.
 */
import { text } from "node:stream/consumers";
import { connect } from "node:tls";
import { createAuthority } from "#cluster/pki/certificates.ts";
import { chainCases } from "#lib/tls/chains.test-support.ts";
import { eventually, expectResponses, startPod, startTlsPod } from "./clients.ts";
import type { Case } from "./clients.ts";
import { ingress } from "./ingresses.ts";
import {
  backend,
  expectConditions,
  gateway,
  https,
  policy,
  route,
  rule,
  tlsPassthrough,
  tlsRoute,
} from "./scenarios.ts";
import type { Scenarios } from "./scenarios.ts";
import { addresses, named, service } from "./stage.ts";

export const tlsRouteScenarios: Scenarios = {
  async "TLSRouteSimpleSameNamespace, TLSRouteTerminateSimpleSameNamespace, TLSRouteMixedTerminationSameNamespace, TLSRouteInvalidBackendRefNonexistent, and HTTPS on the same port"(
    stage,
  ) {
    const stream = (name: string, to: string) => tlsRoute(name, `${name}.test`, to);
    await stage.apply(
      ...service("own", [await startTlsPod(stage, "own", "a.pass.test")]),
      await stage.tlsSecret("tls", "proxy", "end.test"),
      gateway("gw", {
        passing: tlsPassthrough("*.pass.test"),
        ending: { ...https("end.test", "tls"), protocol: "TLS" },
        https: https("web.pass.test", "tls"),
      }),
      stream("a.pass", "own"),
      stream("lost.pass", "missing"),
      stream("end", "v2"),
      route("web", [rule("/", "v1")]),
      ingress("passed", ["include/*=own"], { "ssl-passthrough": "true" }),
    );
    await expectResponses(
      ["https://a.pass.test/", { pod: "own", certificate: "own" }],
      ["https://include/", { pod: "own", certificate: "own" }],
      [
        "https://web.pass.test/",
        { pod: "v1", certificate: "proxy", headers: { "x-forwarded-for": addresses.client } },
      ],
      ["https://lost.pass.test/", 0],
      ["https://b.pass.test/", 0],
      ["https://elsewhere.test/", 404],
    );
    const socket = connect({
      host: addresses.node,
      port: 443,
      servername: "end.test",
      ca: stage.authority.certificate,
    });
    socket.write("GET / HTTP/1.0\r\n\r\n");
    const response = await text(socket);
    await eventually(true, () => response.includes('"pod":"v2"'));
    await expectConditions(stage, "TLSRoute", "default/lost.pass", "ResolvedRefs=False/BackendNotFound");
  },

  async "TLSRouteInvalidBackendRefUnknownKind, TLSRouteInvalidReferenceGrant, TLSRouteInvalidNoMatchingListener, TLSRouteInvalidNoMatchingListenerHostname, TLSRouteListenerPassthroughSupportedKinds, TLSRouteListenerTerminateSupportedKinds"(
    stage,
  ) {
    const kinds = [{ kind: "TCPRoute" }, { kind: "TLSRoute" }];
    await stage.apply(
      await stage.tlsSecret("tls", "end.test"),
      gateway("gw", {
        http: {},
        passing: { ...tlsPassthrough("*.pass.test"), allowedRoutes: { kinds } },
        ending: { ...https("end.test", "tls"), protocol: "TLS" },
      }),
      tlsRoute("kind", "kind.pass.test", backend("v1", { group: "unknown.example", kind: "Thing" })),
      tlsRoute("far", "far.pass.test", backend("far", { namespace: "other" })),
      tlsRoute("plain", "a.pass.test", "v1", { parent: { sectionName: "http" } }),
      tlsRoute("section", "a.pass.test", "v1", { parent: { sectionName: "none" } }),
      tlsRoute("host", "elsewhere.test", "v1"),
    );
    for (const [name, condition] of Object.entries({
      kind: "ResolvedRefs=False/InvalidKind",
      far: "ResolvedRefs=False/RefNotPermitted",
      plain: "Accepted=False/NotAllowedByListeners",
      section: "Accepted=False/NoMatchingParent",
      host: "Accepted=False/NoMatchingListenerHostname",
    }))
      await expectConditions(stage, "TLSRoute", `default/${name}`, condition);
    await expectConditions(
      stage,
      "Gateway",
      "default/gw",
      "passing ResolvedRefs=False/InvalidRouteKinds",
      "passing kinds=TLSRoute",
      "ending kinds=TLSRoute",
      "http kinds=HTTPRoute,GRPCRoute",
    );
    await expectResponses(["https://kind.pass.test/", 0], ["https://far.pass.test/", 0]);
  },

  async "BackendTLSPolicy, BackendTLSPolicyConflictResolution, BackendTLSPolicyInvalidCACertificateRef, BackendTLSPolicyInvalidKind, BackendTLSPolicyObservedGenerationBump, BackendTLSPolicyTLSRouteTerminate, GatewayTLSBackendClientCertificate"(
    stage,
  ) {
    const port = await startTlsPod(stage, "secure", "abc.test");
    const names = ["good", "name", "stranger", "missing", "kind"];
    await stage.apply(
      ...names.flatMap((name) => service(name, [port])),
      named("ConfigMap", "ca", { data: { "ca.crt": stage.authority.certificate } }),
      named("ConfigMap", "stranger", {
        data: { "ca.crt": (await createAuthority("stranger", 1)).certificate },
      }),
      await stage.tlsSecret("client", "gateway.test"),
      policy("good", "good", "abc.test", "ca"),
      policy("later", "good", "other.test", "ca"),
      policy("name", "name", "other.test", "ca"),
      policy("stranger", "stranger", "abc.test", "stranger"),
      policy("missing", "missing", "abc.test", "missing"),
      policy("kind", "kind", "abc.test", "ca", "Thing"),
      gateway(
        "gw",
        { http: {}, ending: { ...https("*.end.test", "client"), protocol: "TLS" } },
        { tls: { backend: { clientCertificateRef: { name: "client" } } } },
      ),
      ...names.map((name) => tlsRoute(name, `${name}.end.test`, name)),
      route(
        "r",
        names.map((name) => rule(`/${name}`, name)),
      ),
    );
    await expectResponses(
      ["/good", { pod: "secure", serverName: "abc.test", clientName: "gateway.test" }],
      ["/name", 502],
      ["/stranger", 502],
      ["/missing", 500],
      ["/kind", 500],
      [
        "https://good.end.test/",
        { certificate: "gateway.test", serverName: "abc.test", clientName: "gateway.test" },
      ],
      ...names.slice(1).map((name): Case => [`https://${name}.end.test/`, 0]),
    );
    const rejected = "Accepted=False/NoValidCACertificate";
    for (const [name, ...conditions] of [
      ["good", "Accepted=True/Accepted", "ResolvedRefs=True/ResolvedRefs"],
      ["later", "Accepted=False/Conflicted"],
      ["missing", rejected, "ResolvedRefs=False/InvalidCACertificateRef"],
      ["kind", rejected, "ResolvedRefs=False/InvalidKind"],
    ])
      await expectConditions(stage, "BackendTLSPolicy", `default/${name}`, ...conditions);
    const narrow = policy("later", "name", "abc.test", "ca");
    Object.assign((narrow["spec"] as { targetRefs: object[] }).targetRefs[0]!, { sectionName: "web" });
    await stage.apply(narrow);
    await expectConditions(stage, "BackendTLSPolicy", "default/later", "Accepted=True/Accepted");
    await stage.apply(named("ConfigMap", "missing", { data: { "ca.crt": stage.authority.certificate } }));
    await expectResponses(["/name", { serverName: "abc.test" }], ["/missing", "secure"]);
  },

  async "an invalid backend's share of a TLSRoute's connections is closed"(stage) {
    const backendRefs = [backend("own"), backend("missing")];
    await stage.apply(
      ...service("own", [await startTlsPod(stage, "own", "pass.test")]),
      named("ConfigMap", "ca", { data: { "ca.crt": stage.authority.certificate } }),
      policy("own", "own", "pass.test", "ca"),
      await stage.tlsSecret("tls", "end.test"),
      gateway("gw", {
        passing: tlsPassthrough("pass.test"),
        ending: { ...https("end.test", "tls"), protocol: "TLS" },
      }),
      route("half", [{ backendRefs }], { kind: "TLSRoute", hostnames: ["pass.test", "end.test"] }),
    );
    for (const url of ["https://pass.test/", "https://end.test/"])
      for (const expected of ["own", 0, "own", 0]) await expectResponses([url, expected]);
  },

  async "a BackendTLSPolicy trusts an intermediate CA, but not a leaf that acts as a CA"(stage) {
    const cases = (await chainCases()).filter(({ title }) =>
      /intermediate in|self-signed|corrupt block before|acting as/.test(title),
    );
    const names = cases.map((_, index) => `chain-${index}`);
    for (const [index, { server, ca, host }] of cases.entries()) {
      const name = names[index]!;
      const { port } = await startPod(name, { tls: server });
      await stage.apply(
        ...service(name, [port]),
        named("ConfigMap", name, { data: { "ca.crt": ca } }),
        policy(name, name, host, name),
      );
    }
    await stage.apply(
      gateway("gw"),
      route(
        "r",
        names.map((name) => rule(`/${name}`, name)),
      ),
    );
    await expectResponses(
      ...names.map((name, index): Case => [`/${name}`, cases[index]!.error ? 502 : name]),
    );
  },
};
