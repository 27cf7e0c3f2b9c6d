/**
 * The conformance suite for every `Backend`. `backendConformance("name", open)` registers the tests.
 *
 * All cases share one backend, each with its own key prefix and starting revision, so that the suite needs only one
 * real cluster. Each implementation tests its own failure modes.
 */

import assert from "node:assert/strict";
import { after, before, describe, test } from "node:test";
import type { Backend, KeyValue, Transaction, Watch, WatchEvent } from "./backend.ts";
import { StatusError } from "#lib/base/errors.ts";
import { prefixEnd } from "./key-range.ts";
import { pageBytes, readPages } from "./pages.ts";

export interface OpenBackend {
  backend: Backend;
  close(): Promise<void>;
}

export function backendConformance(name: string, open: () => Promise<OpenBackend>): void {
  describe(`Backend conformance: ${name}`, () => {
    let opened: OpenBackend;
    before(async () => {
      opened = await open();
    });
    after(async () => {
      await opened.close();
    });
    for (const [title, run] of cases) {
      test(title, async () => run(new TestClient(opened.backend)));
    }
  });
}

const encoder = new TextEncoder();
const decoder = new TextDecoder();
let prefixes = 0;

/** Wraps a backend with shorthand methods that operate under a unique key prefix. */
class TestClient {
  readonly backend: Backend;
  readonly prefix: string;

  constructor(backend: Backend) {
    this.backend = backend;
    this.prefix = `/conformance/${++prefixes}/`;
  }

  key(name: string): string {
    return this.prefix + name;
  }

  async transact(transaction: Partial<Transaction>) {
    return this.backend.transact({ compare: [], success: [], failure: [], ...transaction });
  }

  /** Returns the new revision. */
  async put(name: string, text: string): Promise<number> {
    const { revision } = await this.transact({
      success: [{ type: "put", key: this.key(name), value: encoder.encode(text) }],
    });
    return revision;
  }

  async remove(name: string): Promise<number> {
    return (await this.transact({ success: [{ type: "delete", key: this.key(name) }] })).revision;
  }

  async get(name: string, revision?: number): Promise<KeyValue | undefined> {
    const at = revision === undefined ? {} : { revision };
    return (await this.backend.range({ key: this.key(name), ...at })).kvs[0];
  }

  async list(options: { limit?: number; revision?: number; keysOnly?: boolean; countOnly?: boolean } = {}) {
    return this.backend.range({ key: this.prefix, end: prefixEnd(this.prefix), ...options });
  }

  names(kvs: KeyValue[]): string[] {
    return kvs.map((kv) => kv.key.slice(this.prefix.length));
  }

  watch(fromRevision?: number): WatchRecorder {
    return new WatchRecorder(this.backend, this.prefix, fromRevision);
  }
}

/** Watches a prefix, records the events and checks their order. */
export class WatchRecorder {
  readonly events: WatchEvent[] = [];
  readonly calls: { revisions: number[]; revision: number }[] = [];
  revision = 0;
  ended = false;
  error: Error | undefined;
  readonly #watch: Watch;
  #waiting: (() => void)[] = [];

  constructor(backend: Backend, prefix: string, fromRevision?: number) {
    this.#watch = backend.watch(
      {
        key: prefix,
        end: prefixEnd(prefix),
        ...(fromRevision === undefined ? {} : { fromRevision }),
      },
      {
        onEvents: (events, revision) => this.#onEvents(events, revision),
        onEnd: (error) => {
          assert.ok(!this.ended, "a watch ends once");
          this.ended = true;
          this.error = error;
          this.#wake();
        },
      },
    );
  }

  cancel(): void {
    this.#watch.cancel();
  }

  async until(condition: () => boolean, description: string): Promise<void> {
    const deadline = Date.now() + 10_000;
    while (!condition()) {
      if (Date.now() > deadline) throw new Error(`timed out waiting for ${description}`);
      await new Promise<void>((resolve) => {
        const timer = setTimeout(resolve, 10_000);
        this.#waiting.push(() => {
          clearTimeout(timer);
          resolve();
        });
      });
    }
  }

  async started(): Promise<void> {
    await this.until(() => this.calls.length > 0, "the first call of the watch");
  }

  async upTo(revision: number): Promise<void> {
    await this.until(() => this.revision >= revision, `revision ${revision} in the watch`);
  }

  describe(prefix: string): string[] {
    return this.events.map(
      ({ type, kv }) =>
        `${kv.modRevision} ${type} ${kv.key.slice(prefix.length)} ${decoder.decode(kv.value)}`,
    );
  }

  #onEvents(events: readonly WatchEvent[], revision: number): void {
    assert.ok(!this.ended, "no event follows onEnd");
    for (const event of events) {
      assert.ok(event.kv.modRevision > this.revision, "a revision is delivered once and completely");
      assert.ok(event.kv.modRevision >= (this.events.at(-1)?.kv.modRevision ?? 0), "revisions are in order");
      this.events.push(event);
    }
    assert.ok(revision >= this.revision, "progress never goes back");
    assert.ok((events.at(-1)?.kv.modRevision ?? 0) <= revision, "progress covers the events");
    this.calls.push({ revisions: events.map((event) => event.kv.modRevision), revision });
    this.revision = revision;
    this.#wake();
  }

  #wake(): void {
    const waiting = this.#waiting;
    this.#waiting = [];
    for (const resolve of waiting) resolve();
  }
}

