/** Tests the validation of objects that were stored through a CRD without a schema. */
import assert from "node:assert/strict";
import { test } from "node:test";
import type { KubeObject } from "#kube/kinds/object.ts";
import { controllerName } from "../names.ts";
import { gatewayGroup } from "../plan/gateway-api.ts";
import { planOf } from "../plan/plan.test-support.ts";
import type { Plan } from "../plan/plan.ts";
import { app, outcomeOf, readySlice } from "../plan/requests.test-support.ts";
import { validateGatewayObject } from "./validation.ts";

const parentRefs = [{ name: "it" }];
const backendRefs = [{ name: "web", port: 80, weight: 1 }];
const headers = { set: [{ name: "A", value: "two  spaces, ü" }], remove: ["B"] };
const rule = {
  matches: [{ path: { type: "PathPrefix", value: "/" }, method: "GET" }],
  backendRefs,
  filters: [
    { type: "RequestHeaderModifier", requestHeaderModifier: headers },
    { type: "URLRewrite", urlRewrite: { hostname: "inner" } },
    { type: "RequestMirror", requestMirror: { backendRef: { name: "web", port: 80 }, percent: 1 } },
    { type: "CORS", cors: { allowOrigins: ["*"], allowHeaders: ["A"], allowMethods: ["GET"], maxAge: 1 } },
  ],
  timeouts: { request: "1s" },
  retry: { codes: [502], attempts: 1, backoff: "1s" },
  sessionPersistence: { absoluteTimeout: "1h", sessionName: "s", cookie: { path: "/" } },
};
const redirect = {
  type: "RequestRedirect",
  requestRedirect: { scheme: "https", hostname: "x", statusCode: 301 },
};
const specs = {
  GatewayClass: { controllerName },
  Gateway: {
    gatewayClassName: "it",
    listeners: [
      {
        name: "a",
        port: 80,
        protocol: "HTTP",
        allowedRoutes: { namespaces: { from: "Selector", selector: {} } },
      },
      { name: "b", port: 8443, protocol: "TLS", hostname: "t", tls: { mode: "Passthrough" } },
    ],
  },
  HTTPRoute: { parentRefs, hostnames: ["h"], rules: [rule, { filters: [redirect] }] },
  GRPCRoute: { parentRefs, hostnames: ["g"], rules: [{ backendRefs, retry: rule.retry }] },
  TLSRoute: { parentRefs, rules: [{ backendRefs }] },
  ReferenceGrant: {
    from: [{ group: gatewayGroup, kind: "HTTPRoute", namespace: "b" }],
    to: [{ group: "", kind: "Service" }],
  },
  BackendTLSPolicy: {
    targetRefs: [{ group: "", kind: "Service", name: "web" }],
    validation: { hostname: "web", wellKnownCACertificates: "System" },
  },
};

function planWith(changed: object, ...others: KubeObject[]): Plan {
  const objects = Object.entries({ ...specs, ...changed }).map(([kind, spec]) => {
    const metadata = { name: "it", ...(kind !== "GatewayClass" && { namespace: "a" }) };
    return validateGatewayObject(kind as keyof typeof specs, { kind, metadata, spec });
  });
  return planOf(...objects, ...others, readySlice);
}

/** Yields copies of the value, each with one nested value replaced. */
function* variantsOf(value: unknown, replacement: unknown): Generator {
  yield replacement;
  if (typeof value !== "object" || value === null) return;
  if (!Array.isArray(value)) yield { ...value, type: replacement };
  for (const [key, child] of Object.entries(value))
    for (const variant of variantsOf(child, replacement))
      yield Array.isArray(value) ? value.with(Number(key), variant) : { ...value, [key]: variant };
}

test("valid objects get their defaults and are served", () => {
  const result = planWith({});
  assert.deepEqual(
    [result.closed.size, outcomeOf(result, "h/"), outcomeOf(result, "g/")],
    [0, "a/web", "a/web"],
  );
});

