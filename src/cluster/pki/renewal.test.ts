/** Tests certificate renewal on a running node, with a fake clock, real keys and real TLS. */
import assert from "node:assert/strict";
import { X509Certificate } from "node:crypto";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { createServer as createHttpsServer } from "node:https";
import type { AddressInfo } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { connect, createServer as createTlsServer } from "node:tls";
import { test } from "node:test";
import type { TestContext } from "node:test";
import { CurrentPki } from "./current-pki.ts";
import { readAuthorities } from "./key-state.ts";
import type { Clock, Logger } from "#lib/base/ports.ts";
import { MemoryBackend } from "#lib/backend/memory-backend.ts";
import { StatusError } from "#lib/base/errors.ts";
import { freePort } from "#lib/testing/free-port.test-support.ts";
import { renewAgentCertificate, signAgentCertificate } from "./agent-certificates.ts";
import { createRequest, daysLeft, expiryWarnings } from "./certificates.ts";
import type { NodeIdentity } from "#cluster/state/identity.ts";
import { createCluster } from "#cluster/membership/join.ts";
import { defaultSettings } from "#cluster/state/defaults.ts";
import { ensureNodePki } from "./pki.ts";
import { renewWitnessCertificate, signWitnessCertificate } from "./witness-certificates.ts";
import { SimulatedTime } from "#sim/simulated-time.ts";
import { startNodeEtcdApi } from "#main/components/etcd-api.ts";
import { scheduleRenewal } from "./renewal-schedule.ts";
import { apiChain, renewNodeCertificates } from "./renewal.ts";
import { renewWitnessPki } from "./witness-renewal.ts";
import { renewWorkerPki } from "./worker-renewal.ts";

const dayMs = 24 * 60 * 60 * 1000;
const silentLogger: Logger = { debug() {}, info() {}, warn() {}, error() {} };

test("a running node renews its certificates 90 days before expiry, and new connections use them", async (t) => {
  const startMs = Date.now();
  const { dataDir, identity } = await newNode(t);
  const currentPki = new CurrentPki(await ensureNodePki(dataDir, identity, startMs));
  const first = currentPki.pki;
  const server = createTlsServer({ cert: apiChain(first), key: first.apiServer.key });
  await new Promise<void>((resolve) => {
    server.listen(0, "127.0.0.1", resolve);
  });
  t.after(() => server.close());
  const { port } = server.address() as AddressInfo;
  currentPki.onChange((pki) => server.setSecureContext({ cert: apiChain(pki), key: pki.apiServer.key }));
  const renew = (nowMs: number) => renewNodeCertificates({ dataDir, identity, currentPki }, nowMs);

  assert.deepEqual(await renew(startMs + 270 * dayMs), []);
  assert.equal(currentPki.pki, first);
  const laterMs = startMs + 280 * dayMs;
  assert.deepEqual(await renew(laterMs), ["apiServer", "apiClient", "agent", "peer", "admin"]);
  const served = await servedCertificate(port);
  assert.equal(served, currentPki.pki.apiServer.certificate);
  assert.notEqual(served, first.apiServer.certificate);
  assert.ok(daysLeft(currentPki.pki.peer.certificate, laterMs) > 360);
  assert.deepEqual(await renew(laterMs + dayMs), []);
});

test("the next renewal installs a certificate that failed to install", async (t) => {
  const startMs = Date.now();
  const { dataDir, identity } = await newNode(t);
  const currentPki = new CurrentPki(await ensureNodePki(dataDir, identity, startMs));
  let failures = 1;
  currentPki.onChange(() => {
    if (failures-- > 0) throw new StatusError("ServiceUnavailable", "the replica is stopped for a drill");
  });
  const options = { dataDir, identity, currentPki };
  await assert.rejects(renewNodeCertificates(options, startMs + 280 * dayMs));
  await renewNodeCertificates(options, startMs + 281 * dayMs);
  assert.ok(currentPki.isInstalled);
  assert.equal(failures, -1);
});

