/** Tests set-ups that are common with ingress-nginx and Traefik, and that their mistakes fail closed. */
import assert from "node:assert/strict";
import { test } from "node:test";
import type { KubeObject } from "#kube/kinds/object.ts";
import { acmeAnnotation, ingressMetadata, sliceManager, traefikControllerName } from "../names.ts";
import { frameOf, planOf } from "./plan.test-support.ts";
import type { Plan } from "./plan.ts";
import { app, outcomeOf, readySlice } from "./requests.test-support.ts";

function named(kind: string, key: string, fields: object): KubeObject {
  const [namespace = "", name = ""] = key.split("/");
  return { kind, metadata: { namespace, name }, ...fields };
}

test("the class traefik is served, except with middlewares, TLS options or a private entry point", () => {
  const ingressClass = {
    kind: "IngressClass",
    metadata: { name: "traefik" },
    spec: { controller: traefikControllerName },
  };
  for (const [name, value, outcome] of [
    ["entrypoints", "lan, websecure", "a/app"],
    ["entrypoints", "lan", "503"],
    ["middlewares", "a-auth@kubernetescrd", "503"],
    ["tls.options", "a-mtls@kubernetescrd", "503"],
  ] as const) {
    const objects = app(
      "a/app",
      ["h/"],
      { [`traefik.ingress.kubernetes.io/router.${name}`]: value },
      { ingressClassName: "traefik" },
    );
    assert.equal(outcomeOf(planOf(ingressClass, ...objects), "h/"), outcome, value);
    assert.match(planOf(...objects).warnings[0]!.problem.message, /trivet enable compatibility-classes/);
  }
});

test("regular expressions are enabled by the same namespace or the host's owner", () => {
  const rule = "h/api/v[0-9]+";
  const api = app("b/api", [rule, "h/plain/path"]);
  const site = (key: string): KubeObject[] => app(key, ["h/(.*)"], { "use-regex": "true" });
  for (const [key, outcome] of Object.entries({
    "a/owner": "b/api",
    "c/guest": "c/guest",
    "b/site": "b/api",
  })) {
    const result = planOf(...api, ...site(key));
    assert.deepEqual([outcomeOf(result, "h/api/v2"), outcomeOf(result, "h/plain/paths")], [outcome, key]);
  }
  const canary = app("b/canary", [rule], { canary: "true", "canary-weight": "100" });
  assert.equal(outcomeOf(planOf(...api, ...site("b/site"), ...canary, readySlice), "h/api/v2"), "b/canary");
});

test("a regular expression that is longer than the ACME challenge path does not receive challenges", () => {
  const site = app(
    "a/site",
    ["h/((?!api|assets|static|favicon).*)"],
    { "use-regex": "true", [acmeAnnotation]: "true" },
    { tls: [{ hosts: ["h"], secretName: "pair" }] },
  );
  const result = planOf(...site, ...app("a/solver", ["h/.well-known/acme-challenge/own"]));
  assert.deepEqual(
    ["acme-challenge/token", "acme-challenge/own", "other"].map((path) =>
      outcomeOf(result, `h/.well-known/${path}`),
    ),
    ["200", "a/solver", "308"],
  );
});

test("an ExternalName is followed only to a Service of the cluster that the namespace may reach", () => {
  const planWith = (externalName: string, ...more: KubeObject[]): Plan =>
    planOf(
      app("b/alias", ["h/"], { "ssl-passthrough": "true", "ssl-redirect": "false" })[0]!,
      named("Service", "b/alias", { spec: { type: "ExternalName", externalName } }),
      readySlice,
      ...more,
    );
  const outcomes = (result: Plan): unknown[] => [
    outcomeOf(result, "h/"),
    frameOf(result).ports[1]!.streams[0]!.endpoints.length,
  ];
  for (const name of ["web.a.svc", "web.a.svc.cluster.local."])
    assert.deepEqual(outcomes(planWith(name)), ["a/web", 1], name);
  for (const name of ["localhost", "web.a", "web.a.svc.example.org", "alias.b.svc", "missing.a.svc"])
    assert.deepEqual(outcomes(planWith(name)), ["503", 0], name);
  const proxies = { ...readySlice, metadata: { labels: { [sliceManager.label]: sliceManager.value } } };
  for (const blocker of [proxies, named("NetworkPolicy", "a/closed", { spec: { podSelector: {} } })])
    assert.deepEqual(outcomes(planWith("web.a.svc", blocker)), ["503", 0]);
});

