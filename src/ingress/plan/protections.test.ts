/**
 * Checks that access control is either enforced or fails closed. Random clusters are compared with the same clusters
 * without access control.
 */
import assert from "node:assert/strict";
import { test } from "node:test";
import { SeededRandom } from "#sim/seeded-random.ts";
import { frameOf, planOf } from "./plan.test-support.ts";
import type { Plan } from "./plan.ts";
import { app, outcomeOf, readySlice } from "./requests.test-support.ts";

interface RandomIngress {
  key: string;
  rules: string[];
  routing: Record<string, string>;
  protection: Record<string, string> | undefined;
  spec: object;
}

const hosts = ["a.x.test", "a.x.test", "b.x.test", "*.x.test", ""];
const paths = ["/", "/", "/admin", "/admin=", "/admin/keys", "/sso", "/sso/auth=", "/ss"];
const expressions = ["/(admin|sso)(/|$)(.*)", "/ADM.*", "/s+o/(.*)", "/(?!sso)(.*)"];
const urls = ["a.x.test", "b.x.test", "c.x.test", "alias.test", "other.test"].flatMap((host) =>
  ["/", "/admin", "/admin/keys/1", "/administer", "/sso/auth"].map((path) => host + path),
);
const routings: Record<string, string>[] = [
  {},
  {},
  { "use-regex": "true" },
  { "rewrite-target": "/$1" },
  { "server-alias": "alias.test" },
  { "ssl-passthrough": "true", "ssl-redirect": "false" },
  { canary: "true", "canary-weight": "100" },
  { "proxy-body-size": "1m" },
];
const authUrl = "a.x.test/sso/auth";
/** None of these allows the client of `outcomeOf`. They are valid, invalid, not implemented or over budget. */
const protections: Record<string, string>[] = [
  { "allowlist-source-range": "10.0.0.0/8" },
  { "denylist-source-range": "192.0.2.0/33" },
  { "ingress.kubernetes.io/whitelist-source-range": "10.0.0.0/8" },
  { "auth-type": "basic", "auth-secret": "users" },
  { satisfy: "any", "allowlist-source-range": "10.0.0.0/8" },
  { satisfy: "any", "allowlist-source-range": "10.0.0.0/8", "auth-secret": "users" },
  { "auth-url": `http://${authUrl}`, "auth-proxy-set-headers": "missing" },
  { "auth-type": "digest", "auth-secret": "users" },
  { "auth-url": `http://${authUrl}` },
  { "auth-url": `http://${authUrl}` },
  { "ingress.kubernetes.io/auth-url": `http://${authUrl}` },
  { "auth-url": "http://web.isolated.svc/" },
  { "auth-url": "http://10.42.0.5/" },
  { "auth-tls-secret": "ca" },
  { "configuration-snippet": "allow 10.0.0.0/8; deny all;" },
  { "configuration-snippet": "auth_request /check;" },
  { "server-snippet": "location / { return 403; }" },
  { "server-snippet": "deny all" },
  { "konghq.com/plugins": "key" },
  { "allowlist-source-range": "10.0.0.0/8", "x-forwarded-prefix": "/".repeat(2 << 20) },
];
const fixedObjects = [
  readySlice,
  { kind: "Secret", metadata: { namespace: "a", name: "users" }, data: { auth: "ann:{SHA}x" } },
  { kind: "NetworkPolicy", metadata: { namespace: "isolated", name: "all" }, spec: { podSelector: {} } },
  app("isolated/web", [])[1]!,
];

test("no request for a protected path reaches a backend of its namespace unchecked", () => {
  const seen = new Set<string>();
  for (let seed = 1; seed <= Number(process.env["FUZZ_RUNS"] ?? 400); seed++) {
    const cluster = randomCluster(new SeededRandom(seed));
    const [open, guarded] = [planWith(cluster, false), planWith(cluster, true)];
    for (const { hostname, endpoints } of frameOf(guarded).ports[1]!.streams) {
      const owner = guarded.seniority.get(hostname)?.[0];
      const site = open.table.get(`site 443 ${hostname}`) ?? "";
      const bypassed = cluster.filter(
        ({ key, protection, routing }) =>
          protection && !routing["canary"] && key[0] === owner && site.includes(key),
      );
      assert.ok(
        endpoints.length === 0 || bypassed.length === 0,
        `seed ${seed}: ${hostname} is passed through`,
      );
    }
    for (const url of urls)
      for (const port of [80, 443]) {
        const [intended, outcome] = [outcomeOf(open, url, port), outcomeOf(guarded, url, port)];
        const context = `seed ${seed}: ${url} on ${port} is for ${intended}, but results in ${outcome}`;
        assert.ok(!cluster.some(({ key, protection }) => protection && key === outcome), context);
        if (outcome.startsWith("auth"))
          assert.equal(outcome.split(" ")[1], outcomeOf(guarded, authUrl), context);
        const ingress = cluster.find(({ key }) => key === intended);
        // If a canary is rejected, its requests go to the main Ingress.
        if (!ingress?.protection || ingress.routing["canary"]) continue;
        seen.add(outcome.split(/[ /]/)[0]!);
        assert.ok(/^(40[13]|auth)/.test(outcome) || guarded.closed.size > 0, context);
        assert.ok(!outcome.startsWith(intended.slice(0, 2)), context);
      }
  }
  assert.deepEqual(new Set(["401", "403", "503", "auth"]).difference(seen), new Set());
});

function randomCluster(random: SeededRandom): RandomIngress[] {
  const cluster = Array.from({ length: 2 + random.integer(5) }, (_, index) => {
    const routing = random.pick(routings)!;
    const usesRegex = "use-regex" in routing || "rewrite-target" in routing;
    const rule = (): string =>
      random.pick(hosts)! + random.pick(usesRegex ? [...paths, ...expressions] : paths)!;
    const defaultBackend = { service: { name: `i${index}`, port: { number: 80 } } };
    return {
      key: `${random.chance(0.7) ? "a" : "b"}/i${index}`,
      rules: Array.from({ length: 1 + random.integer(2) }, rule),
      routing,
      protection: random.chance(0.5) ? random.pick(protections) : undefined,
      spec: random.chance(0.15) ? { defaultBackend } : {},
    };
  });
  return cluster.sort((a, b) => (a.key < b.key ? -1 : 1));
}

function planWith(cluster: RandomIngress[], isProtected: boolean): Plan {
  const objects = cluster.flatMap(({ key, rules, routing, protection, spec }) =>
    app(key, rules, { ...routing, ...(isProtected && protection) }, spec),
  );
  return planOf(...objects, ...fixedObjects);
}
