/**
 * Shows who may use each route that a control-plane node serves alongside the Kubernetes API, its etcd API and its
 * datastore port. The node runs in this process, and the requests are generated from the routes that it adds.
 */
import assert from "node:assert/strict";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import type { TestContext } from "node:test";
import { connect } from "node:tls";
import { RouteTable } from "#apiserver/server/routing/route-table.ts";
import { jsonClient } from "#apiserver/server/server.test-support.ts";
import { createCluster } from "#cluster/membership/join.ts";
import { callerWithRule, enrollCallers, issueCallers } from "#cluster/pki/callers.test-support.ts";
import { revokeNode } from "#cluster/pki/node-credentials.ts";
import { defaultSettings } from "#cluster/state/defaults.ts";
import { StaticFiles } from "#dashboard/server/files.ts";
import { PeerConnection, protocolVersion } from "#datastore/replica/peers/peer-connection.ts";
import { supportedFormats } from "#datastore/store/format.ts";
import { Lifecycle } from "#lib/async/lifecycle.ts";
import { systemClock } from "#lib/async/system-clock.ts";
import type { DeclaredRoute } from "#lib/base/http.ts";
import { freePort } from "#lib/testing/free-port.test-support.ts";
import { AccessLog, misspellingsOf, probedMethods, prober } from "#lib/testing/probes.test-support.ts";
import type { Credentials, Probe } from "#lib/testing/probes.test-support.ts";
import { silentLogger } from "#lib/testing/silent-logger.test-support.ts";
import { ReachabilityTracker } from "#network/liveness/reachability-tracker.ts";
import type { ControlPlaneContext } from "./components/context.ts";
import { startControllers } from "./components/controllers.ts";
import { startReboots } from "./components/reboots.ts";
import { openDatastore } from "./components/datastore.ts";
import { startControlPlane } from "./roles/control-plane.ts";
import { sourceFilesWith } from "./source-files.test-support.ts";

const host = "127.0.0.1";
const administrator = ["administrator"];
const nodes = ["worker", "other worker", "control-plane node"];
const clusterAdmins = [...administrator, "cluster-admin"];
/** "URL reader" may get every non-resource URL. */
const urlReaders = [...clusterAdmins, "URL reader"];
const users = [
  ...urlReaders,
  ...nodes,
  "user",
  "viewer",
  "namespace admin",
  "ServiceAccount",
  "worker's name",
];
/** "impersonator" is an administrator who impersonates "user". A removed node is refused everywhere. */
const anyone = [...users, "impersonator", "nobody", "witness"];

/** Whose requests reach each route's handler. */
const expectedAccess = {
  "POST /trivet/v1/join": anyone,
  "POST /trivet/v1/join/proof": anyone,
  "POST /trivet/v1/certificates/check-in": anyone,
  "POST /trivet/v1/certificates/epoch": anyone,
  "POST /trivet/v1/keys/box": anyone,

  "GET /trivet/v1/volume-secret": nodes,
  "POST /trivet/v1/certificates/review": [...nodes, ...administrator],
  "POST /trivet/v1/taints": [...nodes, ...administrator],
  "POST /trivet/v1/images/offer": [...nodes, ...administrator],
  "GET /trivet/v1/ingress": [...nodes, ...administrator],

  "GET /trivet/v1/audit-authors": administrator,
  "GET /trivet/v1/backup": administrator,
  "POST /trivet/v1/certificates/renew": administrator,
  "POST /trivet/v1/drill/*": administrator,
  "GET /trivet/v1/encryption": administrator,
  "GET,POST /trivet/v1/encryption/*": administrator,
  "POST /trivet/v1/images/approve": administrator,
  "POST /trivet/v1/images/remove": administrator,
  "GET,POST /trivet/v1/keys": administrator,
  "GET /trivet/v1/machines": administrator,
  "GET,DELETE /trivet/v1/nodes/*": administrator,
  "GET,PUT /trivet/v1/reboot": administrator,
  "GET,POST /trivet/v1/recovery": administrator,
  "GET,PUT,POST /trivet/v1/scheduled-backups": administrator,
  "GET,POST /trivet/v1/shared-tokens": administrator,
  "POST /trivet/v1/tokens": administrator,
  "POST /trivet/v1/tokens/chosen": administrator,
  "POST /trivet/v1/undo-history": administrator,
  "GET,POST,DELETE /trivet/v1/users": administrator,
  "POST /trivet/v1/voters": administrator,
  "GET,POST,PUT,DELETE /trivet/v1/*": administrator,

  "GET /trivet/v1/addons": urlReaders,
  "POST /trivet/v1/addons": clusterAdmins,
  "GET /trivet/v1/datastore-id": urlReaders,
  "POST /trivet/v1/registry/*": clusterAdmins,
  "GET /trivet/v1/status": urlReaders,
  "GET /metrics/controllers": urlReaders,
  "HEAD /metrics/controllers": clusterAdmins,
  "GET /metrics/scheduler": urlReaders,
  "HEAD /metrics/scheduler": clusterAdmins,
  "GET /debug/api_priority_and_fairness/*": urlReaders,
  "HEAD /debug/api_priority_and_fairness/*": clusterAdmins,

  "GET,HEAD /trivet/dashboard": anyone,
  "GET,HEAD /trivet/dashboard/*": anyone,
  "GET /trivet/dashboard/api/issuers": anyone,
  "GET,POST /trivet/dashboard/api/oidc": anyone,
  "GET /trivet/dashboard/api/metrics": users,
  "POST /trivet/dashboard/api/links": users,
  "GET /trivet/dashboard/api/load": users,
  "GET /trivet/dashboard/api/past": users,
  "POST /trivet/dashboard/api/undo": users,
  "GET /trivet/dashboard/api/pods": [...users, "impersonator"],
  "GET /trivet/dashboard/api/risks": users,
  "DELETE /trivet/dashboard/api/session": users,
  "GET /trivet/dashboard/api/usage/nodes": users,
  "GET /trivet/dashboard/api/usage/pods": users,
  "GET,POST,PUT,DELETE /api/trivet/shells/*": users,
};

