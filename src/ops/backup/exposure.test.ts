/** Takes backups from a stand-in for the node, to a bucket whose endpoint records every connection. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { mkdirSync, readdirSync, writeFileSync } from "node:fs";
import { createSecureServer } from "node:http2";
import { createServer } from "node:net";
import type { AddressInfo, Server } from "node:net";
import { join } from "node:path";
import { Readable } from "node:stream";
import { test } from "node:test";
import type { TestContext } from "node:test";
import { writeKubeconfig } from "#cluster/api-access/kubeconfig.ts";
import { ensureNodePki } from "#cluster/pki/pki.ts";
import { writeBackup } from "#datastore/replica/backup/backup-file.ts";
import { requireNode } from "#ops/admin-client/node-access.ts";
import { stoppedNode } from "#ops/setup/stopped-node.test-support.ts";
import { takeBackupWithVolumes } from "#storage/backup/take.ts";
import { backupFileName, nameBackup } from "./names.ts";
import { localDestination } from "./policy.ts";
import { resolveDestination } from "./settings.ts";
import { takeBackup } from "./take.ts";
import type { BackupJob } from "./take.ts";

test("a backup without a passphrase reaches a bucket only with permission", async (t) => {
  const { job, bucket } = await setUp(t);
  await assert.rejects(takeBackup(job), /would send the cluster's keys off this machine/);
  assert.equal(bucket.connections, 0);
  for (const change of [{ unencrypted: true }, { passphrase: "a long passphrase" }]) {
    const connected = new AbortController();
    bucket.server.once("connection", () => connected.abort());
    await assert.rejects(takeBackup({ ...job, ...change }, connected.signal));
    assert.ok(connected.signal.aborted);
  }
});

for (const take of [takeBackup, takeBackupWithVolumes])
  test(`${take.name} continues a schedule in the data directory, warns, and keeps earlier backups`, async (t) => {
    const { job, bucket } = await setUp(t);
    const directory = join(job.dataDir, "backups");
    const fileAt = (timeMs: number): string => backupFileName(nameBackup(job.label, timeMs, job.cluster));
    mkdirSync(directory, { recursive: true });
    writeFileSync(join(directory, fileAt(1000)), "from an earlier policy");
    for (const timeMs of [3000, 4000]) {
      const scheduled = { ...job, timeMs, keep: { last: 1 }, localFallback: { keepsBeforeMs: 2000 } };
      const { warning } = await take(scheduled, t.signal, () => undefined);
      assert.match(warning ?? "", /in the data directory instead of s3:\/\/b, .*--unencrypted$/);
    }
    assert.deepEqual([readdirSync(directory), bucket.connections], [[fileAt(1000), fileAt(4000)], 0]);
  });

async function setUp(
  t: TestContext,
): Promise<{ job: BackupJob; bucket: { server: Server; connections: number } }> {
  async function listen(server: Server): Promise<string> {
    await once(server.listen(0, "127.0.0.1"), "listening");
    t.after(() => server.close());
    return `https://127.0.0.1:${(server.address() as AddressInfo).port}`;
  }
  const { dataDir } = await stoppedNode(t);
  const pki = await ensureNodePki(dataDir, requireNode(dataDir), Date.now());
  const header = {
    trivet: "",
    node: "n1",
    timeMs: 0,
    clusterId: "1111111111111111",
    members: [],
    settings: {},
    revision: 1,
    compactRevision: 0,
    index: 1,
    term: 1,
    confirmed: true,
  };
  const node = createSecureServer(
    { cert: pki.apiServer.certificate, key: pki.apiServer.key },
    (_, response) =>
      Readable.from(writeBackup(header, { authorities: pki.trust.settled }, Readable.from([]))).pipe(
        response,
      ),
  );
  writeKubeconfig(dataDir, await listen(node), pki);
  const server = createServer((socket) => {
    bucket.connections++;
    socket.destroy();
  });
  const bucket = { server, connections: 0 };
  const credentials = { AWS_ACCESS_KEY_ID: "id", AWS_SECRET_ACCESS_KEY: "key" };
  const settings = { to: "s3://b", s3Endpoint: await listen(server) };
  const destination = resolveDestination(settings, localDestination, credentials);
  return { job: { label: "scheduled", cluster: "11111111", timeMs: 0, dataDir, destination }, bucket };
}
