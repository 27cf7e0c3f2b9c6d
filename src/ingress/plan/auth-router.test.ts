import assert from "node:assert/strict";
import { test } from "node:test";
import type { KubeObject } from "#kube/kinds/object.ts";
import { SeededRandom } from "#sim/seeded-random.ts";
import { boundedMatch, UndecidedError } from "./bounded-regex.ts";
import { gateway, gatewayClass, planOf, route } from "./plan.test-support.ts";
import { app, outcomeOf, readySlice } from "./requests.test-support.ts";

const sameHostUrl = "http://$host/sso/auth";
const regex = { "use-regex": "true" };

function authOutcome(url: string, ...others: KubeObject[][]): string {
  return outcomeOf(planOf(...app("a/app", ["h/"], { "auth-url": url }), ...others.flat(), readySlice), "h/");
}

test("an auth-url is routed like a client's request", () => {
  const sso = app("a/sso", ["h/sso"]);
  const routes = [
    [app("a/sso", ["h/SSO"], regex)],
    [sso, app("a/near", ["h/sso/au", "h/sso/="])],
    [app("a/sso", ["h/sso/auth="]), app("a/long", ["h/sso/auth(.*)"], regex)],
    [app("a/sso", ["h/sso"], { "force-ssl-redirect": "true" })],
    [app("a/sso", ["other/sso"], { "server-alias": "h" })],
    [app("a/main", ["h/sso"]), app("a/sso", ["h/sso"], { canary: "true", "canary-weight": "100" })],
    [app("a/sso", ["h/sso"], { "server-snippet": "location /metrics { deny all; }" })],
  ];
  for (const each of routes) assert.equal(authOutcome(sameHostUrl, ...each), "auth a/sso /sso/auth");
  assert.equal(
    authOutcome(`${sameHostUrl}?u=$uri`, app("a/sso", ["h/sso(/|$)(.*)"], { "rewrite-target": "/$2" })),
    "auth a/sso /auth?u=$uri",
  );
  assert.equal(authOutcome("http://H/sso$request_uri", sso), "auth a/sso /sso$request_uri");
  assert.equal(authOutcome(sameHostUrl, app("b/sso", ["h/sso"])), "auth b/sso /sso/auth");
  assert.equal(authOutcome("http://x.w.test/", app("b/sso", ["*.w.test/"])), "auth b/sso /");
  assert.equal(
    authOutcome("http://s/", [gatewayClass, gateway("a", {}), route("HTTPRoute", "a", ["s"])]),
    "auth a/web /",
  );
  assert.equal(
    authOutcome("https://s/", app("b/sso", ["s/"], { "ssl-passthrough": "true" })),
    "auth stream 443 s /",
  );
  assert.equal(
    authOutcome("http://s/", app("b/sso", ["s/"], { "allowlist-source-range": "10.0.0.0/8" })),
    "403",
  );
});

test("an Ingress fails closed if the route of its auth-url is missing, protected or uncertain", () => {
  const sso = app("a/sso", ["h/sso"]);
  const outcomes = [
    authOutcome(sameHostUrl),
    authOutcome(sameHostUrl, sso, app("b/hijacker", ["h/sso/auth="])),
    authOutcome(sameHostUrl, app("a/sso", ["h/sso"], { "permanent-redirect": "/" })),
    authOutcome(
      sameHostUrl,
      app("a/sso", ["h/sso"], { "configuration-snippet": "location /sso/a { return 403; }" }),
    ),
    authOutcome(sameHostUrl, sso, app("a/odd", ["h/(s)\\1o/.*"], regex)),
    authOutcome("http://h:81/sso", sso),
    authOutcome("http://h/sso/%2e%2e/x", sso),
    authOutcome("http://h/sso$request_uri", sso, app("a/deep", ["h/sso/x"])),
    ...["outside.test", "10.42.0.5", "web", "web.a"].map((host) =>
      authOutcome(`http://${host}/`, app("a/all", ["/"])),
    ),
  ];
  assert.deepEqual(
    outcomes,
    outcomes.map(() => "503"),
  );
});

test("a Service in another namespace is called only if its NetworkPolicies allow the whole calling namespace", () => {
  const containers = [{ ports: [{ name: "web", containerPort: 8080 }] }];
  const pod = {
    kind: "Pod",
    metadata: { namespace: "b", name: "pod", labels: { app: "sso" } },
    spec: { containers },
  };
  const namespace = { kind: "Namespace", metadata: { name: "a", labels: { team: "a" } } };
  const isCalled = (spec: object, pods: KubeObject[] = [pod]): boolean => {
    const policy = { kind: "NetworkPolicy", metadata: { namespace: "b", name: "p" }, spec };
    return authOutcome("http://sso.b.svc/", app("b/sso", ["s/"]), [namespace, policy, ...pods]) !== "503";
  };
  const from = (peer: object) => ({ ingress: [{ from: [peer] }] });
  const to = (port: object) => ({ ingress: [{ ports: [port] }] });
  const unrelated = { podSelector: { matchLabels: { role: "db" } } };
  const allowing = [
    unrelated,
    { policyTypes: ["Egress"] },
    from({ namespaceSelector: { matchLabels: { team: "a" } } }),
    from({ ipBlock: { cidr: "0.0.0.0/0" } }),
    to({ port: "web" }),
    to({ port: 8000, endPort: 9000 }),
  ];
  const denying = [
    {},
    { podSelector: { matchLabels: { app: "sso" } } },
    from({ podSelector: {} }),
    from({ namespaceSelector: {}, ...unrelated }),
    from({ ipBlock: { cidr: "192.0.2.0/24" } }),
    to({ port: 80 }),
    to({ protocol: "UDP" }),
  ];
  assert.deepEqual(
    [...allowing, ...denying].filter((each) => isCalled(each)),
    allowing,
  );
  assert.equal(isCalled(unrelated, []), false);
  const initContainers = [{ ...containers[0], restartPolicy: "Always" }];
  assert.equal(isCalled(to({ port: "web" }), [{ ...pod, spec: { containers: [], initContainers } }]), true);
});

test("the bounded matcher agrees with JavaScript's, and gives up instead of hanging", () => {
  const random = new SeededRandom(1);
  const terms = [
    "a",
    "/",
    ".*",
    "[^/]+",
    "(a|ab)",
    "(/|$)",
    "(.*?)",
    "(?!b)",
    "(?:ab)*",
    "\\w{1,2}",
    "(b)?",
    "$",
    "|",
  ];
  const randomText = (parts: string[]): string =>
    Array.from({ length: random.integer(6) }, () => random.pick(parts)).join("");
  for (let run = 0; run < 3000; run++) {
    const [source, text] = [randomText(terms), randomText(["a", "B", "/"])];
    const expected = RegExp(source, "siy")
      .exec(text)
      ?.map((each: string | undefined) => each ?? "");
    assert.deepEqual(boundedMatch(`(?i)${source}`, text, { left: 1e5 }), expected, `${source} on ${text}`);
  }
  for (const source of ["(a+)+b", "(".repeat(10_000), "(){999999}", "a*+"])
    assert.throws(() => boundedMatch(source, "a".repeat(40), { left: 50_000 }), UndecidedError);
});
