/** Tests add-on hosts that share one cluster, using the real API server on the in-memory backend. */
import assert from "node:assert/strict";
import { generateKeyPairSync } from "node:crypto";
import { createServer } from "node:http";
import { connect } from "node:net";
import { test } from "node:test";
import type { TestContext } from "node:test";
import { clockWithFastTimers } from "#lib/testing/clocks.test-support.ts";
import { listenOnFreePort } from "#lib/testing/free-port.test-support.ts";
import { silentLogger } from "#lib/testing/silent-logger.test-support.ts";
import { builtInAddon } from "./addon.ts";
import { createApiServer } from "#apiserver/server/server.ts";
import type { ApiServer } from "#apiserver/server/server.ts";
import type { HttpHandler } from "#lib/base/http.ts";
import { MemoryBackend } from "#lib/backend/memory-backend.ts";
import { until } from "#lib/testing/until.test-support.ts";
import { createClient } from "#kube/client/client.ts";
import { systemRandom } from "#lib/async/system-clock.ts";
import type { ApiClient } from "#kube/client/types.ts";
import { allKinds } from "#kube/kinds/all.ts";
import type { KubeObject } from "#kube/kinds/object.ts";
import type { Addon } from "./addon.ts";
import { AddonHost } from "./host.ts";
import { applyObjects, deleteObjects } from "./objects.ts";
import { metricsAddon } from "#addons/metrics/metrics.ts";
import { addonRoute, addonsPath } from "./route.ts";

const fastClock = clockWithFastTimers(100);
const configMaps = { group: "", version: "v1", plural: "configmaps" };
const nodes = { group: "", version: "v1", plural: "nodes" };

interface TestCluster {
  api: ApiServer;
  client: ApiClient;
  host(...catalogue: Addon[]): AddonHost;
}

async function start(context: TestContext, agentPort = 0): Promise<TestCluster> {
  const { privateKey } = generateKeyPairSync("ec", { namedCurve: "P-256" });
  const backend = new MemoryBackend();
  const api = createApiServer({
    backend,
    kinds: allKinds,
    clock: fastClock,
    random: systemRandom,
    logger: silentLogger,
    serviceCidr: "10.96.0.0/16",
    serviceAccounts: {
      issuer: "https://test",
      privateKey: privateKey.export({ type: "pkcs8", format: "pem" }).toString(),
    },
    agentDialer: { dial: async () => ({ socket: connect(agentPort, "127.0.0.1"), host: "agent" }) },
  });
  const user = { name: "admin", groups: ["system:masters", "system:authenticated"] };
  const client = createClient({
    transport: (request) => api.handler({ ...request, user }),
    userAgent: "test",
  });
  await api.ready();
  const hosts: AddonHost[] = [];
  context.after(async () => {
    for (const each of hosts) await each.close();
    await api.close();
    await backend.close();
  });
  return {
    api,
    client,
    host(...catalogue) {
      const host = new AddonHost({
        catalogue,
        client,
        clock: fastClock,
        logger: silentLogger,
        addRoute: (route) => api.addRoute(route),
        addResources: (resources) => api.addResources(resources),
      });
      hosts.push(host);
      return host;
    },
  };
}

/** An add-on that records its starts and stops. Its first `failures` starts fail. */
function recordingAddon(name: string, events: string[], failures = 0): Addon {
  return {
    name,
    description: name,
    requires: [],
    objects: [
      { apiVersion: "v1", kind: "ConfigMap", metadata: { name: `of-${name}`, namespace: "default" } },
    ],
    nextSteps: (url) => [`see ${url}`],
    async start() {
      if (failures-- > 0) throw new Error("not yet");
      events.push(`${name} started`);
      return {
        close: async () => {
          events.push(`${name} stopped`);
        },
      };
    },
  };
}