const podReaders = [...clusterAdmins, ...nodes, "viewer"];
const nodeReaders = [...clusterAdmins, ...nodes];
const dashboard = (path: string): Probe => ({ method: "GET", path: `/trivet/dashboard/api/${path}` });

/** Who passes the checks of the handlers that also authorize the object of a request. */
const expectedObjectAccess: [Probe, string[]][] = [
  [
    { method: "POST", path: "/trivet/v1/taints", body: { node: "worker", set: [], remove: [] } },
    ["worker", ...administrator],
  ],
  [{ method: "GET", path: "/trivet/v1/volume-secret?id=elsewhere" }, []],
  [dashboard("metrics?of=api"), urlReaders],
  [dashboard("metrics?of=node/other"), nodeReaders],
  [dashboard("metrics?of=pod/shop/web"), [...podReaders, "namespace admin"]],
  [dashboard("metrics?of=pod/default/web"), podReaders],
  [dashboard("load"), nodeReaders],
  [dashboard("usage/nodes"), nodeReaders],
  [dashboard("usage/pods"), podReaders],
  [dashboard("usage/pods?namespace=shop"), [...podReaders, "namespace admin"]],
  [dashboard("pods"), podReaders],
  [dashboard("pods?namespace=shop"), [...podReaders, "namespace admin"]],
  [shellIn("shop"), [...clusterAdmins, "namespace admin"]],
  [shellIn("default"), clusterAdmins],
];

