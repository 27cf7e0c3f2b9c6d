import assert from "node:assert/strict";
import { createServer } from "node:net";
import { test } from "node:test";
import type { Client } from "#kube/client/types.ts";
import { listenOnFreePort } from "#lib/testing/free-port.test-support.ts";
import { make, snapshot } from "#migration/plan/objects.test-support.ts";
import { planMigration } from "#migration/plan/planner.ts";
import { findDifferences, formatDifference, restrictedPorts } from "./differences.ts";
import { observe } from "./observe.ts";
import { planProbes } from "./probes.ts";
import type { Probe } from "./observation.ts";
import { routesOf } from "./routes.ts";

const subjects = (probes: Probe[]) =>
  probes.map((probe) => formatDifference({ probe, result: "", after: "" }).replace(":  -> ", ""));

test("each rule gives one request, whatever its patterns", () => {
  const paths = ["/app(/|$)(.*)", "/.well-known/x", "/files/.*", undefined].map((path) => ({ path }));
  const match = "(Host(`a.test`, `b.test`) || Host(`bad host`)) && PathPrefix(`/admin`)";
  const routes = routesOf([
    make("Ingress a/web", { spec: { rules: [{ host: "*.web.test", http: { paths } }], defaultBackend: {} } }),
    make("IngressRoute.traefik.io a/admin", { spec: { routes: [{ match }] } }),
    make("HTTPRoute.gateway.networking.k8s.io a/api", { spec: { hostnames: ["api.test"], rules: [{}, {}] } }),
  ]);
  assert.deepEqual(
    routes.map(({ host, path }) => host + path),
    [
      ...["/app", "/.well-known/x", "/files/", "/"].map((path) => `trivet-probe.web.test${path}`),
      "trivet-probe.invalid/",
      "a.test/admin",
      "b.test/admin",
      "api.test/",
    ],
  );
});

test("probes go only to the nodes and load balancers, and routes can be left out", () => {
  const source = snapshot(
    make("Node old", { status: { addresses: [{ type: "InternalIP", address: "192.0.2.1" }] } }),
    make("Service a/db", {
      spec: {
        type: "LoadBalancer",
        ports: [
          { port: 5432, nodePort: 30432 },
          { port: 53, protocol: "UDP" },
        ],
      },
      status: { loadBalancer: { ingress: [{ ip: "192.0.2.20" }, { ip: "192.0.2.1" }] } },
    }),
    make("Ingress a/web", {
      spec: { rules: [{ host: "web.test" }] },
      status: { loadBalancer: { ingress: [{ ip: "203.0.113.9" }] } },
    }),
    make("ServiceAccount a/bot"),
    make("Role a/bot", { rules: [{ verbs: ["get"], apiGroups: [""], resources: ["pods/log"] }] }),
    make("RoleBinding a/bot", {
      roleRef: { kind: "Role", name: "bot" },
      subjects: [{ kind: "ServiceAccount", name: "bot" }],
    }),
  );
  const probesWith = (checksRoutes: boolean) =>
    subjects(planProbes(source, planMigration({ source }), { isSameMachine: true, checksRoutes }));
  const without = probesWith(false);
  assert.deepEqual(
    without.toSorted(),
    [
      ...[30432, 5432, 80, 443].flatMap((port) => [
        `port ${port} on the nodes (IPv4)`,
        `port ${port} on loopback`,
      ]),
      "port 5432 on 192.0.2.20",
      ...["db.a.svc.cluster.local", "old", "web.test"].map((name) => `DNS name ${name}`),
      "ServiceAccount a/bot, get pods/log in a",
    ].toSorted(),
  );
  assert.deepEqual(
    probesWith(true).filter((each) => !without.includes(each)),
    ["http://web.test/", "https://web.test/", "certificate of web.test"].map(
      (each) => `${each} on the nodes (IPv4)`,
    ),
  );
});

test("a port stays closed only while something that the source refused differs", () => {
  const rows: [Probe, string, string][] = [
    [{ kind: "route", place: "IPv4", url: "http://web.test/admin" }, "403", "200"],
    [{ kind: "route", place: "IPv4", url: "https://web.test/" }, "200", "503"],
    [{ kind: "route", place: "IPv4", url: "https://web.test/me" }, "302 to /login", "302 to /login"],
    [{ kind: "port", place: "IPv4", port: 5432 }, "closed", "open"],
    [{ kind: "port", place: "IPv4", port: 30080 }, "open", "closed"],
    [{ kind: "port", place: "loopback", port: 30081 }, "closed", "open"],
  ];
  const before = rows.map(([probe, result]) => ({ probe, result }));
  const differences = findDifferences(
    before,
    rows.map(([probe, , result]) => ({ probe, result })),
  );
  assert.deepEqual(restrictedPorts(before), [80, 443, 5432]);
  assert.deepEqual(restrictedPorts(differences), [80, 5432]);
  assert.equal(differences.length, 5);
  assert.equal(formatDifference(differences[0]!), "http://web.test/admin on the nodes (IPv4): 403 -> 200");
  assert.equal(findDifferences(before, []).length, rows.length);
});

test("a port is observed as open or closed, on an address and on loopback", async () => {
  const server = createServer((socket) => socket.destroy());
  const port = await listenOnFreePort(server);
  // More closed ports than are probed at a time come first, so that a failure must not end the rest.
  const probes = [...Array<number>(40).fill(1), port].flatMap((each) =>
    ["IPv4", "loopback"].map((place): Probe => ({ kind: "port", place, port: each })),
  );
  const vantage = {
    client: {} as Client,
    host: { name: "here" },
    dnsAddress: undefined,
    addressesOf: () => ["127.0.0.1"],
  };
  const results = async () => (await observe(probes, vantage)).slice(-2).map(({ result }) => result);
  assert.deepEqual(await results().finally(() => server.close()), ["open", "open"]);
  assert.deepEqual(await results(), ["closed", "closed"]);
});
