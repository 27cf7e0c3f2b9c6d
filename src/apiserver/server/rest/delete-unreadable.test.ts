import assert from "node:assert/strict";
import { test } from "node:test";
import type { TestContext } from "node:test";
import { secrets, TestCluster } from "#apiserver/encryption/encryption.test-support.ts";
import { jsonClient, testServer } from "../server.test-support.ts";

const unsafe = { ignoreStoreReadErrorWithClusterBreakingPotential: true };

/** Stores the readable Secret "good", and the named Secrets with a key that no server has. */
async function startWithLost(t: TestContext, names: string[]) {
  const cluster = new TestCluster(t);
  const node = await cluster.start("n1");
  await node.create("good");
  const value = Buffer.from("k8s:enc:aesgcm:v1:gone:...");
  const success = names.map((name) => ({
    type: "put" as const,
    key: `/registry/secrets/default/${name}`,
    value,
  }));
  await cluster.stored.transact({ compare: [], success, failure: [] });
  return node;
}

test("an unsafe deletion never deletes a readable object", async (t) => {
  const { send, read } = await startWithLost(t, ["a"]);
  for (const [path, options, status, message] of [
    ["/good", unsafe, 409, /Key: \/registry\/secrets\/default\/good, .* is decodable from storage$/],
    [`/good?${Object.keys(unsafe)[0]}=true`, undefined, 409, /is decodable/],
    ["/good", { ...unsafe, gracePeriodSeconds: 0 }, 422, /cannot be set together with \.gracePeriodSeconds$/],
    ["", unsafe, 422, /is not allowed with DELETECOLLECTION/],
    ["/missing", unsafe, 404, /not found/],
  ] as const) {
    const response = await send("DELETE", secrets + path, options);
    assert.equal(response.status, status, path);
    assert.match(response.body.message, message);
  }
  assert.equal(await read("good"), "of good");
  assert.equal((await send("DELETE", `${secrets}/good?${Object.keys(unsafe)[0]}=false`)).status, 200);
});

test("a list names its unreadable objects, and succeeds once they are deleted", async (t) => {
  const { send } = await startWithLost(t, ["a", "b"]);
  assert.equal((await send("DELETE", `${secrets}/a`)).status, 500);
  assert.equal((await send("DELETE", `${secrets}/a`, { ...unsafe, dryRun: ["All"] })).status, 200);
  const { body } = await send("GET", secrets);
  assert.partialDeepStrictEqual(body, {
    code: 500,
    reason: "StorageReadError",
    details: { causes: [{ field: "/registry/secrets/default/a" }, { field: "/registry/secrets/default/b" }] },
  });
  assert.match(body.message, /^failed to read one or more secrets from the storage: .* \(and 1 more\)$/);
  for (const name of ["a", "b"])
    assert.equal((await send("DELETE", `${secrets}/${name}`, unsafe)).body.status, "Success");
  assert.equal((await send("GET", secrets)).body.items.length, 1);
});

test("an unsafe deletion needs its own verb, and healthy KMS plugins", async (t) => {
  const { send, read, encryption } = await startWithLost(t, ["a"]);
  const rbac = "/apis/rbac.authorization.k8s.io/v1";
  const metadata = { name: "deleter" };
  const rules = [{ apiGroups: [""], resources: ["secrets"], verbs: ["delete"] }];
  await send("POST", `${rbac}/clusterroles`, { metadata, rules });
  const binding = {
    roleRef: { kind: "ClusterRole", ...metadata },
    subjects: [{ kind: "User", ...metadata }],
  };
  await send("POST", `${rbac}/clusterrolebindings`, { metadata, ...binding });
  const denied = await send("DELETE", `${secrets}/a`, unsafe, { user: { ...metadata, groups: [] } });
  assert.match(
    denied.body.message,
    /"a" is forbidden: not permitted to do "unsafe-delete-ignore-read-errors"/,
  );

  const outage = testServer({ backend: encryption.backend, bootstrap: false, kmsProblems: () => ["down"] });
  t.after(() => outage.close());
  await outage.ready();
  assert.match(
    (await jsonClient(outage)("DELETE", `${secrets}/a`, unsafe)).body.message,
    /KMS plugin is unhealthy: down$/,
  );
  assert.match(await read("a"), /^500 /);
});
