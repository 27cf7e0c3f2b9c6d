import assert from "node:assert/strict";
import { readdirSync } from "node:fs";
import { createServer } from "node:https";
import { text } from "node:stream/consumers";
import type { TestContext } from "node:test";
import { test } from "node:test";
import { issueCertificate } from "#cluster/pki/certificates.ts";
import { listenOnFreePort } from "#lib/testing/free-port.test-support.ts";
import { temporaryDirectory } from "#lib/testing/temporary-directory.test-support.ts";
import { postToCluster } from "./join-client.ts";
import { admin, createTestCluster } from "./management.test-support.ts";
import { apiServerName } from "#cluster/pki/pki.ts";
import { defaultPorts, defaultSettings } from "#cluster/state/defaults.ts";
import { retireJoinTokens } from "./retired-tokens.ts";
import type { SharedJoinOptions } from "./shared-join.ts";
import { joinBySharedToken, previewSharedJoin } from "./shared-join.ts";
import { deriveSharedToken, toStoredToken } from "./shared-token.ts";

const token = deriveSharedToken("for control-plane nodes");
const workerToken = deriveSharedToken("for workers");
const set = { "control-plane": toStoredToken(token), worker: toStoredToken(workerToken) };

/** Serves a cluster on loopback. `wire` records the request bodies, and can drop or replace responses. */
async function startServer(t: TestContext, { commonName = apiServerName, settings = defaultSettings } = {}) {
  const fixture = await createTestCluster(settings);
  const wire = { received: "", dropsResponse: false, proxyError: "" };
  const { key, certificate } = await issueCertificate(
    fixture.authorities.cluster,
    { commonName, hosts: ["kubernetes"], usages: ["server"], validDays: 1 },
    Date.now(),
  );
  const server = createServer({ key, cert: certificate }, async (request, response) => {
    const body = await text(request);
    wire.received += body;
    const path = request.url ?? "";
    const result = await fixture.handler({
      method: "POST",
      path,
      query: "",
      headers: {},
      body: Buffer.from(body),
      signal: t.signal,
    });
    if (wire.dropsResponse && path.endsWith("/join")) response.destroy();
    else if (wire.proxyError !== "") response.writeHead(502).end(wire.proxyError);
    else response.writeHead(result.status).end(result.body);
  });
  const port = await listenOnFreePort(server);
  t.after(() => server.close());
  const endpoint = `127.0.0.1:${port}`;
  let machines = 0;
  /** Creates a host and returns a function that joins it to the cluster. */
  function machine(name: string, options: Partial<SharedJoinOptions> = {}) {
    const dataDir = temporaryDirectory(t);
    const node = { dataDir, name, address: `10.0.1.${++machines}`, failureDomain: "", ports: defaultPorts };
    const pause = (reason: string) => Promise.reject(new Error(`would wait: ${reason}`));
    const joining = {
      node,
      role: "control-plane" as const,
      version: "1",
      token,
      endpoints: [endpoint],
      pause,
      ...options,
    };
    async function preview(): Promise<string | undefined> {
      let retryReason: string | undefined;
      await previewSharedJoin(joining, (reason) => (retryReason = reason));
      assert.deepEqual(readdirSync(dataDir), []);
      return retryReason;
    }
    return Object.assign(() => joinBySharedToken(joining), { preview });
  }
  const tokens = (change: object) => fixture.call<void>("POST", "shared-tokens", change, admin);
  return { ...fixture, wire, endpoint, machine, tokens };
}

test("nodes wait until the cluster has a token, which admits many nodes until it is revoked", async (t) => {
  const { machine, tokens, members, call } = await startServer(t);
  await machine("n2", { pause: () => tokens({ set }) })();
  await machine("n3", { role: "witness" })();
  assert.deepEqual(
    members.map(({ name }) => name),
    ["n1", "n2", "n3"],
  );
  await tokens({ revoke: [token.id, workerToken.id] });
  await assert.rejects(machine("n4"), { reason: "Unauthorized" });
  await assert.rejects(call("POST", "shared-tokens", { set }), /403/);
});

test("the preview of a join is refused exactly if the join is, and changes nothing", async (t) => {
  const { machine, tokens, members, backend } = await startServer(t);
  assert.notEqual(await machine("early").preview(), undefined);
  await tokens({ set });
  const cases: [name: string, Partial<SharedJoinOptions>, refusal?: RegExp][] = [
    ["n2", {}],
    ["n3", { role: "worker" }],
    ["n4", { role: "witness" }],
    ["n2", {}, /already in this cluster/],
    ["kubernetes", { role: "worker" }, /a name of the API server/],
    ["n5", { token: workerToken }, /admits workers only/],
    ["n5", { token: deriveSharedToken("unknown") }, /token/],
    ["n5", { version: "2" }, /install the same version/],
  ];
  for (const [name, options, refusal] of cases) {
    const joinCluster = machine(name, options);
    const before = [await backend.readRevision(), members.length];
    if (refusal) await assert.rejects(joinCluster.preview, refusal);
    else assert.equal(await joinCluster.preview(), undefined);
    assert.deepEqual([await backend.readRevision(), members.length], before);
    await (refusal ? assert.rejects(joinCluster, refusal) : joinCluster());
  }
});