test("an add-on runs on every node while it is enabled", async (context) => {
  const cluster = await start(context);
  const [firstEvents, secondEvents] = [[], []] as [string[], string[]];
  const first = cluster.host(recordingAddon("a", firstEvents));
  cluster.host(recordingAddon("a", secondEvents));
  const [state] = await first.switch({ enable: ["a"], disable: [] });
  assert.deepEqual([state?.enabled, state?.running, state?.error], [true, true, undefined]);
  await until(() => secondEvents.length === 1, "the add-on to start");
  const object = await cluster.client.get<KubeObject>(configMaps, "default", "of-a");
  assert.equal(object.metadata.name, "of-a");

  await first.switch({ enable: [], disable: ["a"] });
  await until(() => secondEvents.length === 2, "the add-on to stop");
  assert.deepEqual(
    [firstEvents, secondEvents],
    [
      ["a started", "a stopped"],
      ["a started", "a stopped"],
    ],
  );
  await assert.rejects(cluster.client.get(configMaps, "default", "of-a"), /not found/);
});

test("an add-on stays enabled when a node stops, and starts again after a restart", async (context) => {
  const cluster = await start(context);
  const before: string[] = [];
  const first = cluster.host(recordingAddon("a", before));
  await first.switch({ enable: ["a"], disable: [] });
  await first.close();
  assert.deepEqual(before, ["a started", "a stopped"]);
  await cluster.client.get(configMaps, "default", "of-a");
  const after: string[] = [];
  cluster.host(recordingAddon("a", after));
  await until(() => after.length === 1, "the add-on to start");
});

test("an add-on that fails to start reports its error and is retried", async (context) => {
  const cluster = await start(context);
  const events: string[] = [];
  const host = cluster.host(recordingAddon("a", events, 2), recordingAddon("b", events));
  const states = await host.switch({ enable: ["a", "b"], disable: [] });
  assert.deepEqual(
    states.map(({ enabled, running, error }) => ({ enabled, running, error })),
    [
      { enabled: true, running: false, error: "not yet" },
      { enabled: true, running: true, error: undefined },
    ],
  );
  await until(() => host.list().every((each) => each.running && each.error === undefined), "all to run");
});

test("an add-on whose start hangs does not delay the others", async (context) => {
  const cluster = await start(context);
  const release = Promise.withResolvers<void>();
  const started: string[] = [];
  const hanging = (name: string): Addon => ({
    ...recordingAddon(name, []),
    async start() {
      started.push(name);
      await release.promise;
      return { async close() {} };
    },
  });
  const switched = cluster.host(hanging("a"), hanging("b")).switch({ enable: ["a", "b"], disable: [] });
  try {
    await until(() => started.length === 2, "both starts to begin");
  } finally {
    release.resolve();
    await switched;
  }
});

test("the route lists and enables add-ons, and rejects unknown names and invalid bodies", async (context) => {
  const cluster = await start(context);
  const catalogue = [recordingAddon("a", [])];
  const route = addonRoute(cluster.host(...catalogue), catalogue, "https://192.0.2.1:16443");
  assert.deepEqual(await call(route, "POST", { enable: ["a"] }), {
    addons: [{ name: "a", description: "a", requires: [], enabled: true, running: true, trouble: "" }],
    nextSteps: ["see https://192.0.2.1:16443"],
  });
  const wrong = (await call(route, "POST", { enable: ["x"] })) as { code: number; message: string };
  assert.equal(wrong.code, 404);
  assert.equal(wrong.message, 'unknown add-on "x" (available in this version: a)');
  const bad = (await call(route, "POST", { enable: "a" })) as { code: number };
  assert.equal(bad.code, 400);
});

test("the route reports an error in the released trouble field", async (context) => {
  const cluster = await start(context);
  const catalogue = [recordingAddon("a", [], Infinity)];
  const route = addonRoute(cluster.host(...catalogue), catalogue, "https://192.0.2.1:16443");
  await call(route, "POST", { enable: ["a"] });
  assert.deepEqual(await call(route, "GET", {}), {
    addons: [
      { name: "a", description: "a", requires: [], enabled: true, running: false, trouble: "not yet" },
    ],
  });
});

