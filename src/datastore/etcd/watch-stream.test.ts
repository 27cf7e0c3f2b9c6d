/** Tests the Watch service with a gRPC client, for details that etcdctl does not show. */
import assert from "node:assert/strict";
import { after, before, describe, test } from "node:test";
import { Client, credentials } from "@grpc/grpc-js";
import type { ServiceDefinition } from "@grpc/grpc-js";
import { loadSync } from "@grpc/proto-loader";
import type { Backend } from "#lib/backend/backend.ts";
import { MemoryBackend } from "#lib/backend/memory-backend.ts";
import { until } from "#lib/testing/until.test-support.ts";
import { serveApi } from "./etcd-api.test-support.ts";
import { issueTls } from "./tls.test-support.ts";
import type { ServedApi } from "./etcd-api.test-support.ts";
import { splitEvents } from "./watch-encoding.ts";

interface WatchResponse {
  header: { revision: string };
  watch_id: string;
  created: boolean;
  canceled: boolean;
  compact_revision: string;
  cancel_reason: string;
  fragment: boolean;
  events: { type: string; kv: { key: Buffer; mod_revision: string }; prev_kv: { value: Buffer } | null }[];
}

const services = loadSync(`${import.meta.dirname}/rpc.proto`, {
  keepCase: true,
  longs: String,
  enums: String,
  defaults: true,
});
const { path, requestSerialize, responseDeserialize } = (services["etcdserverpb.Watch"] as ServiceDefinition)[
  "Watch"
]!;

describe("watch streams", () => {
  const backend: Backend = new MemoryBackend();
  let api: ServedApi;
  let connection: Client;
  before(async () => {
    const tls = await issueTls("127.0.0.1");
    api = await serveApi(backend, tls, { progressIntervalMs: 100 });
    const secure = credentials.createSsl(Buffer.from(tls.ca), Buffer.from(tls.key), Buffer.from(tls.cert), {
      checkServerIdentity: () => undefined,
    });
    connection = new Client(`127.0.0.1:${api.port}`, secure, {
      "grpc.ssl_target_name_override": "localhost",
      "grpc.max_receive_message_length": -1,
    });
  });
  after(async () => {
    connection.close();
    await api.close();
  });

  class Stream {
    readonly responses: WatchResponse[] = [];
    readonly #stream = connection.makeBidiStreamRequest(path, requestSerialize, responseDeserialize);

    constructor() {
      this.#stream.on("data", (response: WatchResponse) => this.responses.push(response));
      this.#stream.on("error", () => undefined);
    }

    send(request: object): void {
      this.#stream.write(request);
    }

    create(request: object): void {
      this.send({ create_request: { key: Buffer.from("a"), ...request } });
    }

    async until(condition: (responses: WatchResponse[]) => boolean): Promise<WatchResponse[]> {
      await until(() => condition(this.responses), String(condition));
      return this.responses;
    }

    end(): void {
      this.#stream.cancel();
    }
  }

  async function put(key: string, value = "x"): Promise<number> {
    const operation = { type: "put" as const, key, value: Buffer.from(value) };
    return (await backend.transact({ compare: [], success: [operation], failure: [] })).revision;
  }

  test("watch IDs count from 0 or are chosen by the client; duplicate IDs and empty ranges are rejected", async () => {
    const stream = new Stream();
    for (const request of [{}, { watch_id: 7 }, {}, { watch_id: 7 }, { range_end: Buffer.from("a") }])
      stream.create(request);
    const responses = await stream.until((all) => all.length === 5);
    assert.deepEqual(
      responses.map((each) => [each.watch_id, each.created, each.canceled, each.cancel_reason]),
      [
        ["0", true, false, ""],
        ["7", true, false, ""],
        ["1", true, false, ""],
        ["-1", true, true, "mvcc: duplicate watch ID provided on the WatchStream"],
        ["-1", true, true, "mvcc: watcher range is empty"],
      ],
    );
    stream.send({ cancel_request: { watch_id: 7 } });
    const last = (await stream.until((all) => all.length === 6)).at(-1);
    assert.deepEqual([last?.watch_id, last?.canceled], ["7", true]);
    stream.end();
  });

  test("filters omit events, and prev_kv adds previous values", async () => {
    const stream = new Stream();
    stream.create({ filters: ["NOPUT"], prev_kv: true });
    stream.create({ filters: ["NODELETE"] });
    await stream.until((all) => all.length === 2);
    await put("a", "old");
    await backend.transact({ compare: [], success: [{ type: "delete", key: "a" }], failure: [] });
    const responses = await stream.until((all) => all.length === 4);
    const seen = responses.slice(2).map(({ watch_id: id, events: [event] }) => {
      return `${id} ${event?.type} ${event?.prev_kv?.value.toString() ?? "-"}`;
    });
    assert.deepEqual(seen.toSorted(), ["0 DELETE old", "1 PUT -"]);
    stream.end();
  });

  test("progress is reported on request once all watches are synced, and periodically with progress_notify", async () => {
    const stream = new Stream();
    stream.create({ progress_notify: true });
    await stream.until((all) => all.length === 1);
    const revision = await put("elsewhere");
    stream.send({ progress_request: {} });
    const responses = await stream.until((all) => all.some((each) => each.watch_id === "-1"));
    assert.equal(responses.find((each) => each.watch_id === "-1")?.header.revision, String(revision));
    await stream.until((all) =>
      all.some((each) => each.watch_id === "0" && !each.created && each.header.revision === String(revision)),
    );
    stream.end();
  });

  test("a watch from a compacted revision is canceled with the compaction revision", async () => {
    await put("a");
    const revision = await put("a");
    await backend.compact(revision);
    const stream = new Stream();
    stream.create({ start_revision: 2 });
    const [created, ended] = await stream.until((all) => all.length === 2);
    assert.equal(created?.created, true);
    assert.deepEqual([ended?.canceled, ended?.compact_revision], [true, String(revision)]);
    stream.end();
  });

  test("a large response is fragmented only if the client requests fragments", async () => {
    const [pieces, whole] = [new Stream(), new Stream()];
    pieces.create({ range_end: Buffer.from("b"), fragment: true });
    whole.create({ range_end: Buffer.from("b") });
    await pieces.until((all) => all.length === 1);
    await whole.until((all) => all.length === 1);
    const success = Array.from({ length: 5 }, (_, at) => ({
      type: "put" as const,
      key: `a${at}`,
      value: Buffer.alloc(1_000_000),
    }));
    await backend.transact({ compare: [], success, failure: [] });
    const responses = await pieces.until((all) => all.length > 1 && all.at(-1)?.fragment === false);
    assert.deepEqual(
      responses.slice(1).map(({ fragment, events }) => [fragment, events.length]),
      [
        [true, 2],
        [true, 2],
        [false, 1],
      ],
    );
    assert.equal((await whole.until((all) => all.length === 2))[1]?.events.length, 5);
    pieces.end();
    whole.end();
  });
});

test("splitEvents preserves order and never splits an event", () => {
  const event = (sizeBytes: number) => ({
    type: "put" as const,
    kv: {
      key: "k",
      value: Buffer.alloc(sizeBytes),
      createRevision: 1,
      modRevision: 1,
      version: 1,
      lease: "0",
    },
  });
  const sizes = (pieces: ReturnType<typeof splitEvents>) =>
    pieces.map((piece) => piece.map(({ kv }) => kv.value.length));
  assert.deepEqual(sizes(splitEvents([event(10), event(900), event(10), event(2000), event(1)], 1100)), [
    [10, 900],
    [10],
    [2000],
    [1],
  ]);
});
