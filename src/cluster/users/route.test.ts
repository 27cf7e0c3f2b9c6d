import assert from "node:assert/strict";
import { test } from "node:test";
import type { TestContext } from "node:test";
import { jsonClient, testServer } from "#apiserver/server/server.test-support.ts";
import { createClient } from "#kube/client/client.ts";
import { systemClock } from "#lib/async/system-clock.ts";
import { MemoryBackend } from "#lib/backend/memory-backend.ts";
import { RequestLifetime } from "#lib/base/credential.ts";
import { StatusError } from "#lib/base/errors.ts";
import { until } from "#lib/testing/until.test-support.ts";
import { confineExistingUsers } from "./confinement-migration.ts";
import { enforceLabel } from "./confinement.ts";
import type { AddedUser } from "./messages.ts";
import { groupOf } from "./records.ts";
import { serveUsers } from "./route.ts";
import type { UsersOptions } from "./route.ts";

const users = "/trivet/v1/users";
const bindings = "/apis/rbac.authorization.k8s.io/v1/clusterrolebindings";
const namespaces = "/api/v1/namespaces";
const pods = "/api/v1/namespaces/default/pods";
const secrets = "/api/v1/namespaces/default/secrets";
const noQuorum = () => Promise.reject(new StatusError("ServiceUnavailable", "no quorum"));

async function startCluster(t: TestContext) {
  const backend = new MemoryBackend();
  const clock = { ...systemClock };
  const api = testServer({ backend, clock });
  t.after(() => api.close());
  const options: UsersOptions = {
    backend,
    api: api.handler,
    nowMs: () => clock.nowMs(),
    isRotatingKeys: () => false,
  };
  api.addRoute({
    path: users,
    methods: ["GET", "POST", "DELETE"],
    access: "administrators",
    handler: (request) => serveUsers(options, request),
  });
  const send = jsonClient(api);
  const post = (name: string, fields = {}) =>
    send("POST", `${users}?name=${encodeURIComponent(name)}`, { role: "view", ...fields });
  // No controller aggregates the roles here.
  await send("PATCH", "/apis/rbac.authorization.k8s.io/v1/clusterroles/view", {
    rules: [{ apiGroups: [""], resources: ["pods"], verbs: ["list"] }],
  });
  return {
    backend,
    clock,
    options,
    send,
    post,
    async add(name: string, fields = {}): Promise<AddedUser> {
      const { status, body } = await post(name, fields);
      assert.equal(status, 200, body.message);
      return body;
    },
    revoke: (name: string) => send("DELETE", `${users}?name=${name}`),
    async statusOf(token: string, path: string, lifetime?: RequestLifetime): Promise<number> {
      const headers = { authorization: `Bearer ${token}` };
      const request = { method: "GET", path, query: "", headers, body: new Uint8Array() };
      return (await api.handler({ ...request, signal: t.signal, lifetime })).status;
    },
    async userBindings(): Promise<string[]> {
      const { kvs } = await backend.range({ key: "/registry/", end: "/registry0" });
      return kvs.flatMap(({ key }) => /trivet:user:.*/.exec(key) ?? []);
    },
  };
}

test("a user has their role in their namespace until they are revoked", async (t) => {
  const { add, revoke, statusOf, userBindings } = await startCluster(t);
  const { token } = await add("alice", { namespace: "default" });
  const other = await add("alice+ci@example.com");
  assert.equal(await statusOf(token, pods), 200);
  for (const path of [secrets, "/api/v1/pods"]) assert.equal(await statusOf(token, path), 403);
  assert.equal((await revoke("alice")).body.existed, true);
  assert.equal(await statusOf(token, pods), 401);
  assert.equal(await statusOf(other.token, "/api/v1/pods"), 200);
  assert.deepEqual(await userBindings(), [groupOf(other.user)]);
  assert.equal((await revoke("alice")).body.existed, false);
});

