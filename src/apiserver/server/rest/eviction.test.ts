/**
 * Eviction from the watch cache is invisible. Generated writes, compactions and feed failures interleave with slow
 * readers of encrypted Secrets, and each response must match a model of the datastore. A reader may fail only with
 * Expired, and only if its revision was compacted.
 */
import assert from "node:assert/strict";
import { buffer } from "node:stream/consumers";
import { test } from "node:test";
import type { TestContext } from "node:test";
import { setImmediate as nextTurn } from "node:timers/promises";
import { systemClock } from "#lib/async/system-clock.ts";
import type { Backend, Watch } from "#lib/backend/backend.ts";
import { hasReason, StatusError } from "#lib/base/errors.ts";
import type { Clock } from "#lib/base/ports.ts";
import * as fc from "#lib/testing/fast-check.test-support.ts";
import { createClient } from "#kube/client/client.ts";
import type { ApiClient, WatchEvent } from "#kube/client/types.ts";
import { decodeWatch } from "#kube/client/watch-stream.ts";
import type { KubeObject } from "#kube/kinds/object.ts";
import { namespaces, secrets } from "#kube/kinds/resources.ts";
import { TestCluster } from "#apiserver/encryption/encryption.test-support.ts";
import { testServer } from "../server.test-support.ts";
import type { ApiServer } from "../server.ts";

const user = { name: "admin", groups: ["system:masters"] };
const name = fc.constantFrom("a", "b", "c", "d", "e", "f");
const selector = fc.constantFrom("", "color=red");
const color = fc.constantFrom("red", "blue");
/** How many states ago a read starts. `null` reads the latest state without a resourceVersion. */
const ageOrNow = fc.option(fc.nat(6));
const step = fc.oneof(
  { weight: 6, arbitrary: fc.tuple(fc.constant("put"), name, color, fc.constantFrom(8, 8, 2000, 140_000)) },
  { weight: 2, arbitrary: fc.tuple(fc.constant("delete"), name) },
  { weight: 2, arbitrary: fc.tuple(fc.constant("get"), name) },
  { weight: 3, arbitrary: fc.tuple(fc.constant("list"), selector, fc.nat(3), ageOrNow) },
  { weight: 3, arbitrary: fc.tuple(fc.constant("watch"), selector, ageOrNow) },
  { weight: 4, arbitrary: fc.tuple(fc.constant("read"), fc.nat()) },
  { weight: 1, arbitrary: fc.tuple(fc.constantFrom("compact", "break feed")) },
);

for (const cacheBytes of [0, 450_000])
  test(`reads match the model with a cache of ${cacheBytes} bytes`, async (t) => {
    const cluster = await startCluster(t, cacheBytes);
    let runs = 0;
    const property = fc.asyncProperty(fc.array(step, { minLength: 15, maxLength: 40 }), async (steps) => {
      const run = new Run(cluster, `run-${++runs}`);
      await run.start();
      try {
        for (const each of steps) {
          if (each[0] === "put") await run.put(each[1], each[2], each[3]);
          else if (each[0] === "delete") await run.delete(each[1]);
          else if (each[0] === "get") await run.get(each[1]);
          else if (each[0] === "list") await run.add(run.list(each[1], each[2], each[3]));
          else if (each[0] === "watch") await run.add(run.watch(each[1], each[2]));
          else if (each[0] === "read") await run.advance(each[1]);
          else if (each[0] === "compact") await cluster.compact();
          else await cluster.breakFeed();
        }
        await run.finish();
      } finally {
        run.stop();
      }
    });
    await fc.assert(property, { numRuns: Number(process.env["FUZZ_RUNS"] ?? 15) });
    assert.ok(cluster.counts.evictedReads > 0, "no value was evicted");
  });

type Cluster = Awaited<ReturnType<typeof startCluster>>;