test("password maps and authentication headers that cannot be used close the Ingress", () => {
  const outcome = (annotations: Record<string, string>, data: object): string => {
    const objects = ["Secret", "ConfigMap"].flatMap((kind) =>
      ["a/x", "b/x"].map((key) => named(kind, key, { data })),
    );
    return outcomeOf(planOf(...app("a/app", ["h/"], annotations), ...objects), "h/");
  };
  const map = { "auth-type": "basic", "auth-secret": "x", "auth-secret-type": "auth-map" };
  assert.equal(outcome(map, { ann: "{SHA}x" }), "401");
  assert.equal(outcome({ ...map, "auth-secret": "b/x" }, { ann: "{SHA}x" }), "503");
  for (const data of [{}, { ann: "$2y$31$x" }, { ann: "x\nbob:$2y$31$x" }])
    assert.equal(outcome(map, data), "503");
  const headers = { "auth-url": "http://web.a.svc/", "auth-proxy-set-headers": "x" };
  assert.equal(outcome(headers, { Authorization: "a" }), "auth a/web /");
  for (const more of [map, { "auth-proxy-set-headers": "b/x" }, { "auth-request-redirect": "$pid" }])
    assert.equal(outcome({ ...headers, ...more }, { Authorization: "a" }), "503");
  for (const data of [
    { A: "a\r\nB: b" },
    { A: "$pid" },
    { A: "${host" },
    { Content_Length: "1" },
    { A: "a".repeat(9000) },
  ])
    assert.equal(outcome(headers, data), "503");
});

test("proxies are trusted only on request, and invalid settings are reported", () => {
  const planWith = (data: object): Plan => planOf({ kind: "ConfigMap", metadata: ingressMetadata, data });
  assert.ok(
    !planWith({ "use-forwarded-headers": "false", "proxy-real-ip-cidr": "::1" }).table.has("forwarding"),
  );
  const { table } = planWith({ "enable-real-ip": "True", "proxy-real-ip-cidr": "10.0.0.0/8,\n" });
  assert.deepEqual(JSON.parse(table.get("forwarding")!), {
    proxies: [["0a000000", "0affffff"]],
    header: "x-forwarded-for",
    trustsScheme: false,
  });
  for (const key of ["use-forwarded-headers", "proxy-real-ip-cidr", "forwarded-for-header"]) {
    const result = planWith({ "use-forwarded-headers": "true", [key]: "," });
    assert.match(result.table.get("forwarding")!, /"isInvalid":true/);
    assert.match(result.errors.join(), RegExp(key));
  }
});

test("satisfy, a host's regular expressions and ExternalName backends admit requests as in ingress-nginx", () => {
  const lan = "10.0.0.0/8";
  const objects = [
    named("Secret", "a/users", { data: { auth: "ann:{SHA}x" } }),
    ...app("a/either", ["either/"], {
      satisfy: "any",
      "allowlist-source-range": lan,
      "auth-secret": "users",
    }),
    ...app("a/site", ["h/(.*)"], { "use-regex": "true", "auth-secret": "users" }),
    ...app("a/api", ["h/api/v[0-9]+"]),
    app("b/alias", ["alias/"])[0]!,
    named("Service", "b/alias", { spec: { type: "ExternalName", externalName: "web.a.svc" } }),
  ];
  const outcomes = (result: Plan): string[] =>
    ["either/", "h/api/v2", "alias/"].map((url) => outcomeOf(result, url));
  assert.deepEqual(outcomes(planOf(...objects)), ["401", "a/api", "a/web"]);
});
