/** Tests mixed-release clusters: the format is upgraded once all members support it, and is never downgraded. */

import assert from "node:assert/strict";
import { join } from "node:path";
import { DatabaseSync } from "node:sqlite";
import { test } from "node:test";
import { putTransaction } from "#lib/backend/put.test-support.ts";
import { FatalError } from "#lib/base/errors.ts";
import { commonFormat, supportedFormats } from "#datastore/store/format.ts";
import { TestCluster } from "../cluster.test-support.ts";
import { decodeSegmentHeader } from "../log/log-record.ts";
import { ManualWorld } from "../manual-world.test-support.ts";
import type { ReplicaConfig } from "../replica-config.ts";

const { min, max } = supportedFormats;
const old = { formats: { min, max } };
const next = { formats: { min, max: max + 1 } };
/** A release that no longer supports the old format. */
const later = { formats: { min: max + 1, max: max + 2 } };

const put = (key: string) => putTransaction(key, new Uint8Array(10));

/** Returns the format of the newest log segment. */
function logFormat(world: ManualWorld, at: number): number | undefined {
  const files: ReadonlyMap<string, { bytes: Buffer }> = world.hosts[at]?.disk.files ?? new Map();
  const newest = [...files.keys()]
    .filter((name) => name.startsWith("log-"))
    .toSorted()
    .at(-1);
  return decodeSegmentHeader(files.get(newest ?? "")?.bytes ?? new Uint8Array(0))?.format;
}

function restart(world: ManualWorld, at: number, config: Partial<ReplicaConfig>): void {
  Object.assign(world.hosts[at] ?? {}, { config });
  world.start(at);
}

const write = (world: ManualWorld, key: string) =>
  world.during(world.node(world.leader()).backend.transact(put(key)));

test("a newer release joins an older cluster, and the format is upgraded once all nodes run it", async () => {
  const world = new ManualWorld(11, { config: { memberId: "", ...old } });
  world.bootstrap();
  await world.until(() => world.leader() === 0, "the leader");
  await world.join();
  await world.join({}, next);
  await world.until(() => world.roles() === "voter voter voter", "three voters");
  const { replica } = world.node(2);
  await world.until(() => {
    if (world.leader() >= 0 && world.leader() !== 2)
      world.node(world.leader()).replica.transferLeadership(replica.id);
    return world.leader() === 2;
  }, "the new node to lead");
  await write(world, "/mixed");
  await world.run(20_000);
  await write(world, "/still-mixed");
  assert.equal(logFormat(world, 2), max, "its log can still be read by the old release");

  for (const at of [0, 1]) {
    world.kill(at);
    restart(world, at, next);
    await world.until(() => world.leader() >= 0, "a leader");
  }
  await world.until(() => replica.store.getMeta("format") === String(max + 1), "the next format");
  await write(world, "/new");
  await world.until(
    () => [0, 1, 2].every((at) => logFormat(world, at) === max + 1),
    "logs of the next format",
  );

  const victim = (world.leader() + 1) % 3;
  world.kill(victim);
  assert.throws(
    () => restart(world, victim, old),
    (error) => {
      assert.ok(error instanceof FatalError && error.kind === "unsupported", String(error));
      const expected = `format ${max + 1}, but this release supports ${min} to ${max}: use a newer release`;
      assert.ok(error.message.includes(expected), error.message);
      return true;
    },
  );
  restart(world, victim, next);
  const { count } = await world.during(
    world.node(victim).backend.range({ key: "/", end: "0", countOnly: true }),
  );
  assert.equal(count, 3, "nothing is lost");
});

test("the format is not upgraded while the leader or a follower may still roll back", async () => {
  const world = new ManualWorld(11, { config: { memberId: "", ...old } });
  let holder = 0;
  world.bootstrap();
  await world.until(() => world.leader() === 0, "the leader");
  await world.join({}, { ...next, holdsFormat: () => holder === 1 });
  world.kill(0);
  restart(world, 0, { ...next, holdsFormat: () => holder === 0 });
  const format = () => Number(world.node(0).replica.store.getMeta("format"));
  for (; holder < 2; holder++) {
    await world.run(12_000);
    assert.equal(format(), max);
  }
  await world.until(() => format() === max + 1, "the next format");
});

test("an older release fails with a clear error when it joins a cluster with a newer format", async () => {
  const world = new ManualWorld(3, { config: { memberId: "", ...next } });
  world.bootstrap();
  assert.equal(
    world.node(0).replica.store.getMeta("format"),
    String(max + 1),
    "a new cluster starts with the newest format",
  );
  await world.until(() => world.leader() === 0, "the leader");
  await world.join({}, old);
  await world.until(() => (world.hosts[1]?.fatal.length ?? 0) > 0, "the fatal error");
  const error = world.hosts[1]?.fatal[0];
  assert.ok(error instanceof FatalError && error.kind === "unsupported");
  assert.ok(error.message.includes(`the cluster's datastore has format ${max + 1}`), error.message);
});

test("releases with disjoint format ranges have no common format", () => {
  assert.equal(commonFormat(old.formats, next.formats), max);
  assert.equal(commonFormat(later.formats, next.formats), max + 1);
  assert.equal(commonFormat(old.formats, later.formats), undefined);
});

test("rejects a database with a newer schema and leaves it unchanged", async () => {
  const cluster = await TestCluster.start(1);
  try {
    await cluster.handle(0).stop();
    const path = join(cluster.dataDir(0), "state.db");
    const database = new DatabaseSync(path);
    database.exec(
      `PRAGMA user_version = ${max + 1}; UPDATE meta SET value = '${max + 1}' WHERE name = 'format'`,
    );
    database.close();
    await assert.rejects(cluster.restart(0), (error) => {
      assert.ok(error instanceof FatalError && error.kind === "unsupported", String(error));
      return true;
    });
    const again = new DatabaseSync(path);
    assert.deepEqual({ ...again.prepare("PRAGMA user_version").get() }, { user_version: max + 1 });
    again.close();
  } finally {
    await cluster.close();
  }
});

test("the format is not upgraded if a member is replaced while the leader queries the members", async () => {
  const world = new ManualWorld(11, { config: { memberId: "", ...old } });
  world.bootstrap();
  await world.until(() => world.leader() === 0, "the leader");
  await world.join({}, next);
  world.kill(0);
  restart(world, 0, next);
  const { replica } = world.node(0);
  const response = Promise.withResolvers<Uint8Array>();
  let queried = false;
  replica.rpc.call = (_to, method) => {
    queried ||= method === "formats";
    return response.promise;
  };
  await world.until(() => queried, "the query");

  const { member } = world.hosts[1]!;
  await world.during(world.node(0).admin("replaceMember", member.id, { ...member, id: "00000000000000aa" }));
  response.resolve(Buffer.from(JSON.stringify(next.formats)));
  await world.run(100);
  assert.equal(replica.format, max);
});