test("the namespace of a user who can create pods enforces baseline, unless it has a level", async (t) => {
  const { add, send } = await startCluster(t);
  for (const [name, role, before, after] of [
    ["a", "edit", undefined, "baseline"],
    ["b", "admin", undefined, "baseline"],
    ["c", "edit", "restricted", "restricted"],
    ["d", "edit", "privileged", "privileged"],
    ["e", "view", undefined, undefined],
  ] as const) {
    await send("POST", namespaces, { metadata: { name, labels: { [enforceLabel]: before } } });
    assert.equal((await add(name, { role, namespace: name })).podSecurity, after);
    assert.equal((await send("GET", `${namespaces}/${name}`)).body.metadata.labels[enforceLabel], after);
  }
});

test("a user whom Pod Security cannot confine needs a confirmation", async (t) => {
  const { add, post, userBindings } = await startCluster(t);
  const grants = [
    { role: "edit" },
    { role: "admin" },
    { role: "edit", namespace: "kube-system" },
    { role: "cluster-admin", namespace: "default" },
  ];
  for (const grant of grants) assert.match((await post("alice", grant)).body.message, /become root/);
  assert.deepEqual(await userBindings(), []);
  for (const [index, grant] of grants.entries()) await add(`user-${index}`, { ...grant, allowsRoot: true });
});

test("a migration confines the namespaces of earlier users", async (t) => {
  const { add, send, options, backend } = await startCluster(t);
  const names = ["current", "expired"];
  for (const name of names) {
    await send("POST", namespaces, { metadata: { name } });
    await add(name, { role: "edit", namespace: name, ...(name === "expired" && { ttlSeconds: 60 }) });
    await send("PATCH", `${namespaces}/${name}`, { metadata: { labels: { [enforceLabel]: null } } });
  }
  const user = { name: "admin", groups: ["system:masters"] };
  const client = createClient({ transport: options.api, userAgent: "test", user });
  await confineExistingUsers(client, backend, Date.now() + 61_000);
  const levelOf = async (name: string) =>
    (await send("GET", `${namespaces}/${name}`)).body.metadata.labels[enforceLabel];
  assert.deepEqual(await Promise.all(names.map(levelOf)), ["baseline", undefined]);
});

test("the datastore has no token, the list has no hash, and a cluster-admin cannot manage users", async (t) => {
  const { add, backend, send, statusOf } = await startCluster(t);
  const { user, token } = await add("alice", { role: "cluster-admin" });
  const { kvs } = await backend.range({ key: "\0", end: "\0" });
  assert.ok(!kvs.some(({ value }) => Buffer.from(value).includes(token.slice(-64))));
  assert.deepEqual((await send("GET", users)).body, { users: [user] });
  assert.deepEqual([await statusOf(token, secrets), await statusOf(token, users)], [200, 403]);
});

test("a TokenReview names the user, but only for the API server's audience", async (t) => {
  const { add, send } = await startCluster(t);
  const { token } = await add("alice");
  const review = async (audiences: string[]) =>
    (await send("POST", "/apis/authentication.k8s.io/v1/tokenreviews", { spec: { token, audiences } })).body
      .status;
  assert.equal((await review([])).user.username, "alice");
  assert.equal((await review(["vault"])).authenticated, undefined);
});

test("adding a name again revives neither its token nor its role, even if the binding is restored", async (t) => {
  const { add, revoke, send, statusOf } = await startCluster(t);
  const old = await add("alice", { role: "cluster-admin" });
  const binding = (await send("GET", `${bindings}/${groupOf(old.user)}`)).body;
  await revoke("alice");
  const { token } = await add("alice");
  assert.equal(
    (await send("POST", bindings, { ...binding, metadata: { name: groupOf(old.user) } })).status,
    201,
  );
  assert.deepEqual([await statusOf(old.token, pods), await statusOf(token, secrets)], [401, 403]);
});

test("other bindings for the name are reported and kept", async (t) => {
  const { add, revoke, send } = await startCluster(t);
  const [roleRef, subjects] = [{ kind: "ClusterRole", name: "edit" }, [{ kind: "User", name: "alice" }]];
  await send("POST", bindings, { metadata: { name: "editors" }, roleRef, subjects });
  assert.deepEqual((await revoke("alice")).body.otherBindings, ["ClusterRoleBinding editors"]);
  assert.deepEqual((await add("alice")).otherBindings, ["ClusterRoleBinding editors"]);
});