test("a certificate that expires together with its CA is not reissued repeatedly", async (t) => {
  const startMs = Date.now();
  const { dataDir, identity } = await newNode(t);
  const lastYearMs = startMs + 3_600 * dayMs;
  const first = await ensureNodePki(dataDir, identity, lastYearMs);
  const second = await ensureNodePki(dataDir, identity, lastYearMs + dayMs);
  assert.equal(second.peer.certificate, first.peer.certificate);
});

test("reissues a key and a certificate that do not match", async (t) => {
  const { dataDir, identity } = await newNode(t);
  await ensureNodePki(dataDir, identity, Date.now());
  const agentKey = join(dataDir, "pki", "agent.key");
  writeFileSync(agentKey, readFileSync(join(dataDir, "pki", "admin.key")));
  const { agent, admin } = await ensureNodePki(dataDir, identity, Date.now());
  assert.notEqual(agent.key, admin.key);
  assert.equal(readFileSync(agentKey, "utf8"), agent.key);
});

test("the etcd API serves its renewed certificate", async (t) => {
  const startMs = Date.now();
  const { dataDir, identity } = await newNode(t, await freePort());
  const replica = {
    backend: new MemoryBackend(),
    clusterId: "1",
    transferLeadership: async () => undefined,
    backup: async () => Promise.reject(new Error("unexpected backup request")),
    metrics: async () => "",
  };
  const etcdApi = await startNodeEtcdApi({
    dataDir,
    identity,
    secrets: async () => ({ authorities: readAuthorities(dataDir) }),
    replica,
    logger: silentLogger,
  });
  t.after(() => etcdApi.close());
  const port = identity.settings.etcdApiPort ?? 0;
  const client = {
    cert: readFileSync(join(dataDir, "etcd", "client.crt"), "utf8"),
    key: readFileSync(join(dataDir, "etcd", "client.key"), "utf8"),
  };
  const before = await servedCertificate(port, client);
  assert.equal(await etcdApi.renew(startMs + 100 * dayMs), false);
  assert.equal(await etcdApi.renew(startMs + 300 * dayMs), true);
  const after = await servedCertificate(port, client);
  assert.notEqual(after, before);
  assert.ok(daysLeft(after, startMs + 300 * dayMs) > 360);
});

test("a worker renews its certificate by authenticating with the current one, and keeps its key", async (t) => {
  const startMs = Date.now();
  const { dataDir, identity } = await newNode(t);
  const {
    trust: { signer: authorities },
  } = await ensureNodePki(dataDir, identity, startMs);
  const { key, request } = await createRequest("system:node:w1");
  const renewalRequest = { address: "10.0.0.9", certificateRequest: request };
  const certificate = await signAgentCertificate(
    authorities.cluster,
    "w1",
    { ...renewalRequest, hosts: ["w1", renewalRequest.address] },
    startMs,
  );
  const pki = { authorityCertificate: authorities.cluster.certificate, agent: { key, certificate } };
  const laterMs = startMs + 300 * dayMs;
  const removed = { removed: false };
  const options = {
    authorities,
    backend: new MemoryBackend(),
    settings: defaultSettings,
    membership: { members: async () => [] },
    nodes: {
      exists: async (name: string) => name === "w1" && !removed.removed,
      hostsExcept: async () => [],
      serviceRanges: async () => [],
    },
    nowMs: () => laterMs,
  };
  const api = async ({ path, body }: { path: string; body?: unknown }) => {
    assert.equal(path, "/trivet/v1/certificates");
    const response = await renewAgentCertificate(
      options,
      { name: "system:node:w1", groups: ["system:nodes", "system:authenticated"] },
      JSON.parse(new TextDecoder().decode(body as Uint8Array)) as typeof renewalRequest,
    );
    return { status: 200, headers: {}, body: new TextEncoder().encode(JSON.stringify(response)) };
  };
  const worker = { name: "w1", address: "10.0.0.9" };
  assert.equal(await renewWorkerPki(pki, worker, api, startMs + dayMs), undefined);
  const moved = await renewWorkerPki(pki, { ...worker, address: "10.0.0.10" }, api, startMs + dayMs);
  assert.ok(moved && new X509Certificate(moved.agent.certificate).checkIP("10.0.0.10"));
  const next = await renewWorkerPki(pki, worker, api, laterMs);
  assert.equal(next?.agent.key, key);
  assert.ok(daysLeft(next.agent.certificate, laterMs) > 360);
  removed.removed = true;
  await assert.rejects(renewWorkerPki(pki, worker, api, laterMs), /node "w1" is no longer in this cluster/);
  const admin = { name: "kubernetes-admin", groups: ["system:masters"] };
  await assert.rejects(renewAgentCertificate(options, admin, renewalRequest), /only a node/);
});