test("no value of any field stops the plan, or reaches a header, a key or the configuration unchecked", () => {
  const bystander = app("b/app", ["other/"]);
  for (const replacement of ["x\r\nevil: 1;", null, -1, [[]], {}])
    for (const [kind, spec] of Object.entries(specs))
      for (const variant of variantsOf(spec, replacement)) {
        const result = planWith({ [kind]: variant }, ...bystander);
        // Paths are exempt, because the proxy only compares them with requests.
        const text = [...result.table].join().replaceAll(/"path":\{.*?\}/g, "");
        assert.doesNotMatch(text, /\r|\\r|:-1|null/, JSON.stringify(variant));
        assert.equal(outcomeOf(result, "other/"), "b/app");
      }
});

/** Yields copies of the value, each with the field added to one nested object. */
function* withField(value: unknown, field: object): Generator {
  if (typeof value !== "object" || value === null) return;
  if (!Array.isArray(value)) yield { ...value, ...field };
  for (const [key, child] of Object.entries(value))
    for (const variant of withField(child, field))
      yield Array.isArray(value) ? value.with(Number(key), variant) : { ...value, [key]: variant };
}

test("an unknown field at any depth keeps requests from the backend", () => {
  for (const kind of ["GatewayClass", "Gateway", "HTTPRoute", "BackendTLSPolicy"] as const)
    for (const variant of withField(specs[kind], { requireLogin: true })) {
      const result = planWith({ [kind]: variant });
      assert.notEqual(outcomeOf(result, "h/"), "a/web", JSON.stringify(variant));
      assert.match(JSON.stringify(result.reports), /requireLogin: the field is not supported/);
    }
  const route = { ...specs.HTTPRoute, requireLogin: true };
  assert.equal(outcomeOf(planWith({ HTTPRoute: route }, ...app("a/open", ["h/"])), "h/"), "503");
});

test("a listener's filters and TLS options make the Gateway unaccepted", () => {
  const [plain, tls] = specs.Gateway.listeners;
  const outcome = (change: object): string =>
    outcomeOf(planWith({ Gateway: { ...specs.Gateway, listeners: [plain, { ...tls, ...change }] } }), "h/");
  const changes = [
    { filters: { requests: [{ type: "ExternalAuth" }] } },
    { tls: { ...tls!.tls, frontendValidation: { caCertificateRefs: [] } } },
    { tls: { ...tls!.tls, options: { "example.org/mode": "MUTUAL" } } },
    { filters: {}, tls: { ...tls!.tls, options: {} } },
  ];
  assert.deepEqual(changes.map(outcome), ["404", "404", "404", "a/web"]);
});

test("fields that are known to be harmless are ignored", () => {
  const guarded = { matches: [{ path: { value: "/admin" } }], backendRefs };
  const rules = [rule, { ...guarded, filters: [{ type: "ExternalAuth", externalAuth: {} }] }];
  const result = planWith({
    Gateway: { ...specs.Gateway, defaultScope: "All" },
    HTTPRoute: { ...specs.HTTPRoute, rules, useDefaultGateways: "All" },
  });
  assert.deepEqual([outcomeOf(result, "h/"), outcomeOf(result, "h/admin")], ["a/web", "500"]);
  const mislabeled = [{ ...guarded, filters: [{ ...rule.filters[0], externalAuth: {} }] }];
  assert.equal(
    outcomeOf(planWith({ HTTPRoute: { ...specs.HTTPRoute, rules: mislabeled } }), "h/admin"),
    "404",
  );
});

test("an invalid route or policy that restricts access fails closed", () => {
  const filters = [{ type: "ExternalAuth", requestHeaderModifier: {} }];
  const outcome = (overrides: object): string => {
    const rules = [{ matches: [{ path: { value: "/admin" } }], filters, backendRefs, ...overrides }];
    return outcomeOf(
      planWith({ HTTPRoute: { ...specs.HTTPRoute, rules } }, ...app("a/open", ["h/"])),
      "h/admin",
    );
  };
  const invalidRegex = { matches: [{ path: { type: "RegularExpression", value: "/admin(" } }] };
  assert.deepEqual([{}, { timeouts: 1 }, invalidRegex].map(outcome), ["500", "503", "503"]);
  assert.equal(outcomeOf(planWith({ BackendTLSPolicy: { targetRefs: { name: "web" } } }), "h/"), "500");
});
