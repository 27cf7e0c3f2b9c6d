/** Restores backups of a real replica that has revoked nodes, users and keys since. */
import assert from "node:assert/strict";
import { X509Certificate } from "node:crypto";
import { connect, createServer } from "node:tls";
import { existsSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { Readable } from "node:stream";
import { buffer, text } from "node:stream/consumers";
import { test } from "node:test";
import type { TestContext } from "node:test";
import { handlerOfRoutes } from "#apiserver/server/routing/route-table.test-support.ts";
import { describeRevival, describeRevivedKeys } from "#cli/backups/revival.ts";
import { createAuthorities, createSuccessor } from "#cluster/pki/authorities.ts";
import { createAuthority } from "#cluster/pki/certificates.ts";
import { readAuthorities, readTrust, writeAuthorities, writeKeyState } from "#cluster/pki/key-state.ts";
import { bindNodeName, revokeNode } from "#cluster/pki/node-credentials.ts";
import { ensureNodePki } from "#cluster/pki/pki.ts";
import { apiChain, peerTls } from "#cluster/pki/renewal.ts";
import { createBackupRoute } from "#cluster/recovery/backup.ts";
import { revocationMarkPath } from "#cluster/recovery/restore-mark.ts";
import { commitRestore, prepareRestore } from "#cluster/recovery/restore.ts";
import { listMachines } from "#cluster/pki/machine-records.ts";
import { stageMachineRecords, storeStagedMachineRecords } from "#cluster/recovery/restored-machines.ts";
import { MemoryBackend } from "#lib/backend/memory-backend.ts";
import { isRemoved, nodeNames } from "#cluster/recovery/revival.ts";
import { revokeRestoredAccess } from "#cluster/recovery/revoke-restored.ts";
import { interruptedRotationKey, rotationKey } from "#cluster/rotation/records.ts";
import { identityPath, readIdentity } from "#cluster/state/identity.ts";
import { writeStored } from "#cluster/state/stored-json.ts";
import { startReplica } from "#datastore/replica/start-replica.ts";
import type { ReplicaOptions } from "#datastore/replica/types.ts";
import { listenOnFreePort } from "#lib/testing/free-port.test-support.ts";
import { silentLogger } from "#lib/testing/silent-logger.test-support.ts";
import type { BackupInput } from "#ops/backup/backup-file.ts";
import { stoppedNode } from "#ops/setup/stopped-node.test-support.ts";
import { reviewBackup } from "./review-backup.ts";

const position = { generation: 2, phase: "done", isImmediate: true } as const;

test("a stopped node names what was revoked after the backup, or after the chosen revision", async (t) => {
  const { replica, backUp, review } = await setUp(t);
  const { backend } = replica;
  const [earlier, revision] = [await backUp(), await backend.readRevision()];
  for (const name of ["stolen", "joined-later", "reused"]) await revokeNode(backend, name, 2000);
  await bindNodeName(backend, "reused", { keyHash: "another" }, 3000);
  await writeStored(backend, "/trivet/users/alice", undefined);
  await writeStored(backend, "/trivet/users/bob", { id: "added again" });
  const later = await backUp();
  await replica.stop();
  const revoked = {
    removedNodes: ["joined-later", "stolen"],
    replacedNodes: ["reused"],
    users: ["alice", "bob"],
  };
  assert.deepEqual((await review(earlier)).revoked, revoked);
  assert.deepEqual((await review(later, { revision })).revoked, revoked);
  assert.match(describeRevival(await review(later), "n1").join(), /^As far as .* revives no removed node/);
});

test("a restore keeps what this machine knows of later machines, and otherwise assumes the worst", async (t) => {
  const { dataDir, replica, backUp, review } = await setUp(t);
  const { backend } = replica;
  for (const name of ["promoted", "worker"])
    await bindNodeName(backend, name, { keyHash: name, role: "worker" }, 1000);
  const backup = await backUp();
  await revokeNode(backend, "promoted", 2000);
  for (const name of ["promoted", "later"]) await bindNodeName(backend, name, { memberGroup: name }, 3000);
  await replica.stop();
  async function restore(): Promise<string[]> {
    const restored = new MemoryBackend();
    await bindNodeName(restored, "promoted", { keyHash: "promoted", role: "worker" }, 1000);
    stageMachineRecords(dataDir, (await review(backup)).machines);
    const self = {
      name: "n1",
      epoch: 5000,
      address: "192.0.2.1",
      certificate: (await createAuthorities()).cluster.certificate,
    };
    await storeStagedMachineRecords(dataDir, restored, self, 5000);
    return (await listMachines(restored))
      .filter(({ name }) => ["n1", "promoted", "worker", "later"].includes(name))
      .map(({ name, isCurrent, held }) => `${name}${isCurrent ? "" : " (former)"}: ${held ?? "unknown"}`)
      .sort();
  }
  assert.deepEqual(await restore(), [
    "later: control-plane",
    "n1: control-plane",
    "promoted (former): control-plane",
    "promoted: unknown",
    "worker: worker",
  ]);
  rmSync(identityPath(dataDir));
  assert.deepEqual(await restore(), [
    "n1 (former): control-plane",
    "n1: control-plane",
    "promoted: unknown",
    "worker: unknown",
  ]);
});

test("retired keys are recognized even if the node's own are corrupt, but not by another cluster", async (t) => {
  const { dataDir, replica, backUp, review } = await setUp(t);
  const backup = await backUp();
  await writeStored(replica.backend, rotationKey, {
    ...position,
    fingerprint: "",
    startedMs: 0,
    boxes: [],
    replaced: [],
  });
  await replica.stop();
  const first = readAuthorities(dataDir);
  const generations = [first, await createSuccessor(first, 0)];
  writeKeyState(dataDir, { position: { ...position, phase: "sign" }, generations });
  assert.equal((await review(backup)).keys, "outgoing");
  writeKeyState(dataDir, { position, generations });
  assert.match(
    describeRevival(await review(backup), "n1").join(),
    /retired keys: generation 1.*must be reset and join again/,
  );
  writeFileSync(join(dataDir, "pki", "keys.json"), "corrupt");
  assert.match(describeRevivedKeys(await review(backup)).join(), /revives retired keys/);
  writeAuthorities(dataDir, await createAuthorities());
  assert.match(
    describeRevival(await review(backup), "n1").join(),
    /cannot know.*generation 1.*kept, .*reused, stolen.*alice, bob, carol/,
  );
});

test("a backup from the middle of a rotation is recognized, also if the cluster was restored from one", async (t) => {
  const { replica, backUp, review } = await setUp(t);
  await writeStored(replica.backend, rotationKey, { ...position, generation: 1 });
  const settled = await backUp();
  await writeStored(replica.backend, rotationKey, { ...position, phase: "sign" });
  const during = await backUp();
  await writeStored(replica.backend, rotationKey, undefined);
  await writeStored(replica.backend, interruptedRotationKey, position);
  const restored = await backUp();
  await replica.stop();
  assert.equal((await review(settled)).interrupted, undefined);
  for (const backup of [during, restored])
    assert.match(describeRevival(await review(backup), "n1").join(), /keys that a rotation is replacing/);
});

test("the preview refuses a time that the restore refuses", async (t) => {
  const { replica, backUp, review } = await setUp(t);
  const at = { timeMs: Date.now() };
  await writeStored(replica.backend, "/registry/pods/a", {
    metadata: { creationTimestamp: "2020-01-01T00:00:00Z" },
  });
  // Of two writes in a row, at least one has no sample of its own.
  await writeStored(replica.backend, "/registry/pods/b", {
    metadata: { creationTimestamp: "2020-01-01T00:00:00Z" },
  });
  await assert.rejects(review(await backUp(), at), /a clock was wrong/);
});

test("a backup can omit the data keys, and is refused if it would contain other keys than expected", async (t) => {
  const { backUp, review } = await setUp(t);
  assert.ok((await buffer((await backUp("generation=1")).read())).includes("the data key"));
  const sealed = await backUp("omitsDataKeys=true");
  assert.ok(!(await buffer(sealed.read())).includes("the data key"));
  assert.equal((await review(sealed)).needsNodeKey, true);
  await assert.rejects(backUp("generation=2"), /keys changed/);
});

test("a restore with new keys keeps the data, and none of the credentials", async (t) => {
  const { dataDir, identity, replica, backUp } = await setUp(t);
  const credentials = [
    ...["wireguard", "join-tokens/a", "etcd-authority", "keys/rotation"].map((key) => `/trivet/${key}`),
    ...["bootstrap-token-abcdef", "trivet-registry"].map((name) => `/registry/secrets/kube-system/${name}`),
    ...["certificatesigningrequests/approved", "podcertificaterequests/shop/pending"].map(
      (key) => `/registry/${key}`,
    ),
  ];
  const data = ["/trivet/encryption/keyring", "/registry/secrets/shop/db", "/registry/minions/founder"];
  for (const key of [...credentials, ...data]) await writeStored(replica.backend, key, {});
  const source = (await backUp()).read();
  await replica.stop();
  const old = readAuthorities(dataDir);
  writeFileSync(join(dataDir, "wireguard.json"), "{}");
  const newKeys = { removedNodes: ["stolen"] };
  await prepareRestore({
    node: { ...identity, dataDir },
    source,
    takeOver: false,
    nowMs: Date.now(),
    newKeys,
  });
  commitRestore(dataDir, Date.now());
  const trust = readTrust(dataDir);
  assert.deepEqual(trust.position, { ...position, phase: "rekey" });
  assert.ok(!trust.bundles.cluster.includes(old.cluster.certificate));

  const restored = await open(t, dataDir, { type: "restart" });
  const self = readIdentity(dataDir)!;
  const { agent } = await ensureNodePki(dataDir, self, Date.now());
  await revokeRestoredAccess(dataDir, restored.backend, { ...self, ...agent }, Date.now());
  const { kvs } = await restored.backend.range({ key: "/", end: "0" });
  await restored.stop();
  const records = new Map(kvs.map(({ key, value }) => [key, value]));
  const candidates = [...credentials, ...data, "/trivet/users/alice", "/registry/minions/stolen"];
  assert.deepEqual(
    candidates.filter((key) => records.has(key)),
    data,
  );
  assert.deepEqual(
    nodeNames(records).filter((name) => isRemoved(records, name)),
    ["founder", "kept", "reused", "stolen"],
  );
  assert.deepEqual([revocationMarkPath(dataDir), join(dataDir, "wireguard.json")].filter(existsSync), []);
});

test("new keys replace CAs that have expired", async (t) => {
  const { dataDir, identity, replica, backUp } = await setUp(t);
  const expired = await createAuthority("trivet-ca", -0.001);
  assert.ok(new X509Certificate(expired.certificate).validToDate < new Date());
  writeAuthorities(dataDir, { ...readAuthorities(dataDir), cluster: expired, peer: expired });
  const source = (await backUp()).read();
  await replica.stop();
  const options = { source, takeOver: false, nowMs: Date.now(), newKeys: { removedNodes: [] } };
  await prepareRestore({ ...options, node: { ...identity, dataDir } });
  commitRestore(dataDir, Date.now());
  const pki = await ensureNodePki(dataDir, identity, Date.now());
  await using server = createServer({ cert: apiChain(pki), key: pki.apiServer.key }, (socket) =>
    socket.end("ok"),
  );
  const port = await listenOnFreePort(server);
  assert.equal(await text(connect(port, "127.0.0.1", { ca: pki.trust.bundles.cluster })), "ok");
});

async function setUp(t: TestContext) {
  const { dataDir, context } = await stoppedNode(t);
  const identity = readIdentity(dataDir)!;
  const member = { name: identity.name, apiAddress: "", failureDomain: "" };
  const replica = await open(t, dataDir, { type: "bootstrap", member });
  for (const name of ["kept", "stolen", "reused"]) {
    await bindNodeName(replica.backend, name, { keyHash: name }, 1000);
    await writeStored(replica.backend, `/registry/minions/${name}`, {});
  }
  for (const id of ["alice", "bob", "carol"])
    await writeStored(replica.backend, `/trivet/users/${id}`, { id });
  const secrets = async () => ({
    authorities: readAuthorities(dataDir),
    encryptionKeys: { a: "the data key" },
  });
  const route = handlerOfRoutes([
    createBackupRoute({
      ...identity,
      replica,
      node: "n1",
      version: "",
      secrets,
      nowMs: Date.now,
    }),
  ]);
  async function backUp(query = ""): Promise<BackupInput> {
    const user = { name: "admin", groups: ["system:masters"] };
    const { body } = await route({
      method: "GET",
      path: "/trivet/v1/backup",
      query,
      headers: {},
      body: Buffer.of(),
      signal: t.signal,
      user,
    });
    if (body instanceof Uint8Array) throw new Error(Buffer.from(body).toString());
    const bytes = await buffer(body);
    return { name: "backup", read: () => Readable.from([bytes]) };
  }
  const review = (input: BackupInput, at?: { revision: number } | { timeMs: number }) =>
    reviewBackup(context, input, { dataDir, at });
  return { dataDir, identity, replica, backUp, review };
}

async function open(t: TestContext, dataDir: string, mode: ReplicaOptions["mode"]) {
  const pki = await ensureNodePki(dataDir, readIdentity(dataDir)!, Date.now());
  const replica = await startReplica({
    dataDir: join(dataDir, "replica"),
    listen: { host: "127.0.0.1", port: 0 },
    tls: peerTls(pki),
    mode,
    logger: silentLogger,
  });
  t.after(() => replica.stop());
  return replica;
}
