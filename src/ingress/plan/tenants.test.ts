/**
 * Checks that a namespace cannot take the hostnames or capacity of another. Objects in namespace `a` count as older.
 */
import assert from "node:assert/strict";
import { test } from "node:test";
import type { KubeObject } from "#kube/kinds/object.ts";
import {
  parseSeniority,
  shareHostsAnnotation,
  shareWildcardAnnotation,
} from "#kube/contracts/host-claims.ts";
import { formatSeniority } from "../control/seniority-record.ts";
import { frameOf, gateway, gatewayClass, planAfter, planOf, route } from "./plan.test-support.ts";
import type { Plan } from "./plan.ts";
import { app, outcomeOf } from "./requests.test-support.ts";
import { problemsIn } from "./status.ts";

const secrets = ["a", "b"].map((namespace) => ({ kind: "Secret", metadata: { namespace, name: "tls" } }));

/** Plans each step in turn. A plan sees only the hostname claims that the previous plan stored. */
function afterSteps(...steps: KubeObject[][]): Plan {
  return steps.reduce(
    (last, objects) =>
      planAfter({ seniority: parseSeniority(formatSeniority(last.seniority)) }, ...objects, ...secrets),
    planOf(),
  );
}

function times<T>(count: number, create: (index: number) => T): T[] {
  return Array.from({ length: count }, (_, index) => create(index));
}

function tls(host: string): object {
  return { tls: [{ hosts: [host], secretName: "tls" }] };
}

test("an edit cannot take over a host, alias or wildcard, and a host is released when its owner is deleted", () => {
  const forms = [
    (key: string, host: string) => app(key, [`${host}/`], {}, tls(host)),
    (key: string, host: string) => app(key, [`${key[0]}/`], { "server-alias": host }, tls(host)),
  ];
  const [exact, wildcard] = ["www.shop.test", "*.shop.test"];
  for (const [held, requested] of [
    [exact, exact],
    [wildcard, wildcard],
    [wildcard, exact],
    [exact, wildcard],
  ] as const)
    for (const owner of forms.map((form) => form("b/shop", held)))
      for (const hijacker of forms.map((form) => form("a/old", requested))) {
        const both = [...hijacker, ...owner];
        const result = afterSteps(owner, both, both);
        assert.equal(outcomeOf(result, `${exact}/`, 443), "b/shop");
        assert.match(
          result.table.get(`sni 443 ${exact}`) ?? result.table.get(`sni 443 ${wildcard}`)!,
          /b\/tls/,
        );
        assert.match(afterSteps(owner, both, hijacker).table.get(`sni 443 ${requested}`)!, /a\/tls/);
      }
  const hostless = app("b/shop", ["/"]);
  assert.equal(outcomeOf(afterSteps(hostless, [...app("a/old", ["/"]), ...hostless]), "h/"), "b/shop");
});

test('the alias "*" does not replace the default certificate', () => {
  const owner = app("b/default", ["/"], {}, { tls: [{ secretName: "tls" }] });
  const aliased = app("a/old", ["h/"], { "server-alias": "*" }, tls("h"));
  const secret = { ...secrets[0]!, data: { "tls.crt": "h *" } };
  assert.match(afterSteps(owner, [...aliased, secret, ...owner]).table.get("sni 443 *")!, /b\/tls/);
});

test("names below a wildcard are served if they predate the recorded claims, or if the wildcard is shared", () => {
  const team = app("b/team", ["b.apps.test/"], {}, tls("*.apps.test"));
  const platform = (annotations = {}) => app("a/all", ["*.apps.test/"], annotations, tls("*.apps.test"));
  const [both, shared] = [[...platform(), ...team], platform({ [shareWildcardAnnotation]: "true" })];
  const sharedWith = (namespace: string) => {
    const owner = platform({ [shareHostsAnnotation]: namespace });
    return afterSteps(owner, [...owner, ...team]);
  };
  assert.notEqual(outcomeOf(sharedWith("c"), "b.apps.test/", 443), "b/team");
  for (const result of [afterSteps(both, both), afterSteps(shared, [...shared, ...team]), sharedWith("b")]) {
    assert.deepEqual(
      [outcomeOf(result, "b.apps.test/"), outcomeOf(result, "b.apps.test/", 443)],
      ["308", "b/team"],
    );
    assert.match(result.table.get("sni 443 b.apps.test")!, /b\/tls/);
  }
});