const text = (kv: KeyValue | undefined) => (kv === undefined ? undefined : decoder.decode(kv.value));
const rejectedWith = (reason: string, message: RegExp) => (error: unknown) => {
  assert.ok(error instanceof StatusError, String(error));
  assert.equal(error.reason, reason);
  assert.match(error.message, message);
  return true;
};

const cases: [string, (client: TestClient) => Promise<void>][] = [
  [
    "a put is read back with its revisions",
    async (client) => {
      const first = await client.put("a", "one");
      assert.deepEqual(await client.get("a"), {
        key: client.key("a"),
        value: encoder.encode("one"),
        createRevision: first,
        modRevision: first,
        version: 1,
        lease: "0",
      });
      const second = await client.put("a", "two");
      assert.equal(second, first + 1);
      const kv = await client.get("a");
      assert.equal(text(kv), "two");
      assert.deepEqual([kv?.createRevision, kv?.modRevision, kv?.version], [first, second, 2]);
    },
  ],
  [
    "a recreated key has a new create revision and version 1",
    async (client) => {
      await client.put("a", "one");
      const deletion = await client.remove("a");
      assert.equal(await client.get("a"), undefined);
      const again = await client.put("a", "two");
      assert.equal(again, deletion + 1);
      const kv = await client.get("a");
      assert.deepEqual([kv?.createRevision, kv?.version], [again, 1]);
    },
  ],
  [
    "a transaction without changes does not advance the revision",
    async (client) => {
      const revision = await client.put("a", "one");
      const result = await client.transact({
        success: [
          { type: "delete", key: client.key("absent") },
          { type: "range", request: { key: client.key("a") } },
        ],
      });
      assert.equal(result.revision, revision);
      assert.deepEqual(result.results[0], { type: "delete", deleted: 0, previous: [] });
    },
  ],
  [
    "ranges are in byte order, and support limit, keysOnly and countOnly",
    async (client) => {
      for (const name of ["b", "a", "c", "a/b", "é", "a\0"]) await client.put(name, `value of ${name}`);
      const all = await client.list();
      assert.deepEqual(client.names(all.kvs), ["a", "a\0", "a/b", "b", "c", "é"]);
      assert.deepEqual([all.count, all.more], [6, false]);
      const limited = await client.list({ limit: 2 });
      assert.deepEqual(client.names(limited.kvs), ["a", "a\0"]);
      assert.deepEqual([limited.count, limited.more], [6, true]);
      const keys = await client.list({ keysOnly: true });
      assert.ok(keys.kvs.every((kv) => kv.value.length === 0 && kv.version === 1));
      const count = await client.list({ countOnly: true });
      assert.deepEqual([count.kvs.length, count.count], [0, 6]);
      const from = await client.backend.range({ key: client.key("c"), end: "\0" });
      assert.deepEqual(client.names(from.kvs).slice(0, 2), ["c", "é"]);
    },
  ],
  [
    "binary, empty and large values are preserved",
    async (client) => {
      const bytes = Uint8Array.from({ length: 256 }, (_, at) => at);
      const large = new Uint8Array(1_000_000).fill(7);
      await client.transact({
        success: [
          { type: "put", key: client.key("bytes"), value: bytes },
          { type: "put", key: client.key("empty"), value: new Uint8Array(0) },
          { type: "put", key: client.key("large"), value: large },
        ],
      });
      assert.deepEqual(new Uint8Array((await client.get("bytes"))?.value ?? []), bytes);
      assert.equal((await client.get("empty"))?.value.length, 0);
      assert.deepEqual(new Uint8Array((await client.get("large"))?.value ?? []), large);
    },
  ],
  [
    "a range is read in pages that are bounded in bytes",
    async (client) => {
      const names = "abcdefghijkl".split("");
      let revision = 0;
      for (const name of names) revision = await client.put(name, name.repeat(name < "c" ? 1 : 900_000));
      await client.remove("d");
      const pages: string[] = [];
      const range = { key: client.prefix, end: prefixEnd(client.prefix), revision };
      for await (const { kvs } of readPages(client.backend, range)) {
        const bytes = kvs.slice(0, -1).reduce((sum, { value }) => sum + value.length, 0);
        assert.ok(bytes < pageBytes, `a page has ${bytes} bytes before its last key`);
        pages.push(...kvs.map(({ value }) => decoder.decode(value.subarray(0, 1))));
      }
      assert.deepEqual(pages, names);
      const keys = await client.backend.range({ ...range, paged: true, keysOnly: true });
      assert.deepEqual([client.names(keys.kvs), keys.more], [names, false]);
    },
  ],
  [
    "past revisions can be read",
    async (client) => {
      const one = await client.put("a", "one");
      await client.put("b", "b");
      const two = await client.put("a", "two");
      const gone = await client.remove("a");
      assert.equal(text(await client.get("a", one)), "one");
      assert.equal(text(await client.get("a", two - 1)), "one");
      assert.equal(text(await client.get("a", two)), "two");
      assert.equal(await client.get("a", gone), undefined);
      const past = await client.list({ revision: two, limit: 1 });
      assert.deepEqual([client.names(past.kvs), past.count, past.more], [["a"], 2, true]);
      assert.ok(past.revision >= gone);
      await assert.rejects(
        async () => client.get("a", gone + 1_000_000),
        rejectedWith("BadRequest", /future revision/),
      );
    },
  ],
  [
    "comparisons support every target and operator",
    async (client) => {
      const revision = await client.put("a", "m");
      const key = client.key("a");
      const absent = client.key("absent");
      const value = (text: string) => encoder.encode(text);
      const table: [Transaction["compare"][number], boolean][] = [
        [{ key, target: "mod", operator: "=", number: revision }, true],
        [{ key, target: "mod", operator: "<", number: revision }, false],
        [{ key, target: "create", operator: ">", number: 0 }, true],
        [{ key, target: "version", operator: "!=", number: 1 }, false],
        [{ key, target: "value", operator: "=", value: value("m") }, true],
        [{ key, target: "value", operator: "<", value: value("n") }, true],
        [{ key, target: "value", operator: ">", value: value("lm") }, true],
        [{ key, target: "lease", operator: "=", lease: "0" }, true],
        [{ key: absent, target: "mod", operator: "=", number: 0 }, true],
        [{ key: absent, target: "version", operator: ">", number: 0 }, false],
        [{ key: absent, target: "value", operator: "!=", value: value("x") }, false],
        [
          { key: client.prefix, end: prefixEnd(client.prefix), target: "version", operator: "=", number: 1 },
          true,
        ],
        [
          { key: client.prefix, end: prefixEnd(client.prefix), target: "version", operator: ">", number: 1 },
          false,
        ],
      ];
      for (const [compare, expected] of table) {
        const result = await client.transact({ compare: [compare] });
        assert.equal(result.succeeded, expected, JSON.stringify(compare));
      }
    },
  ],
  [
    "only the chosen branch runs, and results are in order, with previous values on request",
    async (client) => {
      await client.put("a", "one");
      const result = await client.transact({
        compare: [{ key: client.key("a"), target: "version", operator: "=", number: 9 }],
        success: [{ type: "put", key: client.key("never"), value: encoder.encode("x") }],
        failure: [
          { type: "put", key: client.key("a"), value: encoder.encode("two"), previous: true },
          { type: "range", request: { key: client.key("a") } },
          { type: "delete", key: client.key("b"), end: client.key("c"), previous: true },
        ],
      });
      assert.equal(result.succeeded, false);
      const [put, range, deletion] = result.results;
      assert.equal(put?.type === "put" ? text(put.previous) : "", "one");
      assert.equal(range?.type === "range" ? text(range.result.kvs[0]) : "", "two");
      assert.equal(range?.type === "range" ? range.result.revision : 0, result.revision);
      assert.deepEqual(deletion, { type: "delete", deleted: 0, previous: [] });
      assert.equal(await client.get("never"), undefined);
    },
  ],
  [
    "nested transactions compare against the initial state, and share the revision",
    async (client) => {
      const before = await client.put("a", "one");
      const result = await client.transact({
        success: [
          { type: "put", key: client.key("a"), value: encoder.encode("two") },
          {
            type: "txn",
            txn: {
              compare: [
                { key: client.key("a"), target: "value", operator: "=", value: encoder.encode("one") },
              ],
              success: [{ type: "put", key: client.key("b"), value: encoder.encode("nested") }],
              failure: [],
            },
          },
        ],
      });
      assert.equal(result.revision, before + 1);
      const nested = result.results[1];
      assert.equal(nested?.type === "txn" && nested.result.succeeded, true);
      assert.deepEqual(
        (await client.list()).kvs.map((kv) => [kv.modRevision, text(kv)]),
        [
          [before + 1, "two"],
          [before + 1, "nested"],
        ],
      );
    },
  ],
  [
    "a range delete removes all keys in one revision",
    async (client) => {
      for (const name of ["a", "b", "c"]) await client.put(name, name);
      const watch = client.watch();
      await watch.started();
      const result = await client.transact({
        success: [{ type: "delete", key: client.prefix, end: client.key("c"), previous: true }],
      });
      const deletion = result.results[0];
      assert.equal(deletion?.type === "delete" && deletion.deleted, 2);
      assert.deepEqual(deletion?.type === "delete" && deletion.previous.map(text), ["a", "b"]);
      assert.deepEqual(client.names((await client.list()).kvs), ["c"]);
      await watch.upTo(result.revision);
      assert.deepEqual(watch.calls.at(-1)?.revisions, [result.revision, result.revision]);
      watch.cancel();
    },
  ],
  [
    "a transaction that changes a key twice is rejected",
    async (client) => {
      const put = { type: "put" as const, key: client.key("a"), value: encoder.encode("x") };
      await assert.rejects(
        client.transact({ success: [put, put] }),
        rejectedWith("BadRequest", /duplicate key/),
      );
      await assert.rejects(
        client.transact({
          success: [put, { type: "delete", key: client.prefix, end: prefixEnd(client.prefix) }],
        }),
        rejectedWith("BadRequest", /duplicate key/),
      );
      await assert.rejects(
        client.transact({ success: [{ ...put, key: "" }] }),
        rejectedWith("BadRequest", /key is not provided/),
      );
    },
  ],
  [
    "a transaction with the wrong fenceTerm is rejected",
    async (client) => {
      const { term } = await client.backend.status();
      const success: Transaction["success"] = [
        { type: "put", key: client.key("a"), value: encoder.encode("x") },
      ];
      await assert.rejects(
        client.transact({ success, fenceTerm: term + 1 }),
        rejectedWith("Conflict", /^fenced: /),
      );
      assert.equal(await client.get("a"), undefined);
      assert.equal((await client.transact({ success, fenceTerm: term })).succeeded, true);
    },
  ],
  [
    "a put requires its lease to exist, and preserves the 64-bit lease ID",
    async (client) => {
      const id = "7587848943239472663";
      const put = { type: "put", key: client.key("a"), value: encoder.encode("x"), lease: id } as const;
      await assert.rejects(
        client.transact({ success: [put] }),
        rejectedWith("NotFound", /requested lease not found/),
      );
      assert.equal(await client.get("a"), undefined);
      const granted = await client.backend.leases.grant(id, 600);
      assert.deepEqual([granted.id, granted.ttlSeconds], [id, 600]);
      await client.transact({ success: [put] });
      assert.equal((await client.get("a"))?.lease, id);
      const compared = await client.transact({
        compare: [{ key: put.key, target: "lease", operator: ">", lease: "7587848943239472662" }],
      });
      assert.equal(compared.succeeded, true);
      await client.backend.leases.revoke(id);
      assert.equal(await client.get("a"), undefined);
    },
  ],
  [
    "revoking a lease deletes its keys in one revision",
    async (client) => {
      const { leases } = client.backend;
      const { id } = await leases.grant("0", 600);
      assert.match(id, /^[1-9]\d*$/);
      for (const name of ["b", "a", "moved", "gone"])
        await client.transact({
          success: [{ type: "put", key: client.key(name), value: encoder.encode(name), lease: id }],
        });
      // A key belongs to the lease of its most recent put.
      await client.put("moved", "free");
      const before = await client.remove("gone");
      const { keys, grantedSeconds, ttlSeconds } = await leases.inspect(id, true);
      assert.deepEqual(keys, [client.key("a"), client.key("b")]);
      assert.ok(grantedSeconds === 600 && ttlSeconds > 590 && ttlSeconds <= 600);
      assert.ok((await leases.list()).includes(id));
      assert.equal(await leases.renew(id), 600);
      const watch = client.watch();
      await watch.started();
      const revision = await leases.revoke(id);
      assert.equal(revision, before + 1);
      await watch.upTo(revision);
      assert.deepEqual(watch.describe(client.prefix), [`${revision} delete a `, `${revision} delete b `]);
      watch.cancel();
      assert.deepEqual(client.names((await client.list()).kvs), ["moved"]);
      const missing = rejectedWith("NotFound", /^etcdserver: requested lease not found$/);
      await assert.rejects(leases.revoke(id), missing);
      await assert.rejects(leases.renew(id), missing);
      await assert.rejects(leases.inspect(id, false), missing);
      assert.ok(!(await leases.list()).includes(id));
    },
  ],
  [
    "lease IDs are unique, and TTLs are bounded",
    async (client) => {
      const { leases } = client.backend;
      const { id, ttlSeconds } = await leases.grant("0", 1);
      assert.ok(ttlSeconds >= 2, "the TTL must outlast an election");
      await assert.rejects(
        leases.grant(id, 60),
        rejectedWith("AlreadyExists", /^etcdserver: lease already exists$/),
      );
      await assert.rejects(
        leases.grant("0", 9_000_000_001),
        rejectedWith("BadRequest", /too large lease TTL/),
      );
      await leases.revoke(id);
    },
  ],
  [
    "a put can keep the existing value or lease",
    async (client) => {
      const { leases } = client.backend;
      const { id } = await leases.grant("0", 600);
      const key = client.key("a");
      const empty = new Uint8Array(0);
      const put = { type: "put", key, value: encoder.encode("x") } as const;
      await assert.rejects(
        client.transact({ success: [{ ...put, ignoreLease: true }] }),
        rejectedWith("BadRequest", /^etcdserver: key not found$/),
      );
      await client.transact({ success: [{ ...put, lease: id }] });
      await client.transact({ success: [{ ...put, value: encoder.encode("y"), ignoreLease: true }] });
      assert.deepEqual([text(await client.get("a")), (await client.get("a"))?.lease], ["y", id]);
      await client.transact({ success: [{ type: "put", key, value: empty, ignoreValue: true }] });
      assert.deepEqual([text(await client.get("a")), (await client.get("a"))?.lease], ["y", "0"]);
      await assert.rejects(
        client.transact({ success: [{ ...put, ignoreValue: true }] }),
        rejectedWith("BadRequest", /^etcdserver: value is provided$/),
      );
      await assert.rejects(
        client.transact({ success: [{ ...put, lease: id, ignoreLease: true }] }),
        rejectedWith("BadRequest", /^etcdserver: lease is provided$/),
      );
      await leases.revoke(id);
    },
  ],
  [
    "a watch receives new events in order, with previous values",
    async (client) => {
      const watch = client.watch();
      await watch.started();
      const one = await client.put("a", "one");
      const two = await client.put("a", "two");
      const gone = await client.remove("a");
      await watch.upTo(gone);
      assert.deepEqual(watch.describe(client.prefix), [
        `${one} put a one`,
        `${two} put a two`,
        `${gone} delete a `,
      ]);
      assert.deepEqual(
        watch.events.map((event) => text(event.previous)),
        [undefined, "one", "two"],
      );
      watch.cancel();
      assert.deepEqual([watch.ended, watch.error], [true, undefined]);
    },
  ],
  [
    "a watch from a past revision replays history and continues",
    async (client) => {
      const one = await client.put("a", "one");
      const two = await client.put("a", "two");
      await client.put("b", "b");
      const watch = client.watch(two);
      await watch.upTo(two + 1);
      const gone = await client.remove("b");
      await watch.upTo(gone);
      assert.deepEqual(watch.describe(client.prefix), [
        `${two} put a two`,
        `${two + 1} put b b`,
        `${gone} delete b `,
      ]);
      assert.equal(watch.events[0]?.previous?.modRevision, one);
      watch.cancel();
    },
  ],
  [
    "a watch from a future revision skips earlier events",
    async (client) => {
      const one = await client.put("a", "one");
      const watch = client.watch(one + 2);
      await client.put("a", "two");
      const three = await client.put("a", "three");
      await watch.upTo(three);
      assert.deepEqual(watch.describe(client.prefix), [`${three} put a three`]);
      watch.cancel();
    },
  ],
  [
    "a watch reports progress when keys outside its range change",
    async (client) => {
      const watch = client.watch();
      await watch.started();
      const other = new TestClient(client.backend);
      const revision = await other.put("elsewhere", "x");
      await watch.upTo(revision);
      assert.deepEqual(watch.events, []);
      watch.cancel();
    },
  ],
  [
    "every watch receives each concurrent change exactly once",
    async (client) => {
      const start = await client.backend.readRevision();
      const early = client.watch(start + 1);
      const revisions = await Promise.all(
        Array.from({ length: 200 }, async (_, at) => client.put(`k${at % 20}`, `${at}`)),
      );
      assert.equal(new Set(revisions).size, 200, "each change has a revision of its own");
      const last = Math.max(...revisions);
      const late = client.watch(start + 1);
      await early.upTo(last);
      await late.upTo(last);
      assert.equal(early.events.length, 200);
      assert.deepEqual(late.events, early.events);
      early.cancel();
      late.cancel();
    },
  ],
  [
    "concurrent compare-and-put loses no updates",
    async (client) => {
      const key = client.key("counter");
      let wins = 0;
      const increment = async () => {
        for (let round = 0; round < 10; round++) {
          const kv = await client.get("counter");
          const number = Number(text(kv) ?? 0);
          const result = await client.transact({
            compare: [{ key, target: "mod", operator: "=", number: kv?.modRevision ?? 0 }],
            success: [{ type: "put", key, value: encoder.encode(String(number + 1)) }],
          });
          if (result.succeeded) wins++;
        }
      };
      await Promise.all(Array.from({ length: 8 }, increment));
      assert.equal(text(await client.get("counter")), String(wins));
    },
  ],
  [
    "readRevision covers every acknowledged write",
    async (client) => {
      const revision = await client.put("a", "one");
      assert.ok((await client.backend.readRevision()) >= revision);
    },
  ],
  [
    "compaction removes only history",
    async (client) => {
      const one = await client.put("a", "one");
      const two = await client.put("a", "two");
      await client.put("gone", "x");
      await client.remove("gone");
      const last = await client.put("b", "b");
      await client.backend.compact(last);
      await assert.rejects(async () => client.get("a", one), rejectedWith("Expired", /has been compacted/));
      assert.equal((await client.get("a", last))?.modRevision, two);
      assert.deepEqual(client.names((await client.list({ revision: last })).kvs), ["a", "b"]);
      await assert.rejects(client.backend.compact(one), rejectedWith("Expired", /has been compacted/));
      await assert.rejects(
        client.backend.compact(last + 1_000_000),
        rejectedWith("BadRequest", /future revision/),
      );
      const watch = client.watch(one);
      await watch.until(() => watch.ended, "the end of the watch");
      rejectedWith("Expired", /has been compacted/)(watch.error);
      const next = await client.put("a", "three");
      const later = client.watch(next);
      await later.upTo(next);
      assert.deepEqual(later.describe(client.prefix), [`${next} put a three`]);
      later.cancel();
    },
  ],
  [
    "status and onLeadership agree on the leader",
    async (client) => {
      const status = await client.backend.status();
      assert.equal(status.ready, true);
      assert.ok(status.term >= 1 && status.revision >= 1 && status.leaderId !== undefined);
      assert.equal(status.members.filter((member) => member.isLeader).length, 1);
      const leads = await new Promise<boolean>((resolve) => {
        const isLeader = status.leaderId === status.memberId;
        const stop = client.backend.onLeadership(({ leading }) => {
          if (leading !== isLeader) return;
          resolve(leading);
          queueMicrotask(() => stop());
        });
      });
      assert.equal(leads, status.leaderId === status.memberId);
    },
  ],
];
