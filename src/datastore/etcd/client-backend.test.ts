/** Tests EtcdBackend against a real etcd, including restarts and several nodes that share it. */
import assert from "node:assert/strict";
import { after, afterEach, before, describe, test } from "node:test";
import { backendConformance, WatchRecorder } from "#lib/backend/backend-conformance.test-support.ts";
import { putTransaction } from "#lib/backend/put.test-support.ts";
import { silentLogger } from "#lib/testing/silent-logger.test-support.ts";
import { until } from "#lib/testing/until.test-support.ts";
import { EtcdBackend } from "./client-backend.ts";
import { RealEtcd, skipWithoutEtcd } from "./etcd-server.test-support.ts";

/** Closed after each test, because a backend left open by a failed test would keep the process alive. */
const opened = new Set<EtcdBackend>();

async function open(etcd: RealEtcd, name: string, prefix?: string): Promise<EtcdBackend> {
  const backend = await EtcdBackend.open({
    endpoints: ["http://127.0.0.1:1", etcd.endpoint],
    tls: {},
    clusterId: prefix ?? "cluster",
    member: { id: Buffer.from(name.padEnd(8)).toString("hex"), name, apiAddress: "", failureDomain: "" },
    ...(prefix === undefined ? {} : { prefix }),
    logger: silentLogger,
  });
  opened.add(backend);
  return backend;
}

async function waitForLeadership(backend: EtcdBackend): Promise<number> {
  return until(() => {
    const leadership = { leading: false, term: 0 };
    backend.onLeadership((now) => Object.assign(leadership, now))();
    return leadership.leading ? leadership.term : undefined;
  }, "leadership");
}

const put = (key: string, text: string) => putTransaction(key, Buffer.from(text));

if (skipWithoutEtcd === false)
  backendConformance("an external etcd", async () => {
    const etcd = await RealEtcd.start();
    const backend = await open(etcd, "one");
    await waitForLeadership(backend);
    return {
      backend,
      close: async () => {
        await backend.close();
        await etcd.close();
      },
    };
  });