test("metrics.k8s.io serves node and pod metrics only while the add-on is enabled", async (context) => {
  let cpuSeconds = 0;
  const stats = (name: string) => ({
    name,
    cpu: { usageCoreNanoSeconds: cpuSeconds * 1e9 },
    memory: { workingSetBytes: 64 * 1024 * 1024 },
  });
  let uid = "";
  const agent = createServer((request, response) => {
    assert.equal(request.url, "/stats/summary?only_cpu_and_memory=true");
    cpuSeconds += 1;
    const podRef = { name: "web", namespace: "default", uid };
    response.end(JSON.stringify({ node: stats("n1"), pods: [{ podRef, containers: [stats("main")] }] }));
  });
  const port = await listenOnFreePort(agent);
  context.after(() => agent.close());
  const { api, client, host } = await start(context, port);
  const node = await client.create<KubeObject>(nodes, { metadata: { name: "n1", labels: { rack: "r1" } } });
  await client.update(
    nodes,
    { ...node, status: { addresses: [{ type: "InternalIP", address: "127.0.0.1" }] } },
    { subresource: "status" },
  );
  await client.create<KubeObject>(
    { group: "", version: "v1", plural: "serviceaccounts" },
    { metadata: { name: "default", namespace: "default" } },
  );
  const pod = await client.create<KubeObject>(
    { group: "", version: "v1", plural: "pods" },
    {
      metadata: { name: "web", namespace: "default", labels: { app: "web" } },
      spec: { nodeName: "n1", containers: [{ name: "main", image: "demo" }] },
    },
  );
  uid = pod.metadata.uid ?? "";
  const metricsPath = "/apis/metrics.k8s.io/v1beta1";
  await assert.rejects(client.getPath(metricsPath));

  const addons = host(builtInAddon("metrics", metricsAddon));
  await addons.switch({ enable: ["metrics"], disable: [] });
  const list = (plural: string, query = "") =>
    client.getPath(`${metricsPath}/${plural}`, { query }) as Promise<{ kind: string; items: KubeObject[] }>;
  await until(
    async () => (await list("nodes")).items.length > 0,
    "the first metrics, which need two scrapes",
  );
  const nodeList = await list("nodes");
  assert.equal(nodeList.kind, "NodeMetricsList");
  assert.equal(nodeList.items[0]?.metadata.labels?.["rack"], "r1");
  assert.match(JSON.stringify(nodeList.items[0]?.["usage"]), /^{"cpu":"[1-9]\d*n","memory":"65536Ki"}$/);
  const selected = await list("pods", "labelSelector=app%3Dweb");
  assert.deepEqual(
    selected.items.map(({ metadata }) => metadata.name),
    ["web"],
  );
  assert.deepEqual((await list("pods", "labelSelector=app%3Dother")).items, []);
  const podMetrics = (await client.getPath(`${metricsPath}/namespaces/default/pods/web`)) as KubeObject;
  assert.equal(podMetrics.kind, "PodMetrics");
  await assert.rejects(client.getPath(`${metricsPath}/namespaces/default/pods/none`), {
    message: 'pods.metrics.k8s.io "none" not found',
  });
  const table = (await client.getPath(`${metricsPath}/nodes`, {
    accept: "application/json;as=Table;v=v1;g=meta.k8s.io",
  })) as { rows: { cells: string[] }[] };
  assert.equal(table.rows[0]?.cells[0], "n1");
  assert.equal(table.rows[0]?.cells[2], "65536Ki");
  const resources = (await client.getPath(metricsPath)) as { resources: { name: string; verbs: string[] }[] };
  assert.deepEqual(
    resources.resources.map(({ name, verbs }) => [name, verbs.join()]),
    [
      ["nodes", "get,list"],
      ["pods", "get,list"],
    ],
  );
  const apiServices = { group: "apiregistration.k8s.io", version: "v1", plural: "apiservices" };
  const service = await client.get<KubeObject>(apiServices, undefined, "v1beta1.metrics.k8s.io");
  assert.match(JSON.stringify(service["status"]), /"reason":"Local"/);

  const groupPath = "/apis/metrics.k8s.io";
  const versions = async () =>
    ((await client.getPath(groupPath)) as { versions: { version: string }[] }).versions.map(
      (each) => each.version,
    );
  assert.deepEqual(await versions(), ["v1", "v1beta1"]);
  for (const path of ["nodes", "pods", "namespaces/default/pods/web"]) {
    const [stable, beta] = await Promise.all(
      ["v1", "v1beta1"].map(async (version) =>
        JSON.stringify(await client.getPath(`${groupPath}/${version}/${path}`)),
      ),
    );
    assert.equal(stable, beta?.replaceAll("metrics.k8s.io/v1beta1", "metrics.k8s.io/v1"));
  }
  // kubectl top must keep using a metrics-server that has taken over v1beta1.
  const takenOver = { spec: { service: { namespace: "kube-system", name: "metrics-server" } } };
  await client.patch(apiServices, undefined, "v1beta1.metrics.k8s.io", "merge", takenOver);
  assert.deepEqual(await versions(), ["v1beta1", "v1"]);

  await addons.switch({ enable: [], disable: ["metrics"] });
  await assert.rejects(client.getPath(`${groupPath}/v1`));
  await assert.rejects(client.get(apiServices, undefined, "v1.metrics.k8s.io"), /not found/);
  await assert.rejects(client.getPath(metricsPath));
  await assert.rejects(client.get(apiServices, undefined, "v1beta1.metrics.k8s.io"), /not found/);
  assert.equal(api.registry.find("metrics.k8s.io", "v1beta1", "nodes"), undefined);
});

