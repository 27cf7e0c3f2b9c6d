/** Tests that the etcd API serves or refuses requests for more data than it may hold in memory. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { after, before, describe, mock, test } from "node:test";
import { promisify } from "node:util";
import { Client, credentials } from "@grpc/grpc-js";
import type { ServiceDefinition } from "@grpc/grpc-js";
import { loadSync } from "@grpc/proto-loader";
import { MemoryBackend } from "#lib/backend/memory-backend.ts";
import { sizeOfRange } from "#lib/backend/pages.ts";
import { putTransaction } from "#lib/backend/put.test-support.ts";
import { until } from "#lib/testing/until.test-support.ts";
import { serveApi } from "./etcd-api.test-support.ts";
import type { ServedApi } from "./etcd-api.test-support.ts";
import { issueTls } from "./tls.test-support.ts";

interface Response {
  kvs: { key: Buffer; value: Buffer }[];
  events: { kv: { key: Buffer } }[];
  count: number;
  more: boolean;
  deleted: number;
}

const services = loadSync(`${import.meta.dirname}/rpc.proto`, {
  keepCase: true,
  longs: Number,
  defaults: true,
});
const methodOf = (service: string, name: string) =>
  (services[`etcdserverpb.${service}`] as ServiceDefinition)[name]!;
const keys = Array.from({ length: 40 }, (_, at) => `k${at + 10}`);
const range = (key: string, end: string) => ({ key: Buffer.from(key), range_end: Buffer.from(end) });

describe("40 MB of values", () => {
  const backend = new MemoryBackend();
  let api: ServedApi;
  let client: Client;
  before(async () => {
    const tls = await issueTls("127.0.0.1");
    api = await serveApi(backend, tls);
    const secure = credentials.createSsl(Buffer.from(tls.ca), Buffer.from(tls.key), Buffer.from(tls.cert), {
      checkServerIdentity: () => undefined,
    });
    client = new Client(`127.0.0.1:${api.port}`, secure, {
      "grpc.ssl_target_name_override": "localhost",
      "grpc.max_receive_message_length": -1,
    });
    for (const key of keys) await backend.transact(putTransaction(key, Buffer.alloc(1_000_000, key)));
  });
  after(async () => {
    client.close();
    await api.close();
  });

  function call(name: string, request: object): Promise<Response> {
    const { path, requestSerialize, responseDeserialize } = methodOf("KV", name);
    const send = (done: (error: Error | null, response?: Response) => void) =>
      client.makeUnaryRequest(path, requestSerialize, responseDeserialize, request, done);
    return promisify(send)() as Promise<Response>;
  }

  test("a range of any size is read in pages, and arrives as one response", async () => {
    const reads = mock.method(backend, "range");
    for (const limit of [0, 1, 2, 5, 12]) {
      const { kvs, count, more } = await call("Range", { ...range("k", "l"), limit });
      assert.deepEqual([count, more], [40, limit > 0]);
      assert.deepEqual(
        kvs.map(({ key }) => String(key)),
        keys.slice(0, limit || undefined),
      );
      assert.ok(kvs.every(({ key, value }) => value.equals(Buffer.alloc(1_000_000, key))));
    }
    for (const { result } of reads.mock.calls) assert.ok(sizeOfRange(await result!) < 3_000_000);
    reads.mock.restore();
  });

  test("a watch pauses for a client that does not read, and misses nothing", async () => {
    const watches = mock.method(backend, "watch");
    const { path, requestSerialize, responseDeserialize } = methodOf("Watch", "Watch");
    const stream = client.makeBidiStreamRequest<object, Response>(
      path,
      requestSerialize,
      responseDeserialize,
    );
    const ended = once(stream, "error");
    stream.write({ create_request: range("w", "x") });
    await until(() => watches.mock.callCount() === 1, "the watch");
    const written = keys.slice(0, 12).map((key) => `w${key}`);
    for (const key of written) await backend.transact(putTransaction(key, Buffer.alloc(1_000_000)));
    const seen: string[] = [];
    stream.on("data", ({ events }: Response) => seen.push(...events.map(({ kv }) => String(kv.key))));
    await until(() => seen.length >= written.length, "all events");
    stream.cancel();
    await ended;
    assert.deepEqual(seen, written);
    assert.ok(watches.mock.callCount() > 1, "the watch was resumed");
    watches.mock.restore();
  });

  test("a request that must load them at once is refused, and smaller ones work", async () => {
    const refusal = /would load more than 32 MiB at once; use smaller key ranges/;
    const deletions = keys.map((key) => ({ request_delete_range: { key: Buffer.from(key) } }));
    await assert.rejects(call("DeleteRange", range("k", "l")), refusal);
    await assert.rejects(call("Txn", { failure: [{ request_txn: { success: deletions } }] }), refusal);
    await assert.rejects(call("Range", { ...range("k", "l"), sort_order: "DESCEND" }), refusal);
    const sorted = await call("Range", { ...range("k", "l"), sort_order: "DESCEND", keys_only: true });
    assert.equal(sorted.kvs.length, 40);
    assert.equal((await call("DeleteRange", range("k", "k30"))).deleted, 20);
  });
});
