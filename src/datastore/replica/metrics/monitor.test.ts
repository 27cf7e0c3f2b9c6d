import assert from "node:assert/strict";
import { after, before, describe, test } from "node:test";
import { until } from "#lib/testing/until.test-support.ts";
import { TestCluster, testLogger } from "../cluster.test-support.ts";
import type { ReplicaHandle } from "../types.ts";

test("the replica thread summarizes slow requests, and reports the rest when it stops", async () => {
  const lines: Record<string, unknown>[] = [];
  const warn = (message: string, fields = {}) => {
    if (message === "slow request") lines.push(fields);
  };
  const cluster = await TestCluster.start(1, { logger: { ...testLogger("node0"), warn }, slowRequestMs: 0 });
  try {
    for (let at = 0; at < 50; at++) await cluster.handle(0).backend.range({ key: `k${at}` });
    await cluster.handle(0).stop();
  } finally {
    await cluster.close();
  }
  assert.equal(lines.length, 11);
  assert.match(JSON.stringify(lines[10]!["leftOutValues"]), /k10.*k49/);
});

describe("metrics of three replicas", () => {
  let cluster: TestCluster;

  before(async () => {
    cluster = await TestCluster.start(3);
  });
  after(() => cluster.close());

  async function put(handle: ReplicaHandle, key: string): Promise<void> {
    const value = new Uint8Array(1000);
    await handle.backend.transact({ compare: [], success: [{ type: "put", key, value }], failure: [] });
  }

  test("writes update the metrics on the leader and on followers", async () => {
    const leader = await cluster.leader();
    const follower = (leader + 1) % 3;
    const watch = cluster
      .handle(follower)
      .backend.watch({ key: "k" }, { onEvents: () => undefined, onEnd: () => undefined });
    for (let at = 0; at < 20; at++) await put(cluster.handle(follower), `k${at}`);
    const onLeader = parseMetrics(await cluster.handle(leader).metrics());
    const onFollower = parseMetrics(await cluster.handle(follower).metrics());
    const status = await cluster.handle(leader).status();
    assert.equal(onLeader.get("etcd_server_has_leader"), 1);
    assert.equal(onLeader.get("etcd_server_is_leader"), 1);
    assert.equal(onFollower.get("etcd_server_is_leader"), 0);
    assert.equal(onLeader.get("etcd_server_leader_changes_seen_total"), 1);
    assert.ok(onLeader.get("etcd_server_proposals_committed_total")! >= 20);
    assert.ok(onFollower.get("etcd_server_proposals_applied_total")! >= 20);
    assert.equal(onFollower.get("etcd_server_proposals_pending"), 0);
    assert.equal(onFollower.get("etcd_debugging_mvcc_current_revision"), status.revision);
    assert.ok(onFollower.get("etcd_debugging_mvcc_keys_total")! >= 20);
    await until(
      async () =>
        parseMetrics(await cluster.handle(follower).metrics()).get("etcd_debugging_mvcc_watcher_total") === 2,
      "this watch, and the replica's own watch for removed nodes",
    );
    assert.equal(onLeader.get("etcd_mvcc_db_total_size_in_bytes"), status.databaseBytes);
    for (const node of [onLeader, onFollower]) {
      assert.ok(node.get("etcd_disk_wal_fsync_duration_seconds_count")! > 0);
      assert.ok(node.get("etcd_disk_backend_commit_duration_seconds_count")! > 0);
      assert.ok(node.get("trivet_replica_log_bytes")! > 0);
      assert.ok(node.get("trivet_replica_thread_active_seconds_total")! > 0);
      assert.equal(
        node.get('etcd_disk_wal_fsync_duration_seconds_bucket{le="+Inf"}'),
        node.get("etcd_disk_wal_fsync_duration_seconds_count"),
      );
    }
    const followerId = cluster.handle(follower).memberId;
    assert.ok(onLeader.get(`etcd_network_peer_sent_bytes_total{To="${followerId}"}`)! > 20_000);
    assert.ok(onLeader.get(`etcd_network_peer_received_bytes_total{From="${followerId}"}`)! > 20_000);
    assert.equal(onFollower.get('trivet_replica_request_duration_seconds_count{method="transact"}'), 20);
    const name = `member="node${follower}",id="${followerId}"`;
    assert.equal(onLeader.get(`trivet_replica_member_online{${name}}`), 1);
    // The other follower can complete the quorum before this one has acknowledged the last entry.
    const lag = async () =>
      parseMetrics(await cluster.handle(leader).metrics()).get(`trivet_replica_member_lag_entries{${name}}`);
    await until(async () => (await lag()) === 0, "the follower's lag to reach zero");
    assert.equal(onLeader.get(`trivet_replica_member_role{${name},role="voter"}`), 1);
    watch.cancel();
  });

  test("measures the round-trip time to peers", async () => {
    const [first, second] = [cluster.handle(0), cluster.handle(1)];
    const name = `etcd_network_peer_round_trip_time_seconds_count{To="${second.memberId}"}`;
    await until(async () => (parseMetrics(await first.metrics()).get(name) ?? 0) > 0, "a round trip");
  });

  test("every member counts a leader change", async () => {
    const before = await cluster.leader();
    const [target] = [0, 1, 2].filter((at) => at !== before);
    await cluster.handle(before).transferLeadership(cluster.handle(target!).memberId);
    for (const handle of cluster.handles) {
      await until(
        async () => parseMetrics(await handle.metrics()).get("etcd_server_leader_changes_seen_total") === 2,
        "the change",
      );
    }
  });

  test("every sample has a declared type, and no name is duplicated", async () => {
    const text = await cluster.handle(0).metrics();
    const lines = text.trim().split("\n");
    const types = lines.filter((line) => line.startsWith("# TYPE ")).map((line) => line.split(" ")[2]!);
    assert.equal(new Set(types).size, types.length);
    for (const line of lines.filter((each) => !each.startsWith("#"))) {
      assert.match(line, /^[a-z_]+(\{[^}]*\})? -?(\d+(\.\d+)?(e-?\d+)?)$/);
      const family = line.split(/[{ ]/)[0]!.replace(/_(bucket|sum|count)$/, "");
      assert.ok(types.includes(family) || types.includes(line.split(/[{ ]/)[0]!), line);
    }
    const samples = lines
      .filter((each) => !each.startsWith("#"))
      .map((each) => each.slice(0, each.lastIndexOf(" ")));
    assert.equal(new Set(samples).size, samples.length);
  });
});

/** Parses metrics into a map from name and labels to value. */
function parseMetrics(text: string): Map<string, number> {
  const lines = text.split("\n").filter((line) => line !== "" && !line.startsWith("#"));
  return new Map(
    lines.map((line) => [
      line.slice(0, line.lastIndexOf(" ")),
      Number(line.slice(line.lastIndexOf(" ") + 1)),
    ]),
  );
}
