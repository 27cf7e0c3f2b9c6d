import assert from "node:assert/strict";
import { test } from "node:test";
import type { TestContext } from "node:test";
import { jsonClient, testServer } from "#apiserver/server/server.test-support.ts";
import { createAuthorities } from "#cluster/pki/authorities.ts";
import { CurrentPki } from "#cluster/pki/current-pki.ts";
import type { NodePki } from "#cluster/pki/pki.ts";
import { settledState, trustOf } from "#cluster/pki/trust.ts";
import { silentLogger } from "#lib/testing/silent-logger.test-support.ts";
import { temporaryDirectory } from "#lib/testing/temporary-directory.test-support.ts";
import { defaultPolicy } from "./policy.ts";
import { createClient } from "#kube/client/client.ts";
import type { ReplicaStatus } from "#datastore/replica/types.ts";
import { volumeProcess } from "#storage/backup/on-demand.ts";
import { resolvePolicy } from "./settings.ts";
import { startBackups } from "./on-demand.ts";

const trust = trustOf(settledState(await createAuthorities()));
const path = "/trivet/v1/scheduled-backups";
const ignore = (): void => undefined;

test("the route requires an administrator, and rejects invalid policies and requests", async (t) => {
  const { api, backups } = await startNode(t);
  const send = jsonClient(api);
  const user = { name: "system:node:n2", groups: ["system:nodes", "system:authenticated"] };
  for (const method of ["GET", "PUT", "POST"])
    assert.equal((await send(method, path, defaultPolicy, { user })).status, 403);
  for (const invalid of [
    { schedule: 5 },
    { keep: {} },
    { destination: null },
    { destination: { type: "directory", path: "x" } },
  ])
    assert.equal((await send("PUT", path, { ...defaultPolicy, ...invalid })).status, 400);
  for (const invalid of [null, {}, { label: "x" }, { label: "../x", id: "1" }])
    assert.equal((await send("POST", path, invalid)).status, 400);
  assert.equal(backups.status().backups, undefined);
});

test("backups start although the first request has failed to start them", async (t) => {
  let isStopped = true;
  const { api } = await startNode(t, async () => assert.ok(!isStopped, "the replica is stopped"));
  const send = jsonClient(api);
  assert.equal((await send("GET", path)).status, 500);
  isStopped = false;
  assert.equal((await send("GET", path)).status, 200);
});

test("daily backups follow the cluster's setting, and only a schedule replaces them", async (t) => {
  const { api, backups } = await startNode(t);
  const send = jsonClient(api);
  const isEnabled = () => backups.status().dailyBackups?.enabled;
  const maps = "/api/v1/namespaces/kube-system/configmaps";
  await send("POST", maps, { metadata: { name: "trivet-settings" }, data: { "daily-backups": "off" } });
  assert.equal(isEnabled(), false);
  await send("DELETE", `${maps}/trivet-settings`);
  await send("PUT", path, { ...defaultPolicy, passphrase: "a long passphrase" });
  assert.equal(isEnabled(), true);
  const bucket = { to: "s3://b", s3Endpoint: "127.0.0.1", schedule: "1d" };
  await send(
    "PUT",
    path,
    resolvePolicy(bucket, defaultPolicy, { AWS_ACCESS_KEY_ID: "id", AWS_SECRET_ACCESS_KEY: "key" }),
  );
  assert.equal(isEnabled(), false);
});

/** The node is not the leader, so it uploads nothing. */
async function startNode(t: TestContext, reachReplica = () => Promise.resolve()) {
  const api = testServer();
  await api.ready();
  const admin = { name: "admin", groups: ["system:masters"] };
  const status: Partial<ReplicaStatus> = { clusterId: "1111111111111111", memberId: "1", members: [] };
  const backups = startBackups(api, {
    node: "n1",
    dataDir: temporaryDirectory(t),
    volumeProcess,
    currentPki: new CurrentPki({ trust } as NodePki),
    hasExternalKey: false,
    client: createClient({
      transport: (request) => api.handler({ ...request, user: admin }),
      userAgent: "test",
    }),
    logger: silentLogger,
    replica: { status: () => reachReplica().then(() => status as ReplicaStatus), onStatus: () => ignore },
  });
  t.after(() => backups.close().then(() => api.close()));
  return { api, backups };
}
