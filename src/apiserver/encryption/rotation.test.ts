import assert from "node:assert/strict";
import { createHmac } from "node:crypto";
import { existsSync, readFileSync } from "node:fs";
import { test } from "node:test";
import { createSuccessor } from "#cluster/pki/authorities.ts";
import type { Phase } from "#cluster/pki/phases.ts";
import { trustOf } from "#cluster/pki/trust.ts";
import { randomSecret } from "#lib/crypto/sealed-box.ts";
import { firstTrust, TestCluster } from "./encryption.test-support.ts";
import { keysOnDisk, restoreDataKeys } from "./offline.ts";
import { defaultKeyPath, KeyFiles } from "./own/key-files.ts";
import { readKeyring, recipientOf } from "./own/keyring.ts";
import { replaceDataKey, rewriteSecrets } from "./rotation.ts";

const generations = [firstTrust.signer, await createSuccessor(firstTrust.signer, 0)];
const trustIn = (phase: Phase) =>
  trustOf({ generations, position: { generation: 2, phase, isImmediate: true } });

async function startNode(
  cluster: TestCluster,
  name: string,
  options: Parameters<TestCluster["start"]>[1] = {},
) {
  let trust = firstTrust;
  const node = await cluster.start(name, { ...options, trust: () => trust });
  await node.api.ready();
  function enter(phase: Phase): Promise<void> {
    trust = trustIn(phase);
    return node.encryption.keys.refresh();
  }
  return { ...node, enter, oldFiles: new KeyFiles(node.dataDir, options.keyFile, {}) };
}

test("before the first rotation, a proof is keyed with the service account key", () => {
  const hmac = createHmac("sha256", firstTrust.signer.serviceAccountKey).update("encryption n1 KEY");
  assert.equal(recipientOf(firstTrust, "n1", "KEY").proof, hmac.digest("base64url"));
});

test("no earlier node key opens the new data key, and nodes that fell behind get it once they catch up", async (t) => {
  const cluster = new TestCluster(t);
  cluster.members = ["n1", "n2", "interrupted", "absent"];
  const n1 = await startNode(cluster, "n1");
  await n1.create("a");
  const n2 = await startNode(cluster, "n2");
  const interrupted = await startNode(cluster, "interrupted");
  const absent = await startNode(cluster, "absent");
  const all = [n1, n2, interrupted, absent];
  const oldProvider = await cluster.providerOf("a");
  const refreshAll = () => Promise.allSettled(all.map(({ encryption }) => encryption.keys.refresh()));
  async function assertSettles(): Promise<void> {
    await refreshAll();
    const revision = await cluster.stored.readRevision();
    await refreshAll();
    assert.equal(await cluster.stored.readRevision(), revision);
  }
  for (const phase of ["accept", "sign", "retire", "rekey"] as const)
    for (const node of phase === "rekey" ? [n1, n2] : [n1, n2, interrupted]) {
      await node.enter(phase);
      await assertSettles();
    }
  await replaceDataKey(n1.encryption);
  await rewriteSecrets(n1.encryption);
  await assertSettles();
  assert.notEqual(await cluster.providerOf("a"), oldProvider);
  assert.deepEqual((await n2.status()).holders, ["n1", "n2"]);

  for (const node of [interrupted, absent]) {
    await node.stop();
    const returned = await cluster.start(node.encryption.options.node, { trust: () => trustIn("done") });
    assert.equal(await returned.read("a"), "of a");
  }
  const boxes = (await readKeyring(cluster.stored)).keyring!.holders.map(({ box }) => box);
  for (const { oldFiles, dataDir } of all) {
    assert.deepEqual(oldFiles.open(boxes), {});
    assert.match(readFileSync(defaultKeyPath(dataDir), "utf8"), /^\S+\n$/);
    assert.equal(Object.keys(keysOnDisk(dataDir)).length, 2);
  }
});

test("the only node keeps its Secrets if it stops at any step of replacing its key", async (t) => {
  for (const step of ["key", "saveCopy", "removeReplacedKeys"] as const) {
    const cluster = new TestCluster(t);
    const node = await startNode(cluster, "n1");
    await node.create("a");
    t.mock.method(node.encryption.options.files, step, () => assert.fail("power cut"));
    await assert.rejects(node.enter("rekey"), /power cut/);
    await node.stop();
    const [newKey] = readFileSync(defaultKeyPath(node.dataDir), "utf8").split("\n");
    assert.equal(await (await cluster.start("n1", { trust: () => trustIn("rekey") })).read("a"), "of a");
    assert.equal(readFileSync(defaultKeyPath(node.dataDir), "utf8"), `${newKey}\n`);
  }
});

test("a backup with the old CAs and a keyring with new proofs is usable", async (t) => {
  const cluster = new TestCluster(t);
  const node = await startNode(cluster, "n1");
  await node.create("a");
  await node.enter("sign");
  await node.stop();
  cluster.members = ["restored"];
  restoreDataKeys(node.dataDir, `${cluster.directory}/restored`, keysOnDisk(node.dataDir), undefined);
  const restored = await cluster.start("restored");
  await restored.change("rotate");
  assert.equal(await restored.read("a"), "of a");
});

test("the user's key file is not changed", async (t) => {
  const cluster = new TestCluster(t);
  const text = `${randomSecret()}\n${randomSecret()}\n`;
  const keyFile = cluster.write("key", text);
  const node = await startNode(cluster, "n1", { keyFile });
  await node.enter("rekey");
  await replaceDataKey(node.encryption);
  assert.equal(readFileSync(keyFile, "utf8"), text);
  assert.equal(Object.keys(node.oldFiles.open()).length, 2);
  assert.ok(!existsSync(defaultKeyPath(node.dataDir)));
});

test("encryption that is off stays off", async (t) => {
  for (const isFounder of [true, false]) {
    const cluster = new TestCluster(t);
    const node = await startNode(cluster, "n1", { isFounder });
    await node.create("a");
    await node.change("disable");
    await node.enter("rekey");
    await replaceDataKey(node.encryption);
    await rewriteSecrets(node.encryption);
    assert.equal((await node.status()).secrets, "identity");
  }
});
