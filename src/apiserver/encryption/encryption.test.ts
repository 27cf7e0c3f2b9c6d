import assert from "node:assert/strict";
import { existsSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import type { Backend } from "#lib/backend/backend.ts";
import { silentLogger } from "#lib/testing/silent-logger.test-support.ts";
import { until } from "#lib/testing/until.test-support.ts";
import { systemClock as clock } from "#lib/async/system-clock.ts";
import { readJournal } from "#ops/undo/journal/read.ts";
import { Recorder } from "#ops/undo/journal/recorder.ts";
import { listSegments } from "#ops/undo/journal/segments.ts";
import { listVersions } from "#ops/undo/journal/thinning.ts";
import { keysOnDisk, restoreDataKeys, withDecrypt } from "./offline.ts";
import { firstTrust, secrets, TestCluster } from "./encryption.test-support.ts";
import { allowDiscardingKeys, defaultKeyPath, KeyFiles } from "./own/key-files.ts";
import { readKeyring, recipientOf, requestKeys } from "./own/keyring.ts";
import { nodeKeyOf, randomSecret } from "#lib/crypto/sealed-box.ts";

test("a new cluster encrypts only Secrets, and stores no Secret or key in plaintext", async (t) => {
  const cluster = new TestCluster(t);
  const n1 = await cluster.start("n1");
  const { body: created } = await n1.create("a");
  await n1.send("PATCH", `${secrets}/a`, { stringData: { password: "changed" } });
  assert.equal(await n1.read("a"), "changed");
  const past = `${secrets}?resourceVersionMatch=Exact&resourceVersion=${created.metadata.resourceVersion}`;
  assert.deepEqual((await n1.send("GET", past)).body.items[0].data, created.data);
  assert.match(await cluster.providerOf("a"), /^trivet:[0-9a-f]{16}$/);
  assert.equal(await cluster.providerOf("default", "/registry/namespaces/"), "identity");
  const all = Buffer.concat(
    (await cluster.stored.range({ key: "\0", end: "\0" })).kvs.map(({ value }) => value),
  );
  const keys = Object.values(await n1.encryption.keys.dataKeys());
  assert.equal(keys.length, 1);
  for (const secret of [btoa("changed"), ...keys, readFileSync(defaultKeyPath(n1.dataDir), "utf8").trim()])
    assert.ok(!all.includes(secret));
});

test("an existing cluster stays unencrypted until every control-plane node can receive the key", async (t) => {
  const cluster = new TestCluster(t);
  cluster.members = ["n1", "n2"];
  const n1 = await cluster.start("n1", { isFounder: false });
  await n1.create("a");
  assert.ok(!existsSync(n1.dataDir));
  await assert.rejects(n1.change("rotate"), /encryption is off/);
  await assert.rejects(n1.change("enable"), /cannot enable encryption until n2 can receive the key/);
  const n2 = await cluster.start("n2");
  await n2.create("b");
  assert.deepEqual((await n1.status()).objects, { identity: 2 });
  await until(
    () =>
      n1.change("enable").then(
        () => true,
        () => false,
      ),
    "n2's key",
  );
  const { secrets: provider, objects, holders } = await n2.status();
  assert.deepEqual([objects, holders], [{ [provider]: 2 }, ["n1", "n2"]]);
  assert.match(provider, /^trivet:/);
  await n2.change("disable");
  assert.deepEqual((await n1.status()).objects, { identity: 2 });
  assert.deepEqual([await n1.read("b"), await n2.read("a")], ["of b", "of a"]);
});

test("a node that was down during a rotation gets the new key, and a removed node does not", async (t) => {
  const cluster = new TestCluster(t);
  cluster.members = ["n1", "n2", "n3"];
  const n1 = await cluster.start("n1");
  await n1.create("s0");
  const { key, value } = (await n1.encryption.backend.range({ key: "/registry/secrets/default/s0" })).kvs[0]!;
  const copies = Array.from({ length: 119 }, (_, index) => ({
    type: "put" as const,
    key: `${key}-${index}`,
    value,
  }));
  await n1.encryption.backend.transact({ compare: [], success: copies, failure: [] });
  const before = await cluster.providerOf("s0");
  for (const name of ["n2", "n3"]) {
    const joined = await cluster.start(name);
    assert.equal(await joined.read("s0"), "of s0");
    await joined.stop();
  }
  cluster.members = ["n1", "n2"];
  await n1.call("POST", "/rotate");
  await n1.call("POST", "/rewrite");
  await n1.stop();
  const n2 = await cluster.start("n2");
  assert.equal((await n2.send("GET", secrets)).body.items.length, 120);
  assert.equal((await n2.status()).outdated, 21);
  await n2.change("rotate");
  const { secrets: after, objects } = await n2.status();
  assert.deepEqual(objects, { [after]: 120 });
  const boxes = (await readKeyring(cluster.stored)).keyring!.holders.map(({ box }) => box);
  const removed = new KeyFiles(join(cluster.directory, "n3"), undefined);
  assert.deepEqual(Object.keys(removed.open(boxes)), [before.split(":")[1]]);
});

test("a node that missed a rotation does not write with the old key", async (t) => {
  const cluster = new TestCluster(t);
  cluster.members = ["n1", "n2"];
  const n1 = await cluster.start("n1");
  await n1.create("a");
  const n2 = await cluster.start("n2");
  await n2.api.ready();
  await n2.api.close();
  await n1.change("rotate");
  const backend: Backend = n2.encryption.backend;
  const key = "/registry/secrets/default/b";
  const { value } = (await n1.encryption.backend.range({ key: "/registry/secrets/default/a" })).kvs[0]!;
  const { results } = await backend.transact({
    compare: [],
    success: [
      { type: "put", key, value },
      { type: "range", request: { key } },
    ],
    failure: [],
  });
  assert.equal(await cluster.providerOf("b"), await cluster.providerOf("a"));
  assert.deepEqual(results[1]?.type === "range" && results[1].result.kvs[0]?.value, value);
});

test("a key request without the control-plane secret is not granted", async (t) => {
  const cluster = new TestCluster(t);
  const n1 = await cluster.start("n1");
  await n1.api.ready();
  const guess = { ...firstTrust, signer: { ...firstTrust.signer, serviceAccountKey: "a guess" } };
  await requestKeys(cluster.stored, recipientOf(guess, "witness", nodeKeyOf(randomSecret()).publicKey));
  await (await cluster.start("n2", { controlPlane: async () => ["n1", "n2"] })).api.ready();
  assert.deepEqual((await readKeyring(cluster.stored)).requests, []);
  assert.deepEqual((await n1.status()).holders, ["n1", "n2"]);
});

test("a lost or wrong node key is reported without changing data, and is recovered from a backup or another node", async (t) => {
  const cluster = new TestCluster(t);
  const first = await cluster.start("n1");
  await first.create("a");
  const backedUp = await first.encryption.keys.dataKeys();
  await first.stop();
  const path = defaultKeyPath(first.dataDir);
  const ready = async () => (await cluster.start("n1")).api.ready();
  const revision = await cluster.stored.readRevision();
  rmSync(path);
  await assert.rejects(ready(), {
    name: "FatalError",
    message: /is lost: \S+encryption\.key is missing; restore the correct file/,
  });
  writeFileSync(path, randomSecret());
  await assert.rejects(ready(), {
    name: "FatalError",
    message: /is wrong: \S+ cannot decrypt the cluster's Secrets/,
  });
  writeFileSync(path, "short\n");
  await assert.rejects(ready(), /encryption\.key:1: an encryption key must be one word of at least 32/);
  assert.equal(await cluster.stored.readRevision(), revision);

  cluster.members = ["restored", "n2"];
  restoreDataKeys(first.dataDir, join(cluster.directory, "restored"), backedUp, undefined);
  const restored = await cluster.start("restored");
  assert.equal(await restored.read("a"), "of a");
  await restored.stop();
  const n2 = await cluster.start("n2");
  await assert.rejects(n2.encryption.keys.started(), /waiting for the encryption keys from restored/);
  await (await cluster.start("restored")).api.ready();
  assert.equal(await n2.read("a"), "of a");
});

test("a permanently lost key can be discarded with its Secrets, and other objects are kept", async (t) => {
  const cluster = new TestCluster(t);
  const first = await cluster.start("n1");
  await first.create("a");
  await first.stop();
  rmSync(defaultKeyPath(first.dataDir));
  allowDiscardingKeys(first.dataDir);
  const n1 = await cluster.start("n1");
  assert.match(await n1.read("a"), /^500 .* does not have the key trivet:/);
  await n1.create("b");
  assert.deepEqual(await n1.call("POST", "/discard"), { changed: 1, next: undefined });
  assert.equal((await n1.send("GET", secrets)).body.items.length, 1);
  assert.match(await cluster.providerOf("b"), /^trivet:/);
  assert.ok(!n1.encryption.options.files.mayDiscardKeys);
});

test("the node key can move to an external file, be replaced, and move to a systemd credential", async (t) => {
  const cluster = new TestCluster(t);
  const first = await cluster.start("n1");
  await first.create("a");
  await first.stop();
  async function assertDecrypts(options: Parameters<TestCluster["start"]>[1]): Promise<void> {
    const node = await cluster.start("n1", options);
    assert.equal(await node.read("a"), "of a");
    await node.stop();
  }
  await assert.rejects(
    assertDecrypts({ keyFile: join(cluster.directory, "nowhere") }),
    /nowhere does not exist/,
  );
  const [one, two] = [randomSecret(), randomSecret()];
  await assertDecrypts({ keyFile: cluster.write("key", one) });
  assert.ok(!existsSync(defaultKeyPath(first.dataDir)));
  assert.deepEqual(keysOnDisk(first.dataDir), {});
  await assertDecrypts({ keyFile: cluster.write("key", `${two}\n${one}\n`) });
  await assert.rejects(assertDecrypts({ keyFile: cluster.write("key", one) }), /the encryption key is wrong/);
  cluster.write("trivet-encryption-key", two);
  await assertDecrypts({
    files: new KeyFiles(first.dataDir, undefined, { CREDENTIALS_DIRECTORY: cluster.directory }),
  });
});

test("a modified or moved value is an error rather than NotFound, and other requests are still served", async (t) => {
  const cluster = new TestCluster(t);
  const n1 = await cluster.start("n1");
  for (const name of ["a", "b"]) await n1.create(name);
  const stored = async (name: string) =>
    (await cluster.stored.range({ key: `/registry/secrets/default/${name}` })).kvs[0]!;
  const [a, b] = [await stored("a"), await stored("b")];
  const put = (value: Uint8Array) =>
    cluster.stored.transact({ compare: [], success: [{ type: "put", key: b.key, value }], failure: [] });
  await put(a.value);
  assert.equal(await n1.read("b"), "500 Internal error occurred: cipher: message authentication failed");
  for (const [method, target] of [
    ["GET", secrets],
    ["GET", `${secrets}?watch=1`],
    ["DELETE", `${secrets}/b`],
  ] as const)
    assert.equal((await n1.send(method, target)).status, 500, target);
  assert.equal(await n1.read("a"), "of a");
  assert.equal((await n1.send("GET", "/api/v1/namespaces/other/secrets")).status, 200);
  await n1.change("rotate");
  assert.equal((await n1.status()).unreadable.count, 1);
  await put(b.value);
  assert.equal(await n1.read("b"), "of b");
});

test("the undo journal keeps Secrets encrypted, and does not record a rotation as a change", async (t) => {
  const cluster = new TestCluster(t);
  const n1 = await cluster.start("n1");
  await n1.create("a");
  const directory = join(n1.dataDir, "undo");
  const recorder = new Recorder({ backend: n1.encryption.backend, directory, clock, logger: silentLogger });
  t.after(() => recorder.close());
  await recorder.catchUp();
  await n1.change("rotate");
  await n1.send("DELETE", `${secrets}/a`);
  await recorder.catchUp();
  for (const { path } of await listSegments(directory)) assert.ok(!readFileSync(path).includes(btoa("of a")));
  const read = (keys: Record<string, string>) =>
    withDecrypt(n1.dataDir, { keys, clock }, (decrypt) => readJournal(directory, 0, decrypt));
  const changes = (await read(keysOnDisk(n1.dataDir)))!.changes.filter(
    ({ identity }) => identity.kind === "Secret",
  );
  assert.deepEqual(
    changes.map(({ type }) => type),
    ["created", "deleted"],
  );
  assert.deepEqual((changes[1]!.before() as { data?: unknown }).data, { password: btoa("of a") });
  assert.equal((await read({}))!.gaps.length, 1);
  const segment = readFileSync((await listSegments(directory)).at(-1)!.path);
  assert.match([...listVersions(segment, "deleted")].at(-1)!.id, /^Secret\/.+\/a$/, "it can be thinned out");
});
