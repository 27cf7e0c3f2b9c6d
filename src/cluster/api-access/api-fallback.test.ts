import assert from "node:assert/strict";
import { test } from "node:test";
import type { Reachability } from "#kube/contracts/host-reachability.ts";
import { silentLogger } from "#lib/testing/silent-logger.test-support.ts";
import { until } from "#lib/testing/until.test-support.ts";
import { createClient } from "#kube/client/client.ts";
import { TestApi } from "#apiserver/server/test-api.test-support.ts";
import { createInformer } from "#kube/client/informer.ts";
import { systemClock } from "#lib/async/system-clock.ts";
import type { ReplicaStatus } from "#datastore/replica/types.ts";
import { ApiFallback } from "./api-fallback.ts";

const nodes = { group: "", version: "v1", plural: "nodes" };

test("a node that is cut off from only the leader uses another node's API server until it reconnects", async (t) => {
  const { client, remote, open, setReady } = setUp({ leader: "indirect", other: "direct" });
  const informer = createInformer({ client, resource: nodes, clock: systemClock, logger: silentLogger });
  t.after(() => informer.stop());
  await informer.whenSynced();
  setReady(false);
  assert.deepEqual(open, ["other:16443"]);
  remote.put("nodes", { metadata: { name: "added" } });
  await until(() => informer.get("added") !== undefined, "the watch has moved");

  await client.create(nodes, { metadata: { name: "removed" } });
  await assert.rejects(client.get(nodes, undefined, "removed"), { code: 404 });

  setReady(true);
  assert.deepEqual(open, []);
  await assert.rejects(client.get(nodes, undefined, "added"), { code: 404 });
});

test("does not fall back during an election, a quorum loss or a partition between followers", () => {
  for (const [ready, leader, other] of [
    [false, "silent", "direct"],
    [false, "silent", "silent"],
    [true, "direct", "indirect"],
  ] as const) {
    const { open, setReady } = setUp({ leader, other });
    setReady(ready);
    assert.deepEqual(open, []);
  }
});

test("a node with a full disk uses the API servers of the members that replicate", () => {
  const { open, setReady } = setUp({});
  setReady(false, "the disk is full");
  assert.deepEqual(open, ["leader:16443"]);
  setReady(true);
  assert.deepEqual(open, []);
});

function setUp(reachability: Record<string, Reachability>) {
  const remote = new TestApi();
  const open: string[] = [];
  const listeners = new Set<(status: ReplicaStatus) => void>();
  const fallback = new ApiFallback({
    onStatus(callback) {
      listeners.add(callback);
      return () => listeners.delete(callback);
    },
    machines: { reachOf: (name) => reachability[name], onChange: () => () => {} },
    connect(endpoints) {
      open.push(...endpoints);
      return {
        handler: remote.handler,
        reconnect: async () => undefined,
        current: () => open[0],
        close: () => Promise.resolve(void open.splice(0)),
      };
    },
    logger: silentLogger,
  });
  const members = ["self", "leader", "other"].map((name) => ({
    id: name,
    name,
    apiAddress: `${name}:16443`,
    replicating: name !== "other",
  }));
  const setReady = (ready: boolean, writeProblem?: string) =>
    listeners.forEach((each) => each({ ready, writeProblem, members, memberId: "self" } as ReplicaStatus));
  const client = createClient({ transport: fallback.wrap(new TestApi().handler), userAgent: "test" });
  return { client, remote, open, setReady };
}
