/** Lists and deletions of collections that are larger than the watch cache and than a page. */
import assert from "node:assert/strict";
import { buffer } from "node:stream/consumers";
import { test } from "node:test";
import type { TestContext } from "node:test";
import { MemoryBackend } from "#lib/backend/memory-backend.ts";
import { putTransaction } from "#lib/backend/put.test-support.ts";
import type { HttpRequest } from "#lib/base/http.ts";
import { createClient } from "#kube/client/client.ts";
import { listPages } from "#kube/client/list-pages.ts";
import { configMaps } from "#kube/kinds/resources.ts";
import { storedOf } from "#apiserver/registry/stored.ts";
import { testServer } from "../server.test-support.ts";

const namespace = "default";
const user = { name: "admin", groups: ["system:masters"] };

async function start(t: TestContext, count: number, sizeBytes: number) {
  const backend = new MemoryBackend();
  const server = testServer({ backend, cacheBytes: 0, bootstrap: false });
  t.after(() => server.close());
  const { cache, codec, keyPrefix } = storedOf(server.registry.builtIn("", "configmaps"));
  const put = (name: string) => {
    const value = codec.encode({
      metadata: { name, namespace, uid: name },
      data: { a: "x".repeat(sizeBytes) },
    });
    return backend.transact(putTransaction(`${keyPrefix}${namespace}/${name}`, value));
  };
  for (let number = 0; number < count; number++) await put(`map-${number}`);
  await server.ready();
  const methods: string[] = [];
  const transport = (request: HttpRequest) => (methods.push(request.method), server.handler(request));
  const client = createClient({ transport, userAgent: "test", user, deadlineMs: 600_000 });
  const path = `/api/v1/namespaces/${namespace}/configmaps`;
  const send = (request: Partial<HttpRequest>) =>
    server.handler({
      method: "GET",
      path,
      query: "",
      headers: {},
      body: new Uint8Array(),
      signal: t.signal,
      user,
      ...request,
    });
  return { backend, cache, client, methods, put, send };
}

test("the pages of Trivet's client are bounded in bytes, and those of other clients are not", async (t) => {
  const { client, send } = await start(t, 7, 1_000_000);
  const pages = await Array.fromAsync(listPages(client, configMaps, { isMetadataOnly: true }));
  assert.deepEqual(
    pages.map(({ items }) => items.length),
    [5, 2],
  );
  assert.ok(pages.every(({ items }) => items.every((each) => each.data === undefined)));
  const { body } = await send({ query: "limit=500" });
  assert.equal(JSON.parse((await buffer(body as AsyncIterable<Uint8Array>)).toString()).items.length, 7);
});

test("a compressed list fails if a value that it still needs is compacted", async (t) => {
  const { backend, put, send } = await start(t, 9, 300_000);
  const { body } = await send({ headers: { "accept-encoding": "gzip" } });
  await backend.compact((await put("map-8")).revision);
  await assert.rejects(buffer(body as AsyncIterable<Uint8Array>), { reason: "Expired" });
});

test("the client deletes a collection in pages", async (t) => {
  const { cache, client, methods } = await start(t, 450, 10);
  await client.deleteCollection(configMaps, { namespace });
  assert.deepEqual([cache.size, methods], [0, ["DELETE", "DELETE", "DELETE"]]);
});

test("the deletion of a collection stops when its caller leaves", async (t) => {
  const { cache, send } = await start(t, 20, 10);
  const caller = new AbortController();
  cache.subscribe(() => cache.size === 17 && caller.abort());
  const { status } = await send({ method: "DELETE", signal: caller.signal });
  assert.deepEqual([status, cache.size], [504, 17]);
});

test("a watch is told to list again if the state before a deletion is compacted", async (t) => {
  const { backend, client } = await start(t, 1, 10);
  const resourceVersion = String(await backend.readRevision());
  await client.delete(configMaps, namespace, "map-0");
  // A store that has compacted up to an event no longer has the value before it.
  const watch = backend.watch.bind(backend);
  backend.watch = (request, sink) =>
    watch(request, {
      ...sink,
      onEvents: (events, revision) =>
        sink.onEvents(
          events.map(({ type, kv }) => ({ type, kv })),
          revision,
        ),
    });
  const events = client.watch(configMaps, { resourceVersion, signal: t.signal, timeoutSeconds: 20 });
  await assert.rejects(Array.fromAsync(events), { reason: "Expired" });
});
