/**
 * Tests Gateways, listeners and route attachment. Scenario names follow the Gateway API conformance suite.
 *
 * `../ingress.test.ts` runs these cases. Its fixture, `stage`, has an API server, Trivet's ingress controller and a
 * real nginx proxy. The Services v1, v2 and v3 are echo servers.
 */
import assert from "node:assert/strict";
import { controllerName } from "#ingress/names.ts";
import type { Status } from "#ingress/plan/status.ts";
import { eventually, expectResponses } from "./clients.ts";
import type { Case } from "./clients.ts";
import { backend, expectConditions, filter, gateway, grant, route, rule } from "./scenarios.ts";
import type { Scenarios } from "./scenarios.ts";
import { addresses, named, resourceOf, service } from "./stage.ts";

export const gatewayScenarios: Scenarios = {
  async "HTTPRouteSimpleSameNamespace, GatewayModifyListeners, GatewayClassObservedGenerationBump, GatewayObservedGenerationBump, HTTPRouteObservedGenerationBump"(
    stage,
  ) {
    await expectConditions(stage, "GatewayClass", "trivet", "Accepted=True/Accepted");
    for (const description of ["old", "new"]) {
      await stage.apply(named("GatewayClass", "second", { spec: { controllerName, description } }));
      await expectConditions(stage, "GatewayClass", "second", "Accepted=True/Accepted");
    }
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
    await expectResponses(["/", "v1"], ["any.test:8080/", 0]);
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
    await expectResponses(
      ["/", 404],
      ["any.test:8080/", { pod: "v2", headers: { "x-forwarded-port": "8080" } }],
    );
    await stage.remove(gateway("gw"));
    await expectResponses(["any.test:8080/", 0]);
    await eventually({ parents: [] }, async () => (await stage.get("HTTPRoute", "default/r"))["status"]);
  },

  async "HTTPRouteCrossNamespace, HTTPRouteInvalidCrossNamespaceParentRef, HTTPRouteDisallowedKind, HTTPRouteInvalidParentRefNotMatchingSectionName, HTTPRouteInvalidParentRefNotMatchingListenerPort, HTTPRouteInvalidParentRefSectionNameNotMatchingPort"(
    stage,
  ) {
    const from = (namespaces: object) => ({ allowedRoutes: { namespaces } });
    const selector = { matchLabels: { "kubernetes.io/metadata.name": "other" } };
    await stage.apply(
      ...service("other/far", []),
      gateway("gw", {
        same: { hostname: "same.test" },
        chosen: { hostname: "chosen.test", ...from({ from: "Selector", selector }) },
        calls: { hostname: "calls.test", allowedRoutes: { kinds: [{ kind: "GRPCRoute" }] } },
      }),
      route("other/in", [rule("/", "far")]),
      route("other/out", [rule("/", "far")], { parent: { sectionName: "same" } }),
      route("section", [rule("/", "v1")], { parent: { sectionName: "none" } }),
      route("port", [rule("/", "v1")], { parent: { port: 81 } }),
      route("both", [rule("/", "v1")], { parent: { sectionName: "same", port: 81 } }),
      route("kind", [rule("/", "v1")], { parent: { sectionName: "calls" } }),
    );
    await expectResponses(["chosen.test/", 503], ["same.test/", 404]);
    await expectConditions(
      stage,
      "HTTPRoute",
      "other/out",
      "Accepted=False/NotAllowedByListeners",
      "ResolvedRefs=True/ResolvedRefs",
    );
    await expectConditions(stage, "HTTPRoute", "default/kind", "Accepted=False/NotAllowedByListeners");
    for (const name of ["section", "port", "both"])
      await expectConditions(stage, "HTTPRoute", `default/${name}`, "Accepted=False/NoMatchingParent");
    await expectConditions(stage, "Gateway", "default/gw", "same routes=0", "chosen routes=1");
  },

  async "HTTPRouteReferenceGrant, HTTPRouteInvalidReferenceGrant, HTTPRoutePartiallyInvalidViaInvalidReferenceGrant, HTTPRouteInvalidCrossNamespaceBackendRef, HTTPRouteInvalidNonExistentBackendRef, HTTPRouteInvalidBackendRefUnknownKind, HTTPRouteNoBackendRefs"(
    stage,
    pods,
  ) {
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
    await expectResponses(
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
    await expectResponses(["/far", "v2"]);
    await stage.remove(grant("HTTPRoute", {}));
    await expectResponses(["/far", 500]);
  },

  async "HTTPRouteServiceTypes, HTTPRouteNamedRule"(stage, pods) {
    const [headless, slice] = service("usual", [pods.v2.port]);
    const { clusterIP: _, ...spec } = headless!["spec"] as Record<string, unknown>;
    await stage.apply(
      { ...headless!, spec },
      slice!,
      gateway("gw"),
      route("r", [rule("/headless", "v1", { name: "named" }), rule("/usual", "usual")]),
    );
    await expectResponses(["/headless", "v1"], ["/usual", "v2"]);
  },

  async "a Gateway with an address is served only there, and the status of other controllers is kept"(stage) {
    await stage.apply(
      gateway("gw", { http: {} }, { addresses: [{ value: addresses.node }] }),
      route("r", [rule("/", "v1")]),
    );
    await expectResponses(["/", "v1"], ["/", 404, { host: addresses.pod }]);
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

  async "the CRDs reject what the specification forbids"(stage) {
    const redirect = filter("RequestRedirect", {
      path: { type: "ReplacePrefixMatch", replacePrefixMatch: "/a" },
    });
    const invalidObjects = {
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
    for (const [message, object] of Object.entries(invalidObjects))
      await assert.rejects(stage.apply(object), (error: Error) => error.message.includes(message), message);
  },
};