test("an expired user is rejected, and can be added again", async (t) => {
  const { add, post, clock, statusOf, userBindings } = await startCluster(t);
  const { token } = await add("alice", { ttlSeconds: 3600 });
  assert.match((await post("alice")).body.message, /already exists.*users revoke alice/);
  assert.equal(await statusOf(token, pods), 200);
  clock.nowMs = () => Date.now() + 3_600_000;
  assert.equal(await statusOf(token, pods), 401);
  const { user } = await add("alice");
  assert.deepEqual(await userBindings(), [groupOf(user)]);
});

test("open requests are aborted at revocation, at expiry, and without a quorum", async (t) => {
  const { add, revoke, backend, clock, statusOf } = await startCluster(t);
  const aborted: string[] = [];
  async function open(name: string, fields = {}): Promise<string> {
    const { token } = await add(name, fields);
    await statusOf(token, pods, new RequestLifetime(() => aborted.push(name)));
    return token;
  }
  const [token] = [
    await open("isolated"),
    await open("expired", { ttlSeconds: 3600 }),
    await open("revoked"),
  ];
  await revoke("revoked");
  await until(() => aborted.join() === "revoked", "the revocation");
  clock.nowMs = () => Date.now() + 3_600_000;
  await until(() => aborted.join() === "revoked,expired", "the expiry");
  backend.range = noQuorum;
  assert.equal(await statusOf(token, "/version"), 503);
  await until(() => aborted.includes("isolated"), "the lease to expire");
});

test("an interrupted add or revoke grants nothing, and can be repeated", async (t) => {
  const { add, post, revoke, backend, options, statusOf, userBindings } = await startCluster(t);
  options.backend = Object.assign(new MemoryBackend(), { transact: noQuorum });
  assert.equal((await post("alice", { role: "cluster-admin" })).status, 503);
  options.backend = backend;
  const { user, token } = await add("alice");
  assert.deepEqual(await userBindings(), [groupOf(user)]);
  const { api } = options;
  options.api = () => Promise.reject(new StatusError("Forbidden", "denied by a webhook"));
  assert.match((await revoke("alice")).body.message, /denied by a webhook; the user is revoked/);
  assert.equal(await statusOf(token, pods), 401);
  options.api = api;
  await revoke("alice");
  assert.deepEqual(await userBindings(), []);
});

test("one of several concurrent adds succeeds", async (t) => {
  const { post, statusOf } = await startCluster(t);
  const responses = await Promise.all([post("alice"), post("alice"), post("alice")]);
  const [winner, ...others] = responses.filter(({ status }) => status !== 409);
  assert.deepEqual([await statusOf(winner!.body.token, pods), others], [200, []]);
});

test("during a key rotation, users can be revoked but not added, even by a request that started earlier", async (t) => {
  const { add, post, revoke, send, options } = await startCluster(t);
  await add("alice");
  const { api } = options;
  let isRotating = false;
  options.isRotatingKeys = () => isRotating;
  options.api = (request) => api(request).finally(() => (isRotating = true));
  for (const name of ["early", "late"]) assert.match((await post(name)).body.message, /key rotation/);
  await revoke("alice");
  assert.deepEqual((await send("GET", users)).body.users, []);
});

test("an invalid request gets one error and leaves nothing behind", async (t) => {
  const { post, send, userBindings } = await startCluster(t);
  for (const name of ["system:admin", "kubernetes-admin"])
    assert.match((await post(name)).body.message, /is reserved/);
  for (const name of ["", "Alice", "a b", "a/b", "a:b", "..", "-a", "é", "a\n", "a".repeat(129)])
    assert.match((await post(name)).body.message, /is not a valid user name/);
  for (const [fields, message] of [
    [{ role: "system:node" }, /is not a valid role/],
    [{ namespace: "" }, /is not a valid namespace/],
    [{ namespace: "../x" }, /is not a valid namespace/],
    [{ namespace: "missing" }, /namespaces "missing" not found/],
    [{ ttlSeconds: 0 }, /from 1s to 3650d/],
    [{ ttlSeconds: 1e20 }, /from 1s to 3650d/],
  ] as const)
    assert.match((await post("alice", fields)).body.message, message);
  assert.deepEqual([(await send("GET", users)).body.users, await userBindings()], [[], []]);
});
