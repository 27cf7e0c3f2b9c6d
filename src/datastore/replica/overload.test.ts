/** Tests that a replica immediately rejects oversized requests, and proposals and reads beyond its queue limits. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { putTransaction } from "#lib/backend/put.test-support.ts";
import { StatusError } from "#lib/base/errors.ts";
import { ManualWorld } from "./manual-world.test-support.ts";

const put = (key: string, bytes: number) => putTransaction(key, new Uint8Array(bytes));

async function singleNode(): Promise<ManualWorld> {
  const world = new ManualWorld(5);
  world.bootstrap();
  await world.until(() => world.leader() === 0, "the leader");
  return world;
}

/** Returns the errors of the rejected calls. */
async function rejections(world: ManualWorld, calls: Promise<unknown>[]): Promise<StatusError[]> {
  const results = await world.during(Promise.allSettled(calls));
  return results.flatMap((result) => (result.status === "rejected" ? [result.reason as StatusError] : []));
}

test("rejects a value over etcd's size limit with etcd's message, and stores a value just under it", async () => {
  const world = await singleNode();
  const { backend } = world.node(0);
  await assert.rejects(world.during(backend.transact(put("/large", 1_572_864))), (error) => {
    assert.ok(error instanceof StatusError && error.reason === "RequestEntityTooLarge");
    assert.equal(error.message, "etcdserver: request is too large");
    return true;
  });
  await world.during(backend.transact(put("/fits", 1_572_000)));
  assert.equal((await world.during(backend.range({ key: "/fits" }))).kvs[0]?.value.length, 1_572_000);
});

test("rejects proposals beyond the queue limit with Retry-After, and executes the others", async () => {
  const world = await singleNode();
  const { backend } = world.node(0);
  const calls = Array.from({ length: 9000 }, (_, at) => backend.transact(put(`/k${at}`, 10)));
  const rejected = await rejections(world, calls);
  assert.equal(rejected.length, 9000 - 8192);
  for (const { reason, details } of rejected) {
    assert.equal(reason, "TooManyRequests");
    assert.equal(details?.retryAfterSeconds, 1);
  }
  const { count } = await world.during(backend.range({ key: "/k", end: "/l", countOnly: true }));
  assert.equal(count, 8192);
  await world.during(backend.transact(put("/after", 10)));
});

test("limits the total size of pending proposals", async () => {
  const world = await singleNode();
  const { backend } = world.node(0);
  const calls = Array.from({ length: 80 }, (_, at) => backend.transact(put(`/b${at}`, 1 << 20)));
  const rejected = await rejections(world, calls);
  assert.ok(rejected.length >= 14 && rejected.length <= 16, `${rejected.length} rejected`);
  assert.ok(rejected.every(({ reason }) => reason === "TooManyRequests"));
});

test("rejects reads beyond the queue limit, and serves the others", async () => {
  const world = await singleNode();
  const { backend } = world.node(0);
  const calls = Array.from({ length: 17_000 }, () => backend.range({ key: "/a" }));
  const rejected = await rejections(world, calls);
  assert.equal(rejected.length, 17_000 - 16_384);
  assert.ok(rejected.every(({ reason }) => reason === "TooManyRequests"));
});
