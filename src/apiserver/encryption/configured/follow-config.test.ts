import assert from "node:assert/strict";
import { test } from "node:test";
import { until } from "#lib/testing/until.test-support.ts";
import { configText, TestCluster, withKeys } from "../encryption.test-support.ts";

const identity = "{identity: {}}";

test("a running node migrates from the cluster-managed key through each cipher and back", async (t) => {
  const cluster = new TestCluster(t);
  const write = (resources: string, ...providers: string[]) =>
    cluster.write("config.yaml", configText([resources, providers.join()]));
  const configPath = write("configmaps", identity);
  const n1 = await cluster.start("n1", { configPath });
  await n1.create("a");
  const clusterProvider = await cluster.providerOf("a");
  let before = identity;
  for (const type of ["aesgcm", "aescbc", "secretbox"]) {
    write("secrets", withKeys(type, "new", "unused"), before);
    await n1.reloader.reloadNow();
    await n1.call("POST", "/rewrite");
    assert.equal(await cluster.providerOf("a"), `${type}:new`);
    before = withKeys(type, "new");
  }
  write("secrets", identity, before);
  await n1.reloader.reloadNow();
  await n1.call("POST", "/rewrite");
  write("configmaps", identity);
  await n1.reloader.reloadNow();
  await n1.call("POST", "/rewrite");
  assert.deepEqual([await cluster.providerOf("a"), await n1.read("a")], [clusterProvider, "of a"]);
});

test("an empty patch, as a storage version migration sends it, writes only if the key is outdated", async (t) => {
  const cluster = new TestCluster(t);
  const write = (...keys: string[]) =>
    cluster.write("config.yaml", configText(["secrets", withKeys("aesgcm", ...keys)]));
  const n1 = await cluster.start("n1", { configPath: write("old") });
  const created = (await n1.create("a")).body;
  const patch = async () => (await n1.send("PATCH", "/api/v1/namespaces/default/secrets/a", {})).body;
  assert.deepEqual(await patch(), created);
  write("new", "old");
  await n1.reloader.reloadNow();
  const rewritten = await patch();
  assert.deepEqual([await cluster.providerOf("a"), await n1.read("a")], ["aesgcm:new", "of a"]);
  assert.deepEqual(await patch(), rewritten);
});

test("a reload is rejected if the file is invalid or omits a key that is still in use", async (t) => {
  const cluster = new TestCluster(t);
  const configPath = cluster.write("config.yaml", configText(["secrets", withKeys("aesgcm", "old")]));
  const n1 = await cluster.start("n1", { configPath });
  await n1.create("a");
  for (const text of ["kind: [", configText(["secrets", withKeys("aesgcm", "new")])]) {
    cluster.write("config.yaml", text);
    await n1.reloader.reloadNow();
  }
  assert.match(
    n1.events[0]!,
    /^ConfigReloadFailed: failed to reload the encryption configuration, keeping the previous one: .*config\.yaml:1/,
  );
  assert.match(n1.events[1]!, /^ConfigReloadFailed: .*secrets\/default\/a would become unreadable/);
  await n1.create("b");
  assert.equal(await cluster.providerOf("b"), "aesgcm:old");
});

test("a node that starts without a key returns errors until the key is added to its file", async (t) => {
  const cluster = new TestCluster(t);
  const write = (...keys: string[]) =>
    cluster.write("config.yaml", configText(["secrets", withKeys("aescbc", ...keys)]));
  const first = await cluster.start("n1", { configPath: write("old") });
  await first.create("a");
  await first.stop();
  const n1 = await cluster.start("n1", { configPath: write("new") });
  assert.match(
    await n1.read("a"),
    /^500 Internal error occurred: no matching prefix found: .* has no aescbc:old/,
  );
  write("new", "old");
  await n1.reloader.reloadNow();
  await until(async () => (await n1.read("a")) === "of a", "the Secret");
});

test("writes are rejected while an admission policy cannot be decrypted", async (t) => {
  const cluster = new TestCluster(t);
  const n1 = await cluster.start("n1");
  await n1.api.ready();
  const [key, value] = ["/registry/validatingadmissionpolicies/a", Buffer.from("k8s:enc:aesgcm:v1:gone:...")];
  await cluster.stored.transact({ compare: [], success: [{ type: "put", key, value }], failure: [] });
  await n1.send("GET", "/api/v1/namespaces");
  const rejected = await n1.send("POST", "/api/v1/namespaces", { metadata: { name: "a" } });
  assert.match(rejected.body.message, /not yet ready to handle request: validatingadmissionpolicies cannot/);
  await n1.call("POST", "/discard");
  await until(async () => (await n1.create("a")).status === 201, "a write");
});