async function call(route: HttpHandler, method: string, body: unknown): Promise<unknown> {
  const response = await route({
    method,
    path: addonsPath,
    query: "",
    headers: {},
    body: new TextEncoder().encode(JSON.stringify(body)),
    signal: new AbortController().signal,
  });
  assert.ok(response.body instanceof Uint8Array);
  return JSON.parse(new TextDecoder().decode(response.body));
}

test("a disabled add-on does not delete a foreign object with the same name", async (context) => {
  const cluster = await start(context);
  const metadata = { name: "of-a", namespace: "default" };
  const foreign = await cluster.client.create(configMaps, { metadata, data: { by: "another" } });
  const host = cluster.host(recordingAddon("a", []), recordingAddon("b", []));
  await host.switch({ enable: ["b"], disable: [] });
  await until(() => host.list()[1]?.running, "the host to start b");
  await host.switch({ enable: [], disable: ["a"] });
  assert.deepEqual(await cluster.client.get(configMaps, "default", "of-a"), foreign);
});

test("an object that an add-on created empty is deleted with it, even if another client has filled it", async (context) => {
  const { client } = await start(context);
  const empty = { apiVersion: "v1", kind: "ConfigMap", metadata: { name: "trivet-a", namespace: "default" } };
  await applyObjects(client, [empty]);
  await client.update(configMaps, { ...empty, data: { by: "a route" } });
  await deleteObjects(client, [empty]);
  await assert.rejects(client.get(configMaps, "default", "trivet-a"), /not found/);
});

test("a default object exists while its add-on is enabled, and never replaces the administrator's", async (context) => {
  const cluster = await start(context);
  const defaultObjects = ["free", "taken"].map((name) => ({
    apiVersion: "v1",
    kind: "ConfigMap",
    metadata: { name, namespace: "default" },
    data: { by: "the add-on" },
  }));
  const taken = await cluster.client.create(configMaps, { ...defaultObjects[1]!, data: { by: "another" } });
  const host = cluster.host({ ...recordingAddon("a", []), defaultObjects });
  const read = (name: string) => cluster.client.get(configMaps, "default", name).catch(() => undefined);
  await host.switch({ enable: ["a"], disable: [] });
  await until(() => read("free"), "the default object");
  await host.switch({ enable: [], disable: ["a"] });
  await until(async () => !(await read("free")), "the deletion");
  assert.deepEqual(await read("taken"), taken);
});