async function startCluster(t: TestContext, cacheBytes: number) {
  const encrypted: Backend = (await new TestCluster(t).start("n1")).encryption.backend;
  const counts = { evictedReads: 0, feedFailures: 0, compactRevision: 0 };
  let feed: Watch | undefined;
  const backend: Backend = {
    async range(request) {
      if (request.serializable) counts.evictedReads++;
      // Let other steps run between a reader's decision and its read.
      await nextTurn();
      return encrypted.range(request);
    },
    watch(request, sink) {
      const watch = encrypted.watch(request, sink);
      if (request.end === "\0") feed = watch;
      return watch;
    },
    transact: (transaction) => encrypted.transact(transaction),
    readRevision: encrypted.readRevision,
    compact: encrypted.compact,
    status: encrypted.status,
    onLeadership: encrypted.onLeadership,
    close: encrypted.close,
    leases: encrypted.leases,
  };
  const clock: Clock = {
    ...systemClock,
    setTimer: (delayMs, callback) => systemClock.setTimer(delayMs < 1000 ? 0 : delayMs, callback),
  };
  const server: ApiServer = testServer({ backend, clock, cacheBytes, bootstrap: false });
  t.after(() => server.close());
  await server.ready();
  const client = createClient({ transport: server.handler, userAgent: "test", user, deadlineMs: 600_000 });
  return {
    server,
    client,
    counts,
    revision: () => backend.readRevision(),
    async compact(): Promise<void> {
      const revision = await backend.readRevision();
      if (revision > counts.compactRevision) await backend.compact((counts.compactRevision = revision));
    },
    async breakFeed(): Promise<void> {
      counts.feedFailures++;
      feed?.cancel();
      await client.list(namespaces, { limit: 1 });
    },
  };
}

interface State {
  revision: number;
  objects: ReadonlyMap<string, KubeObject>;
}

/** A reader yields wherever it could be delayed. It yields "idle" if it has received everything so far. */
type Reader = AsyncGenerator<"idle" | undefined>;

class Run {
  readonly #cluster: Cluster;
  readonly #client: ApiClient;
  readonly #namespace: string;
  readonly #states: State[] = [];
  readonly #readers: Reader[] = [];
  readonly #stopped = new AbortController();

  constructor(cluster: Cluster, namespace: string) {
    this.#cluster = cluster;
    this.#client = cluster.client;
    this.#namespace = namespace;
  }

