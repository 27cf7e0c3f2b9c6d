import assert from "node:assert/strict";
import { test } from "node:test";
import { readIssuedKeys, writeIssuedKeys, writeIssuedPemFiles } from "#cluster/pki/issued-keys.ts";
import { revokeNode } from "#cluster/pki/node-credentials.ts";
import { phases } from "#cluster/pki/phases.ts";
import { readCredentials } from "#cluster/pki/pki.ts";
import { clockWithFastTimers } from "#lib/testing/clocks.test-support.ts";
import { silentLogger } from "#lib/testing/silent-logger.test-support.ts";
import { until } from "#lib/testing/until.test-support.ts";
import { identity, startCluster, trustAt } from "./cluster.test-support.ts";
import { KeyFollower } from "./key-follower.ts";
import type { KeyConsumer } from "./key-follower.ts";
import { watchRotation } from "./watch-rotation.ts";

const clock = clockWithFastTimers(20);

test("a node follows each phase, and replaces its key and its other keys once", async (t) => {
  const cluster = await startCluster(t, "worker");
  const replacedIn: string[] = [];
  await using follower = follow(cluster, {
    replaceNodeKeys: () => replacedIn.push(readIssuedKeys(cluster.dataDir, "worker").position.phase),
  });
  const watch = watchRotation(cluster.backend, { clock, logger: silentLogger }, () => follower.checkNow());
  t.after(() => watch.close());
  await until(cluster.report, "the first report");
  for (const phase of phases) {
    await cluster.enter(2, phase);
    await until(async () => (await cluster.report())?.position.phase === phase, `the report of ${phase}`);
    assert.equal(readCredentials(cluster.dataDir, "agent").ca, trustAt(2, phase).bundles.cluster);
    assert.equal(await cluster.accepts(cluster.joined), phase === "accept");
  }
  assert.deepEqual([replacedIn, follower.keys.formerKeys.length], [["rekey"], 1]);
});

test("a node that lost power between its files repairs them, and reports a position only once it is installed", async (t) => {
  const cluster = await startCluster(t, "worker");
  const { dataDir, joined, report } = cluster;
  await cluster.enter(2, "refresh");
  const { keys } = await cluster.checkIn(joined);
  writeIssuedKeys(dataDir, keys);
  writeIssuedPemFiles(dataDir, "worker", { ...keys.tls, cert: joined.tls.cert });
  let isApiUp = false;
  await using _follower = follow(cluster, { install: () => assert.ok(isApiUp, "the API is down") });
  await until(async () => (await report())?.error, "the error");
  assert.deepEqual(await report(), { position: joined.position, error: "the API is down" });
  assert.deepEqual(readCredentials(dataDir, "agent"), keys.tls);
  isApiUp = true;
  await until(async () => (await report())?.position.phase === "refresh", "the report");
});

test("a node renews on request, and learns of its removal after its CA was retired", async (t) => {
  const cluster = await startCluster(t, "worker");
  let isRevoked = false;
  await using follower = follow(cluster, { onRevoked: () => (isRevoked = true) });
  follower.checkSoon();
  follower.renewNow();
  await until(async () => !(await cluster.accepts(cluster.joined)), "the old key to be refused");
  assert.equal(isRevoked, false);
  await revokeNode(cluster.backend, identity.name, 0);
  await cluster.enter(2, "done");
  follower.checkSoon();
  await until(() => isRevoked, "the revocation");
});

function follow(
  { dataDir, endpoint }: { dataDir: string; endpoint: string },
  node: Partial<KeyConsumer>,
): KeyFollower & AsyncDisposable {
  const follower = new KeyFollower({ dataDir, identity, role: "worker", clock, logger: silentLogger });
  follower.start({
    endpoints: () => [endpoint],
    install() {},
    replaceNodeKeys() {},
    onRevoked() {},
    ...node,
  });
  return Object.assign(follower, { [Symbol.asyncDispose]: () => follower.close() });
}