test("a key rotation revokes all join tokens, and an old token file cannot bring its token back", async (t) => {
  const { machine, tokens, call, backend, createJoinRequest } = await startServer(t);
  await tokens({ set });
  const singleUse = await createJoinRequest();
  await retireJoinTokens(backend);
  await retireJoinTokens(backend);
  await assert.rejects(call("POST", "join", singleUse), /401/);
  await assert.rejects(tokens({ set, revoke: [token.id] }), /a key rotation has revoked/);
  await assert.rejects(machine("n2"), { reason: "Unauthorized" });
  const next = deriveSharedToken("after the rotation");
  await tokens({ set: { "control-plane": toStoredToken(next) } });
  await machine("n2", { token: next })();
});

test("a proof key is not stored in plaintext", async (t) => {
  const { machine, tokens, backend } = await startServer(t);
  await tokens({ set });
  const { kvs } = await backend.range({ key: "\0", end: "\0" });
  assert.ok(!Buffer.concat(kvs.map(({ value }) => value)).includes(token.proofKey));
  await machine("n2")();
});

test("a worker token admits only workers, which receive no datastore credentials", async (t) => {
  const datastore = { endpoints: ["https://etcd.test"], prefix: "/t/", key: "the key" };
  const { machine, tokens } = await startServer(t, { settings: { ...defaultSettings, datastore } });
  await tokens({ set });
  for (const role of ["control-plane", "witness"] as const)
    await assert.rejects(machine("n2", { token: workerToken, role }), /admits workers only/);
  const worker = { token: workerToken, role: "worker" } as const;
  await assert.rejects(machine("kubernetes", worker), /a name of the API server/);
  assert.deepEqual((await machine("n2", worker)()).settings, defaultSettings);
});

test("the stored form of a token cannot be used to join", async (t) => {
  const { machine, tokens } = await startServer(t);
  await tokens({ set });
  await assert.rejects(machine("n2", { token: { ...token, secret: toStoredToken(token).secretHash } }), {
    reason: "Unauthorized",
  });
});

test("the secret is not sent to a server that fails the proof or presents a worker certificate", async (t) => {
  const impostor = await startServer(t);
  await impostor.tokens({ set: { "control-plane": { ...toStoredToken(workerToken), id: token.id } } });
  await assert.rejects(impostor.machine("n2"), /failed to prove that it knows the token/);
  const worker = await startServer(t, { commonName: "system:node:w" });
  await worker.tokens({ set });
  await assert.rejects(worker.machine("n2"), /did not present an API server certificate/);
  const real = await startServer(t);
  await real.tokens({ set });
  const all = [impostor, worker, real];
  await real.machine("n2", { endpoints: all.map(({ endpoint }) => endpoint) })();
  assert.deepEqual(
    all.map(({ wire }) => wire.received.includes(token.secret)),
    [false, false, true],
  );
});

test("a host can retry after a lost response, and no other host can take its name", async (t) => {
  const { machine, tokens, wire, members } = await startServer(t);
  await tokens({ set });
  const tryJoin = machine("n2");
  wire.dropsResponse = true;
  await assert.rejects(tryJoin, /would wait/);
  wire.dropsResponse = false;
  for (const name of ["n1", "n2"]) await assert.rejects(machine(name), { reason: "AlreadyExists" });
  await tryJoin();
  assert.deepEqual(
    members.map(({ name }) => name),
    ["n1", "n2"],
  );
});

test("only one of two clones that join concurrently gets the name, until remove-node releases it", async (t) => {
  const { machine, tokens, call } = await startServer(t);
  await tokens({ set });
  const clone = () => machine("debian", { role: "worker" })();
  const outcomes = await Promise.allSettled([clone(), clone()]);
  assert.deepEqual(outcomes.map(({ status }) => status).sort(), ["fulfilled", "rejected"]);
  await call("DELETE", "nodes/debian", undefined, admin);
  assert.equal((await clone()).name, "debian");
});

test("a worker can change only the taints that it declared", async () => {
  const { call, state } = await createTestCluster();
  const taint = (key: string, value = "1") => ({ key, value, effect: "NoSchedule" });
  const worker = { name: "system:node:w", groups: ["system:nodes", "trivet:nodes"] };
  const change = (fields: object) =>
    call("POST", "taints", { node: "w", set: [], remove: [], ...fields }, worker);
  state.taints = [taint("quarantine")];
  await change({ set: [taint("gpu"), taint("quarantine")] });
  await change({ set: [taint("gpu", "2"), taint("quarantine", "2")] });
  assert.deepEqual(state.taints, [taint("quarantine"), taint("gpu", "2")]);
  assert.deepEqual(await change({ remove: ["gpu:NoSchedule", "quarantine:NoSchedule"] }), {
    kept: [taint("quarantine")],
  });
  assert.deepEqual(state.taints, [taint("quarantine")]);
  await assert.rejects(change({ node: "other" }), /403/);
  await assert.rejects(change({ set: [taint("node.kubernetes.io/out-of-service")] }), /400/);
});

test("a failure that is not a Status is reported by its HTTP status", async (t) => {
  const { endpoint, wire } = await startServer(t);
  wire.proxyError = '{"reason":7,"message":{}}';
  await assert.rejects(postToCluster(endpoint, "join/proof", {}), { reason: "", message: "HTTP status 502" });
});