  get #latest(): State {
    return this.#states.at(-1)!;
  }

  async start(): Promise<void> {
    await this.#client.create<KubeObject>(namespaces, { metadata: { name: this.#namespace } });
    this.#states.push({ revision: await this.#cluster.revision(), objects: new Map() });
  }

  async put(name: string, color: string, sizeBytes: number): Promise<void> {
    const metadata = { name, namespace: this.#namespace, labels: { color } };
    const key = `key-${this.#states.length}`;
    const old = this.#latest.objects.get(name);
    const cleared = Object.fromEntries(Object.keys(old?.["data"] ?? {}).map((each) => [each, null]));
    const data = { [key]: "A".repeat(sizeBytes) };
    const written = old
      ? await this.#client.patch<KubeObject>(secrets, this.#namespace, name, "merge", {
          metadata,
          data: { ...cleared, ...data },
        })
      : await this.#client.create<KubeObject>(secrets, { metadata, data });
    assert.deepEqual(written["data"], data);
    await this.#record(new Map(this.#latest.objects).set(name, written));
  }

  async delete(name: string): Promise<void> {
    const objects = new Map(this.#latest.objects);
    if (!objects.delete(name)) return;
    await this.#client.delete(secrets, this.#namespace, name);
    await this.#record(objects);
  }

  async get(name: string): Promise<void> {
    const expected = this.#latest.objects.get(name);
    const read = this.#client.get(secrets, this.#namespace, name);
    if (expected === undefined) await assert.rejects(read, { reason: "NotFound" });
    else assert.deepEqual(await read, expected);
  }

  async *list(labelSelector: string, limit: number, age: number | null): Reader {
    const state = this.#stateOf(age);
    const first =
      age === null ? {} : { resourceVersion: String(state.revision), resourceVersionMatch: "Exact" };
    const expected = selected(state, labelSelector);
    const items: KubeObject[] = [];
    try {
      for (let position: object = first; ;) {
        const query = new URLSearchParams({ labelSelector, limit: String(limit), ...position }).toString();
        const path = `/api/v1/namespaces/${this.#namespace}/secrets`;
        const request = { method: "GET", path, query, headers: {}, body: new Uint8Array(), user };
        const { status, body } = await this.#cluster.server.handler({
          ...request,
          signal: this.#stopped.signal,
        });
        yield;
        const page = JSON.parse(
          Buffer.from(body instanceof Uint8Array ? body : await buffer(body)).toString(),
        );
        if (status !== 200) throw new StatusError(page.reason, page.message);
        assert.equal(page.metadata.resourceVersion, String(state.revision));
        items.push(...page.items.map((item: object) => ({ kind: "Secret", apiVersion: "v1", ...item })));
        if (page.metadata.continue === undefined) break;
        if (labelSelector === "")
          assert.equal(page.metadata.remainingItemCount, expected.length - items.length);
        position = { continue: page.metadata.continue };
      }
      assert.deepEqual(items, expected);
    } catch (error) {
      this.#allowIfCompacted(error, state.revision);
    }
  }

  async *watch(labelSelector: string, age: number | null): Reader {
    const start = this.#stateOf(age);
    const { feedFailures } = this.#cluster.counts;
    const initial = age === null ? selected(start, labelSelector) : [];
    const expected = () => [
      ...initial.map((object) => ({ type: "ADDED", object })),
      ...this.#eventsAfter(start, labelSelector),
    ];
    const response = await this.#cluster.server.handler({
      method: "GET",
      path: `/api/v1/namespaces/${this.#namespace}/secrets`,
      query: `watch=1&labelSelector=${labelSelector}&resourceVersion=${age === null ? "" : start.revision}`,
      headers: {},
      body: new Uint8Array(),
      signal: this.#stopped.signal,
      user,
    });
    const events = decodeWatch(response.body);
    let { revision } = start;
    try {
      for (let received = 0; ; received++) {
        yield;
        while (received === expected().length) yield "idle";
        const { done, value } = await events.next();
        if (done) return assert.ok(this.#cluster.counts.feedFailures > feedFailures, "the watch ended");
        assert.deepEqual(value, expected()[received]);
        revision = Math.max(revision, Number(value.object.metadata.resourceVersion));
      }
    } catch (error) {
      this.#allowIfCompacted(error, revision);
    }
  }

  async add(reader: Reader): Promise<void> {
    this.#readers.push(reader);
    await reader.next();
  }

  async advance(number: number): Promise<void> {
    await this.#readers[number % this.#readers.length]?.next();
  }

  async finish(): Promise<void> {
    for (const reader of this.#readers) for await (const progress of reader) if (progress === "idle") break;
  }

  stop(): void {
    this.#stopped.abort();
  }

  async #record(objects: State["objects"]): Promise<void> {
    this.#states.push({ revision: await this.#cluster.revision(), objects });
  }

  #stateOf(age: number | null): State {
    return this.#states.at(-1 - (age ?? 0)) ?? this.#states[0]!;
  }

  #eventsAfter(start: State, labelSelector: string): WatchEvent[] {
    const states = this.#states.slice(this.#states.indexOf(start));
    return states.slice(1).flatMap((state, index): WatchEvent[] => {
      const [before, after] = [selected(states[index]!, labelSelector), selected(state, labelSelector)];
      const [old, object] = [
        before.find((each) => !after.includes(each)),
        after.find((each) => !before.includes(each)),
      ];
      if (object !== undefined) return [{ type: old === undefined ? "ADDED" : "MODIFIED", object }];
      if (old === undefined) return [];
      const metadata = { ...old.metadata, resourceVersion: String(state.revision) };
      return [{ type: "DELETED", object: { ...old, metadata } }];
    });
  }

  #allowIfCompacted(error: unknown, revision: number): void {
    if (!hasReason(error, "Expired") || revision >= this.#cluster.counts.compactRevision) throw error;
  }
}

function selected({ objects }: State, labelSelector: string): KubeObject[] {
  return [...objects.keys()]
    .sort()
    .map((key) => objects.get(key)!)
    .filter(({ metadata }) => labelSelector === "" || metadata.labels?.["color"] === "red");
}
