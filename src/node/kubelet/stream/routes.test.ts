/** Shows who may use each route of the kubelet API. A real API server answers the kubelet's reviews. */
import assert from "node:assert/strict";
import { test } from "node:test";
import type { TestContext } from "node:test";
import { testServer } from "#apiserver/server/server.test-support.ts";
import { createAuthorities } from "#cluster/pki/authorities.ts";
import { callerWithRule, enrollCallers, issueCallers } from "#cluster/pki/callers.test-support.ts";
import { NodeConnections } from "#cluster/pki/node-connections.ts";
import { revokeNode } from "#cluster/pki/node-credentials.ts";
import { createClient } from "#kube/client/client.ts";
import { trivetNodesGroup } from "#kube/contracts/node-identity.ts";
import { systemClock } from "#lib/async/system-clock.ts";
import { MemoryBackend } from "#lib/backend/memory-backend.ts";
import { AccessLog, misspellingsOf, probedMethods, prober } from "#lib/testing/probes.test-support.ts";
import type { Credentials, Probe } from "#lib/testing/probes.test-support.ts";
import { silentLogger } from "#lib/testing/silent-logger.test-support.ts";
import { defaultSettings } from "#node/config/settings.ts";
import { upgradeProtocol } from "#ops/upgrade/endpoint.ts";
import { transferProtocol, volumeStreams } from "#storage/backup/on-demand.ts";
import { nodeStorage } from "#storage/local/node/on-demand.ts";
import type { AgentContext } from "../context.ts";
import { kubeletRoutes } from "./routes.ts";
import type { KubeletRoute, Sources } from "./routes.ts";
import { serveRoutes } from "./server.ts";

/** Each of these callers has only this verb on this subresource of the kubelet's Node. */
const permissions = [
  ...["proxy", "pods", "configz", "healthz", "stats", "metrics", "log", "checkpoint"].map(
    (each) => `get ${each}`,
  ),
  "create proxy",
  "create checkpoint",
];
const admins = ["administrator", "cluster-admin"];
const nodes = ["worker", "other worker", "control-plane node"];
const others = [
  "nobody",
  "witness",
  "user",
  "viewer",
  "namespace admin",
  "ServiceAccount",
  "worker's name",
  "elsewhere",
];

/** Whose requests reach each route's handler. The kubelet is that of "worker". */
const expectedAccess = {
  "GET,HEAD /pods": [...admins, "get pods", "get proxy"],
  "GET,HEAD /runningpods": [...admins, "get pods", "get proxy"],
  "GET,HEAD /configz": [...admins, "get configz", "get proxy"],
  "GET,HEAD /healthz": [...admins, "get healthz", "get proxy"],
  "GET,HEAD /devices": [...admins, "get proxy"],
  "GET,HEAD /stats": [...admins, "get stats"],
  "GET,HEAD /metrics": [...admins, "get metrics"],
  "GET,HEAD /logs": [...admins, "get log"],
  "GET,HEAD /containerLogs": [...admins, "get proxy"],
  "POST /checkpoint": [...admins, "create checkpoint"],
  "POST /run": [...admins, "create proxy"],
  "POST /storage": [...admins, "create proxy"],
  "GET /exec upgrade": [...admins, "create proxy"],
  "POST /exec upgrade": [...admins, "create proxy"],
  "GET /attach upgrade": [...admins, "create proxy"],
  "POST /attach upgrade": [...admins, "create proxy"],
  "GET /portForward upgrade": [...admins, "create proxy"],
  "POST /portForward upgrade": [...admins, "create proxy"],
  [`POST ${transferProtocol} upgrade`]: [...admins, "create proxy"],
  "GET /images/blobs": nodes,
  "GET,POST /images": ["worker"],
  // `acceptUpgrade` verifies the certificate, and has its own test.
  [`GET,POST ${upgradeProtocol} upgrade`]: [...admins, ...nodes, ...others, ...permissions],
  "GET,HEAD unknown": [...admins, "get proxy"],
};