test("the routes of a control-plane node", async (t) => {
  const { routes, stacks, state, callers, credentials, ports, dataDir } = await startNode(t);

  await t.test("come from every file that adds one", () => {
    const missing = sourceFilesWith(/(?<!dispatcher)\.addRoute\(/).filter(
      (file) => !stacks.join().includes(file),
    );
    assert.deepEqual(missing, [], "start what adds these routes in startNode");
  });

  await t.test("serve only their declared callers, methods and paths", async () => {
    const log = new AccessLog();
    const strays = new Set<string>();
    for (const [caller, send] of Object.entries(callers)) {
      state.intercept = (route, method, path) => {
        log.add(route.path, method, caller);
        const isDeclared = route.path.endsWith("*")
          ? path.startsWith(route.path.slice(0, -1))
          : path === route.path;
        if (!isDeclared) strays.add(`${route.path} served ${path}`);
      };
      await Promise.all(
        [...routes.values()].map(async (route) => {
          for (const probe of probesOf(route)) await send(probe);
        }),
      );
    }
    assert.deepEqual(log.toTable(), AccessLog.expand(expectedAccess));
    assert.equal(new Set(Object.keys(expectedAccess).map((key) => key.split(" ")[1])).size, routes.size);
    assert.deepEqual([...strays], []);
  });

  state.intercept = undefined;

  await t.test("authorize the object of a request", async () => {
    for (const [probe, expected] of expectedObjectAccess) {
      const allowed = await admitted(callers, async (send) => ![401, 403].includes(await send(probe)));
      assert.deepEqual(allowed, expected.toSorted(), probe.path);
    }
  });

  await t.test(
    "never refuse a certificate review with 403, which a kubelet of capability 5 takes for acceptance",
    async () => {
      for (const [caller, send] of Object.entries(callers))
        if (caller !== "impersonator")
          assert.notEqual(
            await send({ method: "POST", path: "/trivet/v1/certificates/review" }),
            403,
            caller,
          );
    },
  );

  // These two ports decide in the TLS handshake, for all of their routes.
  await t.test("on the etcd API serve only clients of its own CA", async () => {
    const read = (name: string) => readFileSync(join(dataDir, "etcd", name), "utf8");
    const all = { ...credentials, "etcd client": { cert: read("client.crt"), key: read("client.key") } };
    const isServed = (each: Credentials) =>
      prober(
        t,
        { host, port: ports.etcd },
        each,
      )({ method: "GET", path: "/version" }).then(
        () => true,
        () => false,
      );
    assert.deepEqual(await admitted(all, isServed), ["etcd client"]);
  });

  await t.test("on the datastore port serve only holders of a peer certificate", async () => {
    assert.deepEqual(await admitted(credentials, (each) => hasHello(ports.peer, each)), ["witness"]);
  });
});

async function admitted<T>(
  callers: Record<string, T>,
  isAdmitted: (caller: T) => Promise<boolean>,
): Promise<string[]> {
  const names: string[] = [];
  for (const [name, caller] of Object.entries(callers)) if (await isAdmitted(caller)) names.push(name);
  return names.sort();
}

/** A member responds to every hello that it reads, even to one from another cluster. */
function hasHello(port: number, { cert, key }: Credentials): Promise<boolean> {
  const socket = connect({ host, port, cert, key, rejectUnauthorized: false });
  return new Promise<boolean>((resolve) => {
    const events = { onHello: () => resolve(true), onFrame() {}, onClose: () => resolve(false) };
    const connection = new PeerConnection(socket, events, supportedFormats);
    connection.sendHello({
      version: protocolVersion,
      clusterId: "other",
      id: 7,
      channel: "raft",
      formats: supportedFormats,
    });
  }).finally(() => socket.destroy());
}

function shellIn(namespace: string): Probe {
  return {
    method: "POST",
    path: `/api/trivet/shells/namespaces/${namespace}/pods/web/exec`,
    body: { container: "main" },
  };
}

function probesOf(route: DeclaredRoute): Probe[] {
  const path = route.path.replace("*", "x");
  const method = route.methods[0]!;
  return [
    ...probedMethods.map((each) => ({ method: each, path })),
    ...misspellingsOf(path, ["/trivet/v1/join"]).map((each) => ({ method, path: each })),
    { method, path: `${path}?watch=true`, upgrade: "websocket" },
  ];
}

/** While `state.intercept` is set, it is called in place of the routes' handlers. */
async function startNode(t: TestContext) {
  const routes = new Map<string, DeclaredRoute>();
  const stacks: string[] = [];
  const state: { intercept?: ((route: DeclaredRoute, method: string, path: string) => void) | undefined } =
    {};
  const add = Reflect.get(RouteTable.prototype, "add");
  t.mock.method(RouteTable.prototype, "add", function (this: RouteTable, route: DeclaredRoute) {
    routes.set(route.path, route);
    stacks.push(new Error("a route was added").stack!);
    return add.call(this, {
      ...route,
      async handler(request) {
        if (state.intercept === undefined) return route.handler(request);
        state.intercept(route, request.method, request.path);
        return { status: 200, headers: {}, body: new Uint8Array() };
      },
    });
  });
  // Compiling the page would take seconds.
  t.mock.method(StaticFiles.prototype, "version", async () => "1");

  const dataDir = mkdtempSync(join(tmpdir(), "trivet-routes-"));
  const lifecycle = new Lifecycle(silentLogger);
  t.after(async () => {
    await lifecycle.close();
    rmSync(dataDir, { recursive: true });
  });
  const ports = { api: 0, peer: await freePort(), agent: 0, etcd: await freePort() };
  const identity = await createCluster(
    { dataDir, name: "n1", address: host, failureDomain: "", ports },
    { ...defaultSettings, etcdApiPort: ports.etcd },
  );
  const { currentPki, opening } = await openDatastore(dataDir, identity, silentLogger, true);
  const replica = await opening;
  lifecycle.add("datastore", { close: () => replica.stop() });
  const machines = new ReachabilityTracker(systemClock, silentLogger);
  const context = {
    dataDir,
    identity,
    lifecycle,
    logger: silentLogger,
    replica,
    currentPki,
    machines,
    apiOnly: true,
    apiPort: 0,
  };
  const node = context as Partial<ControlPlaneContext> as ControlPlaneContext;
  const api = await startControlPlane(node);
  await startControllers(node, api);
  startReboots(node, api);
  const enabled = await jsonClient(api.server)("POST", "/trivet/v1/addons", {
    enable: ["dashboard", "image-sharing", "ingress"],
  });
  assert.equal(enabled.status, 200);

  const issued = await issueCallers(currentPki.pki.trust.settled);
  const credentials = {
    ...issued,
    ServiceAccount: await enrollCallers(api.server),
    "URL reader": await callerWithRule(api.server, "urls", { nonResourceURLs: ["*"], verbs: ["get"] }),
    impersonator: { ...issued.administrator, headers: { "impersonate-user": "user" } },
  };
  await revokeNode(replica.backend, "removed", systemClock.nowMs());
  const server = { host, port: api.listener.address.port };
  const callers = Object.fromEntries(
    Object.entries(credentials).map(([name, each]) => [name, prober(t, server, each)]),
  );
  return { routes, stacks, state, callers, credentials, ports, dataDir };
}
