/** Tests that a custom resource is served only with all its stored objects, whatever happens while they are read. */
import assert from "node:assert/strict";
import { test } from "node:test";
import type { TestContext } from "node:test";
import type { Backend, RangeRequest, WatchRequest, WatchSink } from "#lib/backend/backend.ts";
import { MemoryBackend } from "#lib/backend/memory-backend.ts";
import { StatusError } from "#lib/base/errors.ts";
import { until } from "#lib/testing/until.test-support.ts";
import type { KubeObject } from "#kube/kinds/object.ts";
import { jsonClient, testServer, untilServed } from "../server.test-support.ts";

const group = "loading.example.com";
const things = `/apis/${group}/v1/things`;
const crds = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions";
const version = (served: boolean, description = "") => ({
  name: "v1",
  served,
  storage: true,
  schema: { openAPIV3Schema: { type: "object", description } },
});

/** Runs `afterNextRead` once, between a read of all Things and its response. */
class InterruptedBackend extends MemoryBackend {
  afterNextRead: (() => Promise<void>) | undefined;
  readonly sinks: WatchSink[] = [];

  override async range(request: RangeRequest) {
    const response = await super.range(request);
    if (request.key !== `/registry/${group}/things/`) return response;
    const interrupt = this.afterNextRead;
    this.afterNextRead = undefined;
    await interrupt?.();
    return response;
  }

  override watch(request: WatchRequest, sink: WatchSink) {
    this.sinks.push(sink);
    return super.watch(request, sink);
  }
}

async function startServer(t: TestContext, backend: Backend) {
  const api = testServer({ backend });
  t.after(() => api.close());
  await api.ready();
  const send = jsonClient(api);
  return {
    send,
    create: (name: string) =>
      send("POST", things, { apiVersion: `${group}/v1`, kind: "Thing", metadata: { name } }),
    list: async () => (await send("GET", things)).body.items.map(({ metadata }: KubeObject) => metadata.name),
    isServed: async () => JSON.stringify((await send("GET", "/apis")).body).includes(group),
    update: (changed: object) => send("PATCH", `${crds}/things.${group}`, { spec: { versions: [changed] } }),
  };
}

async function setUp(t: TestContext) {
  const backend = new InterruptedBackend();
  const server = await startServer(t, backend);
  await server.send("POST", crds, {
    metadata: { name: `things.${group}` },
    spec: { group, scope: "Cluster", names: { plural: "things", kind: "Thing" }, versions: [version(true)] },
  });
  await untilServed(server.send, group);
  assert.equal((await server.create("first")).status, 201);
  return { backend, server };
}

test("a server that loses its leader during startup reads the objects again", async (t) => {
  const { backend, server } = await setUp(t);
  backend.afterNextRead = () => Promise.reject(new StatusError("ServiceUnavailable", "no leader"));
  const restarted = await startServer(t, backend);
  await server.create("second");
  assert.deepEqual(await restarted.list(), ["first", "second"]);
});

test("a resource is not served while its objects are being read", async (t) => {
  const { backend, server } = await setUp(t);
  await server.update(version(false));
  await until(async () => !(await server.isServed()), "the resource to be removed");
  const wasServed = Promise.withResolvers<boolean>();
  backend.afterNextRead = async () => wasServed.resolve(await server.isServed());
  await server.update(version(true));
  assert.equal(await wasServed.promise, false);
  await untilServed(server.send, group);
  assert.deepEqual(await server.list(), ["first"]);
});

test("a schema change keeps an object that was created while the datastore's watch was down", async (t) => {
  const { backend, server } = await setUp(t);
  const value = Buffer.from(
    JSON.stringify({ kind: "Thing", apiVersion: `${group}/v1`, metadata: { name: "second" } }),
  );
  backend.afterNextRead = async () => {
    const sink = backend.sinks[0]!;
    sink.onEnd(new Error("connection lost"));
    sink.onEvents = () => undefined;
    const put = { type: "put", key: `/registry/${group}/things/second`, value } as const;
    await backend.transact({ compare: [], success: [put], failure: [] });
    await until(() => backend.sinks.length > 1, "the caches to be reloaded");
  };
  await server.update(version(true, "changed"));
  await until(async () => {
    const { body } = await server.send("GET", `/openapi/v3/apis/${group}/v1`);
    return JSON.stringify(body).includes('"changed"');
  }, "the new schema");
  assert.deepEqual(await server.list(), ["first", "second"]);
});