test("each route serves only its declared callers and methods, however the path is spelled", async (t) => {
  const { routes, callers, state } = await startKubelet(t);
  const log = new AccessLog();
  for (const [caller, send] of Object.entries(callers)) {
    state.onServed = (route, method) => log.add(route, method, caller);
    await Promise.all(
      routes.map(async (route) => {
        for (const probe of probesOf(route)) await send(probe);
      }),
    );
  }
  assert.deepEqual(log.toTable(), AccessLog.expand(expectedAccess));
  assert.equal(new Set(Object.keys(expectedAccess).map((key) => key.split(" ")[1])).size, routes.length);

  const served: string[] = [];
  state.onServed = (route) => served.push(route);
  const relayed = { method: "POST", upgrade: transferProtocol };
  for (const path of ["/exec/shop/web/main", "/exec/shop/web/../../..", "/?command=sh"])
    await callers["administrator"]!({ ...relayed, path });
  assert.deepEqual(served, ["/exec upgrade"], "a relayed session must not open a volume transfer");
});

function probesOf({ path: prefix, protocol, methods, upgrade: accept }: KubeletRoute): Probe[] {
  const path = protocol === undefined ? `${prefix}/shop/web/main` : prefix;
  const upgrade = accept && (protocol ?? "websocket");
  const method = methods[0]!;
  return [
    ...probedMethods.map((each) => ({ method: each, path, upgrade })),
    ...misspellingsOf(prefix || "/x", ["/metrics", "/images/blobs"]).map((each) => ({
      method,
      path: each,
      upgrade,
    })),
    { method, path, upgrade: upgrade === undefined ? "websocket" : undefined },
  ];
}

/** Serves the real routes, whose handlers are replaced with calls of `state.onServed`. */
async function startKubelet(t: TestContext) {
  const backend = new MemoryBackend();
  const api = testServer({ backend });
  const connections = new NodeConnections(backend);
  t.after(() => Promise.all([api.close(), connections.close()]));
  const authorities = await createAuthorities();
  const issued = await issueCallers(authorities);
  const credentials: Record<string, Credentials> = { ...issued, ServiceAccount: await enrollCallers(api) };
  const rule = (verb: string, resource: string, node: string) => ({
    apiGroups: [""],
    verbs: [verb],
    resources: [resource],
    resourceNames: [node],
  });
  for (const name of permissions) {
    const [verb = "", subresource] = name.split(" ");
    credentials[name] = await callerWithRule(
      api,
      `${verb}-${subresource}`,
      rule(verb, `nodes/${subresource}`, "worker"),
    );
  }
  credentials["elsewhere"] = await callerWithRule(api, "elsewhere", rule("*", "*", "other"));
  await revokeNode(backend, "removed", systemClock.nowMs());

  const user = { name: "system:node:worker", groups: ["system:nodes", trivetNodesGroup] };
  const client = createClient({ transport: api.handler, userAgent: "kubelet", user });
  const context = {
    client,
    clock: systemClock,
    logger: silentLogger,
    settings: { current: defaultSettings },
  } as unknown as AgentContext;
  const unused = () => assert.fail("the handlers are replaced");
  const sources: Partial<Sources> = {
    calls: nodeStorage("/nonexistent", silentLogger, unused).calls,
    streams: volumeStreams(unused, silentLogger),
    guest: { protocol: upgradeProtocol, accept: unused },
    images: { sendBlob: unused, runCommand: unused },
  };
  const state = { onServed(_route: string, _method: string): void {} };
  const routes = kubeletRoutes(context, sources as Sources).map((route): KubeletRoute => {
    const name = route.protocol ?? (route.path || "unknown");
    const recorded = { ...route };
    if (route.serve)
      recorded.serve = (_url, { method }, response) => {
        state.onServed(name, method!);
        response.end();
      };
    if (route.upgrade)
      recorded.upgrade = (_url, { request, socket }) => {
        state.onServed(`${name} upgrade`, request.method!);
        socket.end("HTTP/1.1 204 No Content\r\nConnection: close\r\n\r\n");
      };
    return recorded;
  });
  const host = "127.0.0.1";
  const { cert, key } = issued.worker as { cert: string; key: string };
  const options = {
    host,
    port: 0,
    cert,
    key,
    clientCa: authorities.cluster.certificate,
    verifyNode: connections.verify,
  };
  const server = await serveRoutes(
    context,
    options,
    { nodeName: "worker", whenPodsKnown: async () => {} },
    routes,
  );
  t.after(() => server.close());
  const callers = Object.fromEntries(
    Object.entries(credentials).map(([name, each]) => [name, prober(t, { host, port: server.port }, each)]),
  );
  return { routes, callers, state };
}
