import assert from "node:assert/strict";
import {
  appendFileSync,
  mkdtempSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { TestContext } from "node:test";
import { test } from "node:test";
import { skippedRevisions } from "#datastore/store/fork.ts";
import type { Backend, Operation } from "#lib/backend/backend.ts";
import { MemoryBackend } from "#lib/backend/memory-backend.ts";
import type { Clock } from "#lib/base/ports.ts";
import { silentLogger } from "#lib/testing/silent-logger.test-support.ts";
import { until } from "#lib/testing/until.test-support.ts";
import { keptVersions } from "../plan/timeline.ts";
import { readJournal } from "./read.ts";
import { Recorder } from "./recorder.ts";
import { encodeMarker } from "./record.ts";
import { listSegments } from "./segments.ts";

const dayMs = 86_400_000;

async function setUp(t: TestContext, { maxBytes = 1 << 20 } = {}) {
  const root = mkdtempSync(join(tmpdir(), "trivet-undo-"));
  const directory = join(root, "undo");
  const backend = new MemoryBackend();
  let nowMs = 100 * dayMs;
  const timers = new Set<() => void>();
  const clock: Clock = {
    nowMs: () => nowMs,
    monotonicMs: () => nowMs,
    setTimer: (_, callback) => (timers.add(callback), { cancel: () => timers.delete(callback) }),
  };
  let skipped = 0;
  const start = () =>
    new Recorder({
      backend: withSkippedRevisions(backend, skipped),
      directory,
      clock,
      logger: silentLogger,
      maxBytes,
    });
  let recorder = start();
  t.after(async () => {
    await recorder.close();
    rmSync(root, { recursive: true });
  });
  const write = (operation: Operation) =>
    backend.transact({ compare: [], success: [operation], failure: [] });
  const keyOf = (name: string) => `/registry/configmaps/kube-system/${name}`;
  const read = async () => (await recorder.catchUp(), readJournal(directory));
  await read();
  return {
    directory,
    timers,
    read,
    write,
    catchUp: () => recorder.catchUp(),
    reach: () => recorder.reach(),
    advance: (ms: number) => (nowMs += ms),
    compact: async () => backend.compact(await backend.readRevision()),
    async fork() {
      await backend.compact(await backend.readRevision());
      skipped += skippedRevisions;
    },
    put(name: string, content: object = {}, metadata: object = {}) {
      const object = {
        kind: "ConfigMap",
        apiVersion: "v1",
        metadata: { name, uid: name, ...metadata },
        ...content,
      };
      return write({ type: "put", key: keyOf(name), value: Buffer.from(JSON.stringify(object)) });
    },
    remove: (name: string) => write({ type: "delete", key: keyOf(name) }),
    changeLog: async () =>
      (await read())?.changes.map(({ type, identity }) => `${type} ${identity.metadata.name}`),
    lastFile: async () => (await listSegments(directory)).at(-1)!.path,
    async whileDown(work: () => Promise<unknown>) {
      await recorder.close();
      await work();
      recorder = start();
    },
  };
}

function withSkippedRevisions(backend: Backend, skipped: number): Backend {
  const shifted: Pick<Backend, "readRevision" | "range" | "status" | "watch"> = {
    readRevision: async () => skipped + (await backend.readRevision()),
    range: (request) =>
      backend.range(request).then((each) => ({ ...each, revision: skipped + each.revision })),
    status: () =>
      backend.status().then((each) => ({ ...each, compactRevision: skipped + each.compactRevision })),
    watch: (request, { onEvents, onEnd }) =>
      backend.watch(
        { ...request, fromRevision: request.fromRevision! - skipped },
        {
          onEnd,
          onEvents: (events, revision) =>
            onEvents(
              events.map((each) => ({
                ...each,
                kv: { ...each.kv, modRevision: skipped + each.kv.modRevision },
              })),
              skipped + revision,
            ),
        },
      ),
  };
  return shifted as Backend;
}

test("previous versions survive compaction, in files that only root can read", async (t) => {
  const node = await setUp(t);
  await node.put("a", { data: { v: "1" } });
  await node.put("a", { data: { v: "2" } });
  await node.put("a", { data: { v: "2" } }, { deletionTimestamp: "2026-01-01T00:00:00Z" });
  await node.put("a", { data: { v: "by a finalizer" } }, { deletionTimestamp: "2026-01-01T00:00:00Z" });
  await node.remove("a");
  await node.compact();
  assert.deepEqual(
    (await node.read())?.changes.map((each) => [each.type, each.before()?.["data"]]),
    [
      ["created", undefined],
      ["changed", { v: "1" }],
      ["deleted", { v: "2" }],
    ],
  );
  assert.equal(statSync(await node.lastFile()).mode & 0o777, 0o600);
});

test("heartbeats, status updates, controlled pods and non-JSON values are not recorded", async (t) => {
  const node = await setUp(t);
  await node.put("web", { kind: "Service", status: { ready: 0 } }, { managedFields: [{ time: "1" }] });
  await node.read();
  await node.put("web", { kind: "Service", status: { ready: 1 } }, { managedFields: [{ time: "2" }] });
  await node.put("lease", { kind: "Lease", apiVersion: "coordination.k8s.io/v1" });
  await node.put("pod", { kind: "Pod" }, { ownerReferences: [{ controller: true }] });
  await node.remove("pod");
  await node.put("without-pods", { kind: "Endpoints" });
  await node.write({ type: "put", key: "/registry/pods/a/b", value: Buffer.from("k8s\0") });
  assert.equal(node.timers.size, 0);
  assert.deepEqual(await node.changeLog(), ["created web"]);
});

test("detects a change regardless of where the object has a status field", async (t) => {
  const node = await setUp(t);
  const managedFields = [{ manager: "a]b" }];
  for (const value of [1, 2]) {
    await node.put("last", { spec: { value }, status: {} }, { managedFields });
    await node.put("within", { spec: { a: 1, status: { value } } }, { generation: value, managedFields });
    await node.put("labels", { status: {} }, { managedFields, labels: { value } });
    await node.put("status-only", { status: { value, status: {} } }, { managedFields });
  }
  assert.deepEqual((await node.changeLog())?.slice(4), ["changed last", "changed within", "changed labels"]);
});

test("resumes from the datastore after a torn write, recording each change once with its original time", async (t) => {
  const node = await setUp(t);
  await node.put("a");
  await node.whileDown(async () => {
    appendFileSync(await node.lastFile(), "\0\0\0\n1234abcd chan");
    await node.put("b", {}, { managedFields: [{ time: new Date(node.advance(5000)).toISOString() }] });
    node.advance(60_000);
  });
  assert.deepEqual(await node.changeLog(), ["created a", "created b"]);
  const { changes, gaps } = (await node.read())!;
  assert.deepEqual([changes[1]!.timeMs - changes[0]!.timeMs, gaps], [5000, []]);
});

test("changes compacted while the node was down, and corrupt lines, are reported as gaps", async (t) => {
  const node = await setUp(t);
  await node.put("a");
  await node.whileDown(async () => (await node.put("missed"), node.compact()));
  await node.put("b");
  assert.deepEqual(
    [await node.changeLog(), (await node.read())?.gaps.length],
    [["created a", "created b"], 1],
  );
  const file = await node.lastFile();
  writeFileSync(file, readFileSync(file, "utf8").replace('"name":"a"', '"name":"x"'));
  assert.deepEqual([await node.changeLog(), (await node.read())?.gaps.length], [["created b"], 2]);
});

test("reports an error while the journal is not writable, and loses no changes", async (t) => {
  const node = await setUp(t);
  renameSync(node.directory, `${node.directory}.aside`);
  writeFileSync(node.directory, "");
  await node.put("a");
  await assert.rejects(node.read(), /failed to write this node's undo history: ENOTDIR/);
  await node.put("b");
  rmSync(node.directory);
  renameSync(`${node.directory}.aside`, node.directory);
  assert.deepEqual(await node.changeLog(), ["created a", "created b"]);
});

test("a busy object loses its own oldest versions, and a deletion stays", async (t) => {
  const node = await setUp(t, { maxBytes: 64_000 });
  await node.put("precious", { data: { v: "1" } });
  await node.put("precious", { data: { v: "2" } });
  await node.remove("precious");
  const { start } = (await node.read())!;
  for (let count = 0; count < 60; count++) {
    node.advance(1000);
    await node.put("busy", { data: { count, filler: "x".repeat(4000) } });
    await node.catchUp();
  }
  const journal = (await node.read())!;
  assert.ok(journal.sizeBytes <= 64_000, `${journal.sizeBytes} bytes`);
  assert.deepEqual([journal.start, journal.gaps], [start, []]);
  const [precious, busy] = Map.groupBy(journal.changes, ({ identity }) => identity.metadata.name).values();
  assert.deepEqual(
    keptVersions(precious!).map((each) => each["data"]),
    [{ v: "1" }, { v: "2" }],
  );
  const counts = keptVersions(busy!).map((each) => (each["data"] as { count: number }).count);
  assert.ok(counts.length >= 8 && counts.at(-1) === 58 && counts[0] === 59 - counts.length, counts.join());
  assert.ok((await listSegments(node.directory)).length < 30, "thinned files are merged");

  const until = new Date(busy!.findLast(({ isThinned }) => isThinned)!.timeMs).toISOString();
  const since = new Date(start.timeMs).toISOString();
  const reach = { since, thinnedChanges: { until, object: "configmap/busy" } };
  assert.deepEqual(node.reach(), reach);
  await node.whileDown(async () => undefined);
  await node.catchUp();
  assert.deepEqual(node.reach(), reach);
});

test("drops the oldest records if nothing can be thinned out, and moves the journal's start", async (t) => {
  const node = await setUp(t, { maxBytes: 2000 });
  for (let count = 0; count < 20; count++) {
    await node.put(`object-${count}`);
    await node.catchUp();
  }
  const { sizeBytes, start, changes, gaps } = (await node.read())!;
  assert.ok(sizeBytes <= 2000 && changes.length >= 5, `${changes.length} changes in ${sizeBytes} bytes`);
  assert.deepEqual([start.revision, gaps], [changes[0]!.revision - 1, []]);
});

test("a change expires after a week, even if nothing else changes", async (t) => {
  const node = await setUp(t);
  await node.put("a");
  await node.read();
  node.advance(7 * dayMs);
  assert.deepEqual(await node.changeLog(), ["created a"]);
  node.advance(dayMs);
  await node.put("lease", { kind: "Lease", apiVersion: "coordination.k8s.io/v1" });
  for (const timer of node.timers) timer();
  await until(async () => (await readJournal(node.directory))?.changes.length === 0, "the change to expire");
});

test("disabling the history removes the files, and enabling it again does not backfill", async (t) => {
  const node = await setUp(t);
  await node.put("a");
  await node.put("trivet-settings", { data: { "undo-history": "off" } });
  await node.remove("a");
  assert.equal(await node.read(), undefined);
  assert.deepEqual(await listSegments(node.directory), []);
  await node.put("trivet-settings", { data: { "undo-history": "1h" } });
  await node.put("b");
  assert.deepEqual(await node.changeLog(), ["created b"]);
  await node.put("trivet-settings", { data: { "undo-history": "mistyped" } });
  assert.deepEqual(await node.changeLog(), ["created b", "changed trivet-settings"]);
});

test("records without a setting, and a deleted setting that was longer than the default stays in effect", async (t) => {
  const node = await setUp(t);
  await node.put("a");
  await node.put("trivet-settings", { data: { "undo-history": "30d" } });
  await node.read();
  await node.whileDown(() => node.remove("trivet-settings"));
  node.advance(10 * dayMs);
  assert.deepEqual(await node.changeLog(), [
    "created a",
    "created trivet-settings",
    "deleted trivet-settings",
  ]);
});

test("the history continues through any number of recoveries", async (t) => {
  const node = await setUp(t);
  for (const name of ["a", "b"]) {
    await node.put(name);
    await node.read();
    await node.whileDown(() => node.fork());
  }
  await node.put("c");
  assert.deepEqual(await node.changeLog(), ["created a", "created b", "created c"]);
});

for (const datastore of ["etcd", "Trivet"])
  test(`the history is moved aside after a restore of ${datastore}'s datastore has reverted it`, async (t) => {
    const node = await setUp(t);
    await node.put("a");
    await node.read();
    await node.whileDown(async () => {
      appendFileSync(await node.lastFile(), encodeMarker("seen", { revision: 1000, timeMs: 0 }));
      await (datastore === "etcd" ? node.compact() : node.fork());
    });
    assert.deepEqual(await node.changeLog(), []);
    const archive = join(node.directory, "../before-restore-19700411T000000Z/undo");
    assert.equal((await readJournal(archive))?.changes.length, 1);
  });
