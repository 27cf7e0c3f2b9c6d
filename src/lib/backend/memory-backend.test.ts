import assert from "node:assert/strict";
import { test } from "node:test";
import { backendConformance, WatchRecorder } from "./backend-conformance.test-support.ts";
import { MemoryBackend } from "./memory-backend.ts";

backendConformance("memory", async () => {
  const backend = new MemoryBackend();
  return { backend, close: async () => backend.close() };
});

test("close ends watches with an error, and later calls are rejected", async () => {
  const backend = new MemoryBackend();
  const watch = new WatchRecorder(backend, "/");
  await backend.close();
  assert.ok(watch.error !== undefined);
  await assert.rejects(backend.readRevision(), /closed/);
});

test("a backend that starts from another's keys continues its revisions, without its history", async () => {
  const put = (backend: MemoryBackend, key: string) =>
    backend.transact({ compare: [], success: [{ type: "put", key, value: Uint8Array.of(1) }], failure: [] });
  const everything = { key: "\0", end: "\0" };
  const first = new MemoryBackend();
  for (const key of ["/b", "/a", "/b"]) await put(first, key);
  const second = new MemoryBackend(await first.range(everything));
  await assert.rejects(second.range({ ...everything, revision: 3 }), /compacted/);
  for (const backend of [first, second]) await put(backend, "/a");
  assert.deepEqual(await second.range(everything), await first.range(everything));
});
