/** Backs up a running replica, restores the backup on other nodes, and starts the result. */
import assert from "node:assert/strict";
import { existsSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { Readable } from "node:stream";
import { after, before, test } from "node:test";
import { handlerOfRoutes } from "#apiserver/server/routing/route-table.test-support.ts";
import { writeBackup } from "#datastore/replica/backup/backup-file.ts";
import { silentLogger } from "#lib/testing/silent-logger.test-support.ts";
import { loadBackupHistory } from "#ops/query/history-source.ts";
import { restoredNode } from "#ops/recovery/restore.ts";
import { stoppedNode } from "#ops/setup/stopped-node.test-support.ts";
import type { HttpHandler } from "#lib/base/http.ts";
import { startReplica } from "#datastore/replica/start-replica.ts";
import type { ReplicaHandle } from "#datastore/replica/types.ts";
import { copyBackup, createBackupRoute, verifyBackup } from "./backup.ts";
import { readIdentity } from "#cluster/state/identity.ts";
import { createCluster } from "#cluster/membership/join.ts";
import { parsePeerAddresses } from "#cluster/state/peer-addresses.ts";
import type { Authorities } from "#cluster/pki/authorities.ts";
import { checkPki, ensureNodePki } from "#cluster/pki/pki.ts";
import { createAuthorities } from "#cluster/pki/authorities.ts";
import { readAuthorities } from "#cluster/pki/key-state.ts";
import { defaultPorts, defaultSettings } from "#cluster/state/defaults.ts";
import { prepareRestore, commitRestore, restoreKeys } from "./restore.ts";

const root = mkdtempSync(join(tmpdir(), "trivet-restore-"));
let authorities: Authorities;
let replica: ReplicaHandle;
let file: Buffer;

async function* streamOf(bytes: Uint8Array): AsyncGenerator<Uint8Array> {
  yield bytes;
}

function newNode(name: string) {
  return {
    dataDir: join(root, name),
    name,
    address: "127.0.0.1",
    failureDomain: "rack1",
    ports: { ...defaultPorts, peer: 0 },
  };
}

let route: HttpHandler;

before(async () => {
  authorities = await createAuthorities();
  const node = newNode("n1");
  await createCluster(node, { ...defaultSettings, clusterDomain: "example.test" });
  const identity = readIdentity(node.dataDir);
  assert.ok(identity !== undefined);
  authorities = readAuthorities(node.dataDir);
  const pki = await ensureNodePki(node.dataDir, identity, Date.now());
  replica = await startReplica({
    dataDir: join(node.dataDir, "replica"),
    listen: { host: "127.0.0.1", port: 0 },
    tls: { ca: authorities.peer.certificate, cert: pki.peer.certificate, key: pki.peer.key },
    mode: { type: "bootstrap", member: { name: "n1", apiAddress: "", failureDomain: "" } },
    logger: silentLogger,
  });
  await replica.backend.transact({
    compare: [],
    // The values are large enough to need more than one chunk.
    success: ["/kept", "/large1", "/large2"].map((key) => ({
      type: "put",
      key,
      value: Buffer.alloc(300_000),
    })),
    failure: [],
  });
  route = handlerOfRoutes([
    createBackupRoute({
      replica,
      node: "n1",
      version: "9.9.9",
      secrets: async () => ({ authorities }),
      settings: identity.settings,
      nowMs: () => 1_700_000_000_000,
    }),
  ]);
  const request = {
    method: "GET",
    path: "/trivet/v1/backup",
    query: "",
    headers: {},
    body: new Uint8Array(0),
    signal: new AbortController().signal,
  };
  const rejected = await route({ ...request, user: { name: "n", groups: ["system:nodes"] } });
  assert.equal(rejected.status, 403);
  const { body } = await route({ ...request, user: { name: "a", groups: ["system:masters"] } });
  assert.ok(!(body instanceof Uint8Array));
  const chunks: Uint8Array[] = [];
  await copyBackup(body, async (bytes) => void chunks.push(bytes));
  file = Buffer.concat(chunks);
});

after(async () => {
  await replica.stop();
  rmSync(root, { recursive: true, force: true });
});

test("the backup header identifies the version, the node and the cluster", async () => {
  const { header } = await verifyBackup(streamOf(file));
  assert.deepEqual([header.trivet, header.node, header.confirmed], ["9.9.9", "n1", true]);
  assert.equal(header.clusterId, replica.clusterId);
});

test("clients that disconnect during a backup do not block later backups", async () => {
  for (let attempt = 0; attempt < 5; attempt++) {
    const client = new AbortController();
    const { status, body } = await route({
      method: "GET",
      path: "/trivet/v1/backup",
      query: "",
      headers: {},
      body: new Uint8Array(0),
      signal: client.signal,
      user: { name: "a", groups: ["system:masters"] },
    });
    assert.equal(status, 200);
    assert.ok(!(body instanceof Uint8Array));
    const chunks = body[Symbol.asyncIterator]();
    for (let at = 0; at < 4; at++) await chunks.next();
    client.abort();
    await chunks.next();
  }
});

test("a restored node stays on its network device", async (t) => {
  const { dataDir } = await stoppedNode(t);
  const devices = { addressDevice: "eth1", previousDevice: "eth2" };
  const node = restoredNode({ ...readIdentity(dataDir)!, ...devices }, { dataDir, start: false, timeout: 0 });
  await prepareRestore({ node, source: streamOf(file), takeOver: false, nowMs: Date.now() });
  commitRestore(dataDir, Date.now());
  assert.partialDeepStrictEqual(readIdentity(dataDir), devices);
});

test("undelete rejects a backup with invalid secrets", async (t) => {
  const { dataDir, context } = await stoppedNode(t);
  const path = join(dataDir, "backup");
  const { header } = await verifyBackup(streamOf(file));
  await writeFile(path, writeBackup(header, null, Readable.from([])));
  await assert.rejects(
    loadBackupHistory(context, path, { dataDir }),
    /backup: invalid backup: it has no keys/,
  );
});

test("a new node has the cluster's keys and settings, and its datastore starts", async () => {
  const node = newNode("n9");
  await prepareRestore({ node, source: streamOf(file), takeOver: false, nowMs: Date.now() });
  assert.equal(existsSync(join(node.dataDir, "node.json")), false, "nothing is in place yet");
  assert.equal(commitRestore(node.dataDir, Date.now()), undefined);
  assert.deepEqual(readdirSync(node.dataDir).toSorted(), ["node.json", "pki", "replica"]);
  assert.deepEqual(readAuthorities(node.dataDir), authorities);
  const identity = readIdentity(node.dataDir);
  assert.deepEqual([identity?.name, identity?.state, identity?.failureDomain], ["n9", "ready", "rack1"]);
  assert.equal(identity?.settings.clusterDomain, "example.test");
  const pki = await ensureNodePki(node.dataDir, identity, Date.now());
  const restored = await startReplica({
    dataDir: join(node.dataDir, "replica"),
    listen: { host: "127.0.0.1", port: 0 },
    tls: { ca: authorities.peer.certificate, cert: pki.peer.certificate, key: pki.peer.key },
    mode: { type: "restart" },
    logger: silentLogger,
  });
  try {
    assert.equal((await restored.backend.range({ key: "/kept" })).count, 1);
  } finally {
    await restored.stop();
  }
});

test("restoring over a node moves the old files aside, and an invalid backup changes nothing", async () => {
  const node = newNode("n5");
  await createCluster(node, defaultSettings);
  writeFileSync(join(node.dataDir, "kubeconfig"), "old");
  const before = readFileSync(join(node.dataDir, "node.json"), "utf8");
  const bad = file.subarray(0, file.length - 3);
  const options = { node, takeOver: false, nowMs: Date.now() };
  await assert.rejects(prepareRestore({ ...options, source: streamOf(bad) }), /truncated/);
  assert.deepEqual(readdirSync(node.dataDir).toSorted(), ["kubeconfig", "node.json", "pki"]);
  assert.equal(readFileSync(join(node.dataDir, "node.json"), "utf8"), before);
  await prepareRestore({ ...options, source: streamOf(file) });
  const archiveDir = commitRestore(node.dataDir, Date.UTC(2026, 10, 23, 20, 15, 0));
  assert.equal(archiveDir, join(node.dataDir, "before-restore-20261123T201500Z"));
  assert.deepEqual(readdirSync(archiveDir).toSorted(), ["kubeconfig", "node.json", "pki"]);
  assert.equal(readFileSync(join(archiveDir, "node.json"), "utf8"), before);
  assert.deepEqual(readAuthorities(node.dataDir), authorities);
});

test("restores only the keys and leaves the datastore unchanged", async () => {
  const node = newNode("n6");
  await createCluster(node, defaultSettings);
  writeFileSync(join(node.dataDir, "pki", "ca.key"), "rubbish");
  assert.throws(() => checkPki(node.dataDir, "control-plane"), /ca\.key is corrupt.*--keys-only/);
  const nowMs = Date.UTC(2026, 0, 2);
  await assert.rejects(restoreKeys(node.dataDir, streamOf(file.subarray(0, -1)), nowMs), /truncated/);
  const archiveDir = await restoreKeys(node.dataDir, streamOf(file), nowMs);
  assert.equal(readFileSync(join(archiveDir ?? "", "pki", "ca.key"), "utf8"), "rubbish");
  checkPki(node.dataDir, "control-plane");
  assert.deepEqual(readAuthorities(node.dataDir), authorities);
});

test("parses --peers", () => {
  assert.deepEqual(parsePeerAddresses("n2=10.0.0.2, n3=10.0.0.3:99", 19001), {
    n2: "10.0.0.2:19001",
    n3: "10.0.0.3:99",
  });
  for (const text of ["", "n2", "n2=", "n2=host", "n2=10.0.0.2,", "n2=10.0.0.2:0", "n2=10.0.0.2:190001"])
    assert.throws(() => parsePeerAddresses(text, 1), /--peers takes/);
});