test("a witness renews its certificate on any control-plane node, and other callers are rejected", async (t) => {
  const startMs = Date.now();
  const laterMs = startMs + 300 * dayMs;
  const { dataDir, identity } = await newNode(t);
  const node = await ensureNodePki(dataDir, identity, startMs);
  const { peer } = node.trust.signer;
  const witness = { name: "w1", address: "10.0.0.9" };
  const { key, request } = await createRequest(witness.name);
  const renewalRequest = { address: witness.address, certificateRequest: request };
  const certificate = await signWitnessCertificate(peer, witness.name, renewalRequest, startMs);
  const pki = { peerAuthorityCertificate: peer.certificate, peer: { key, certificate } };
  const members = [{ name: "w1" }];
  const options = {
    backend: new MemoryBackend(),
    authorities: node.trust.signer,
    membership: { members: async () => members },
    nowMs: () => laterMs,
  };
  const server = createHttpsServer(
    { cert: apiChain(node), key: node.apiServer.key },
    (incoming, response) => {
      assert.equal(incoming.url, "/trivet/v1/certificates/witness");
      incoming.on("data", (body: Buffer) => {
        renewWitnessCertificate(
          options,
          JSON.parse(body.toString()) as Parameters<typeof renewWitnessCertificate>[1],
        ).then(
          (value) => response.end(JSON.stringify(value)),
          (error: Error) => response.writeHead(403).end(error.message),
        );
      });
    },
  );
  await new Promise<void>((resolve) => {
    server.listen(0, "127.0.0.1", resolve);
  });
  t.after(() => server.close());
  const unreachable = `127.0.0.1:${await freePort()}`;
  const endpoints = [unreachable, `127.0.0.1:${(server.address() as AddressInfo).port}`];
  assert.equal(await renewWitnessPki(pki, witness, endpoints, silentLogger, startMs + dayMs), undefined);
  const next = await renewWitnessPki(pki, witness, endpoints, silentLogger, laterMs);
  assert.equal(next?.peer.key, key);
  assert.ok(daysLeft(next.peer.certificate, laterMs) > 360);

  const impostor = await createRequest("w1");
  const stolen = { address: "10.0.0.9", certificate, certificateRequest: impostor.request };
  await assert.rejects(renewWitnessCertificate(options, stolen), /not signed by the key/);
  const foreign = { ...renewalRequest, certificate: node.agent.certificate };
  await assert.rejects(renewWitnessCertificate(options, foreign), /not issued by this cluster's peer CA/);
  const late = { ...options, nowMs: () => startMs + 400 * dayMs };
  await assert.rejects(
    renewWitnessCertificate(late, { ...renewalRequest, certificate }),
    /expired at .* join it again/,
  );
  members.pop();
  await assert.rejects(renewWitnessPki(pki, witness, endpoints, silentLogger, laterMs), /none of 2/);
  await assert.rejects(
    renewWitnessCertificate(options, { ...renewalRequest, certificate }),
    /node "w1" is no longer/,
  );
});

test("warns a year before a CA expires", async (t) => {
  const startMs = Date.now();
  const { dataDir, identity } = await newNode(t);
  const {
    trust: { signer: authorities },
  } = await ensureNodePki(dataDir, identity, startMs);
  const expiring = { "the authority": { certificate: authorities.peer.certificate, advice: "do this" } };
  assert.deepEqual(expiryWarnings(expiring, startMs), []);
  assert.deepEqual(expiryWarnings(expiring, startMs + 3_349.5 * dayMs), [
    "the authority expires in 300 days; do this",
  ]);
  assert.deepEqual(expiryWarnings(expiring, startMs + 3_651 * dayMs), ["the authority has expired; do this"]);
});

test("checks certificates daily, even after a failure, and renews them on request", async () => {
  const time = new SimulatedTime();
  const clock: Clock = {
    nowMs: () => time.nowMs,
    monotonicMs: () => time.nowMs,
    setTimer: (delayMs, callback) => time.after(delayMs, callback),
  };
  const checks: number[] = [];
  const forced: number[] = [];
  const schedule = scheduleRenewal({
    clock,
    logger: silentLogger,
    renew: async (nowMs, force) => {
      (force ? forced : checks).push(nowMs / dayMs);
      if (checks.length === 2) throw new Error("the datastore has no leader");
      return [];
    },
  });
  for (let day = 1; day <= 3; day++) {
    await new Promise(setImmediate);
    time.step(day * dayMs);
  }
  time.step(3.5 * dayMs);
  schedule.renewNow();
  await new Promise(setImmediate);
  time.step(4 * dayMs);
  await new Promise(setImmediate);
  assert.deepEqual([checks, forced], [[0, 1, 2, 3], [3.5]], "the next check is a day later");
  time.step(4.5 * dayMs);
  await schedule.close();
  time.step(10 * dayMs);
  assert.deepEqual(checks, [0, 1, 2, 3, 4.5]);
});

test("a forced renewal is retried within seconds, a limited number of times", async () => {
  const time = new SimulatedTime();
  const clock: Clock = {
    nowMs: () => time.nowMs,
    monotonicMs: () => time.nowMs,
    setTimer: (delayMs, callback) => time.after(delayMs, callback),
  };
  const attempts: number[] = [];
  const schedule = scheduleRenewal({
    clock,
    logger: silentLogger,
    renew: async (nowMs, force) => {
      if (!force) return [];
      attempts.push(nowMs / 1000);
      throw new Error("the datastore has no leader");
    },
  });
  schedule.renewNow();
  for (let second = 1; second <= 60; second++) {
    await new Promise(setImmediate);
    time.step(second * 1000);
  }
  await schedule.close();
  assert.deepEqual(attempts, [0, 2, 4, 6, 8, 10, 12, 14, 16, 18, 20]);
});

async function newNode(
  t: TestContext,
  etcdApiPort?: number,
): Promise<{ dataDir: string; identity: NodeIdentity }> {
  const dataDir = mkdtempSync(join(tmpdir(), "trivet-renewal-"));
  t.after(() => rmSync(dataDir, { recursive: true }));
  const ports = { api: 16443, peer: 19001, agent: 10250 };
  const settings = { ...defaultSettings, ...(etcdApiPort === undefined ? {} : { etcdApiPort }) };
  const identity = await createCluster(
    { dataDir, name: "n1", address: "127.0.0.1", failureDomain: "", ports },
    settings,
  );
  return { dataDir, identity };
}

/** Returns the certificate (PEM) that a listener presents. It is not verified, because it may not be valid yet. */
async function servedCertificate(port: number, client?: { cert: string; key: string }): Promise<string> {
  return new Promise((resolve, reject) => {
    const socket = connect({ host: "127.0.0.1", port, rejectUnauthorized: false, ...client });
    socket.once("error", reject);
    socket.once("secureConnect", () => {
      resolve(socket.getPeerX509Certificate()?.toString() ?? "");
      socket.destroy();
    });
  });
}