describe("nodes that share an etcd", { skip: skipWithoutEtcd }, () => {
  let etcd: RealEtcd;
  before(async () => {
    etcd = await RealEtcd.start();
  });
  afterEach(async () => {
    for (const backend of opened) await backend.close();
    opened.clear();
  });
  after(() => etcd.close());

  test("a node is a candidate for the virtual IP until its announcement expires or is withdrawn", async () => {
    const one = await open(etcd, "one", "/stand/");
    await waitForLeadership(one);
    const two = await open(etcd, "two", "/stand/");
    const waitForCandidates = (names: string, renew?: () => Promise<void>) =>
      until(async () => {
        await renew?.();
        const { members } = await two.status();
        return members.flatMap(({ name, standsForApi }) => (standsForApi ? name : [])).join() === names;
      }, `the candidates ${names}`);
    await two.offerToHoldVirtualIp(600_000);
    await waitForCandidates("one,two", () => one.offerToHoldVirtualIp(1000));
    await waitForCandidates("two");
    await waitForCandidates("one,two", () => one.offerToHoldVirtualIp(1000));
    await Promise.all([
      one.offerToHoldVirtualIp(0),
      two.offerToHoldVirtualIp(600_000),
      two.offerToHoldVirtualIp(0),
    ]);
    await waitForCandidates("");
  });

  test("after a leader change, writes fenced with the old term are rejected", async () => {
    const one = await open(etcd, "one", "/lead/");
    const oldTerm = await waitForLeadership(one);
    const two = await open(etcd, "two", "/lead/");
    const fenced = { ...put("/a", "1"), fenceTerm: oldTerm };
    await one.transact(fenced);
    const { members, leaderId, memberId } = await two.status();
    const seen = members.map(({ name, online, isLeader }) => `${name} ${online} ${isLeader}`);
    assert.deepEqual(seen.toSorted(), ["one true true", "two true false"]);
    assert.notEqual(leaderId, memberId);
    await one.close();
    const term = await waitForLeadership(two);
    assert.ok(term > oldTerm);
    await assert.rejects(two.transact(fenced), /^StatusError: fenced: /);
    await two.transact({ ...fenced, fenceTerm: term });
    await two.close();
  });

  test("a watch that starts before the feed's buffer reads etcd's history and continues with new events", async () => {
    const one = await open(etcd, "one", "/past/");
    const revisions: number[] = [];
    for (let index = 0; index < 5; index++)
      revisions.push((await one.transact(put(`/w/${index}`, "x"))).revision);
    const two = await open(etcd, "two", "/past/");
    const watch = new WatchRecorder(two, "/w/", revisions[1]);
    revisions.push((await two.transact(put("/w/new", "x"))).revision);
    await watch.upTo(revisions.at(-1) ?? 0);
    assert.deepEqual(
      watch.events.map(({ kv }) => kv.modRevision),
      revisions.slice(1),
    );
    await one.close();
    await two.close();
    assert.match(watch.error?.message ?? "", /closed/);
  });

  test("writes under another prefix appear as watch progress", async () => {
    const mine = await open(etcd, "one", "/mine/");
    const other = await open(etcd, "two", "/other/");
    const watch = new WatchRecorder(mine, "/w");
    await other.transact(put("/w", "x"));
    await watch.upTo(await mine.readRevision());
    assert.deepEqual(watch.events, []);
    assert.equal((await mine.range({ key: "\0", end: "\0" })).count, 0);
    await mine.close();
    await other.close();
  });

  test("after an etcd restart, watches resume without a gap and the same node leads again", async () => {
    const backend = await open(etcd, "one", "/again/");
    await waitForLeadership(backend);
    const watch = new WatchRecorder(backend, "/w/");
    await backend.transact(put("/w/1", "x"));
    await etcd.kill();
    try {
      await assert.rejects(
        backend.transact(put("/w/lost", "x")),
        /failed to connect to|is not responding|timed out/,
      );
    } finally {
      await etcd.run();
    }
    const { revision } = await until(
      () => backend.transact(put("/w/2", "x")).catch(() => undefined),
      "a write",
    );
    await watch.upTo(revision);
    assert.deepEqual(
      watch.events.map(({ kv }) => kv.key).filter((key) => key !== "/w/lost"),
      ["/w/1", "/w/2"],
    );
    assert.equal(watch.ended, false);
    await waitForLeadership(backend);
    await backend.close();
  });

  test("opening a prefix that belongs to another cluster fails and adds no member", async () => {
    const options = { endpoints: [etcd.endpoint], tls: {}, prefix: "/taken/", logger: silentLogger };
    const member = { id: "00000000000000aa", name: "a", apiAddress: "", failureDomain: "" };
    const one = await EtcdBackend.open({ ...options, member, clusterId: "one" });
    await assert.rejects(
      EtcdBackend.open({ ...options, member: { ...member, id: "00000000000000bb" }, clusterId: "two" }),
      /another cluster/,
    );
    assert.equal((await one.status()).members.length, 1);
    await one.close();
  });

  test("large ranges are read in pages at one revision", async () => {
    const backend = await open(etcd, "one", "/pages/");
    for (let batch = 0; batch < 11; batch++)
      await backend.transact({
        compare: [],
        success: Array.from({ length: 110 }, (_, index) => ({
          type: "put" as const,
          key: `/p/${String(batch * 110 + index).padStart(5, "0")}`,
          value: Buffer.from("x"),
        })),
        failure: [],
      });
    const all = await backend.range({ key: "/p/", end: "/p0" });
    assert.deepEqual([all.kvs.length, all.count, all.more], [1210, 1210, false]);
    assert.equal(new Set(all.kvs.map(({ key }) => key)).size, 1210);
    const limited = await backend.range({ key: "/p/", end: "/p0", limit: 700 });
    assert.deepEqual([limited.kvs.length, limited.count, limited.more], [700, 1210, true]);
    await backend.close();
  });
});