test("a later wildcard gives another namespace's host neither its certificate nor a redirect", () => {
  const shop = app("b/shop", ["www.shop.test/"]);
  const both = [...app("a/old", ["old/"], {}, tls("*.shop.test")), ...shop];
  const observe = (result: Plan) => [
    outcomeOf(result, "www.shop.test/"),
    result.table.get("sni 443 www.shop.test"),
  ];
  assert.deepEqual(observe(afterSteps(shop, both, both, both)), ["b/shop", '{"certificate":""}']);
  assert.deepEqual(observe(afterSteps(both, both)), ["308", undefined]);
});

test("editing an older route or Gateway does not displace the owner of a hostname", () => {
  const [shop, hijacker] = [app("b/shop", ["h/"]), route("HTTPRoute", "a", ["h"])];
  const shared = [gatewayClass, gateway("a", {})];
  assert.equal(outcomeOf(afterSteps(shop, [...shared, hijacker, ...shop]), "h/"), "b/shop");
  // Without a ReferenceGrant, the route in namespace `b` returns 500.
  const routed = [...shared, route("HTTPRoute", "b", ["h"])];
  assert.equal(outcomeOf(afterSteps(routed, [hijacker, ...routed]), "h/"), "500");
  const gateways = (listener: object) => [
    gatewayClass,
    gateway("a", listener),
    gateway("b", { hostname: "h" }),
  ];
  for (const listener of [{ hostname: "h" }, {}]) {
    const { objects } = afterSteps(gateways({ hostname: "old" }), gateways(listener));
    assert.deepEqual(
      objects.map(({ metadata }) => metadata.namespace),
      ["kube-system", "a"],
    );
  }
});

test("profiles, streams, ports and the record of hostnames are shared fairly", () => {
  const costly = (key: string, size: number) =>
    app(key, [`h${size}/`], { "proxy-body-size": String(size), "ssl-passthrough": "true" });
  const result = planOf(
    gatewayClass,
    gateway("a", ...times(120, (index) => ({ port: 8000 + index }))),
    gateway("b", { port: 9000 }),
    ...times(1001, (index) => costly(`a/i${index}`, index + 1)).flat(),
    ...costly("b/late", 5000),
  );
  const { ports } = frameOf(result);
  assert.deepEqual([outcomeOf(result, "h5000/", 443), outcomeOf(result, "h1001/", 443)], ["b/late", "503"]);
  assert.deepEqual([ports.at(-1)?.port, ports[1]?.streams.at(-1)?.hostname], [9000, "h5000"]);
  const flood = times(5000, (index) => [`${"x".repeat(240)}${index}`, ["a"]] as const);
  const record = formatSeniority(new Map<string, readonly string[]>([...flood, ["shop", ["b"]]]));
  assert.ok(record.length < 1 << 20 && parseSeniority(record).has("shop"));
});

test("an object is rejected if the cross product of its lists exceeds its budget", () => {
  const hosts = times(1000, (index) => `h${index}`);
  const paths = times(100, (index) => `h/${index}`);
  const large = route("HTTPRoute", "a", hosts.slice(0, 16));
  Object.assign(large["spec"] as object, { rules: [{ matches: times(64, () => ({})) }] });
  const clusters = [
    app("a/big", paths, { "server-alias": hosts.join() }),
    app("a/big", paths, { "x-forwarded-prefix": "/".repeat(100_000) }),
    app(
      "a/big",
      hosts.map((host) => `${host}/`),
      {},
      { tls: times(1000, () => ({ secretName: "tls" })) },
    ),
    [gatewayClass, gateway("a", ...times(64, (index) => ({ port: 8000 + index }))), large],
  ];
  for (const objects of clusters) {
    const { table, warnings, reports } = planOf(...objects);
    const problems = [
      ...warnings.map(({ problem }) => problem),
      ...reports.flatMap(({ status }) => problemsIn(status)),
    ];
    assert.deepEqual(
      problems.map(({ reason }) => reason),
      ["BudgetExceeded"],
    );
    assert.ok([...table.values()].join("").length < 20_000);
  }
});

test("many objects exhaust only the budget of their own namespace", () => {
  const heavy = (key: string) =>
    app(
      key,
      times(10, (index) => `${key.replace("/", ".")}/${index}`),
      { "x-forwarded-prefix": "/".repeat(100_000) },
    );
  const result = planOf(...times(10, (index) => heavy(`a/i${index}`)).flat(), ...heavy("b/late"));
  assert.deepEqual(
    ["a.i0/0", "a.i9/0", "b.late/0"].map((url) => outcomeOf(result, url)),
    ["a/i0", "503", "b/late"],
  );
});
