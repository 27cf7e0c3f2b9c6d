/** Tests certificate renewal on a running node, with a fake clock, real keys and real TLS. */
import assert from "node:assert/strict";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { connect, createServer as createTlsServer } from "node:tls";
import { test } from "node:test";
import type { TestContext } from "node:test";
import { listenOnFreePort } from "#lib/testing/free-port.test-support.ts";
import { silentLogger } from "#lib/testing/silent-logger.test-support.ts";
import { temporaryDirectory } from "#lib/testing/temporary-directory.test-support.ts";
import { CurrentPki } from "./current-pki.ts";
import type { Clock } from "#lib/base/ports.ts";
import { StatusError } from "#lib/base/errors.ts";
import { daysLeft, expiryWarnings } from "./certificates.ts";
import type { NodeIdentity } from "#cluster/state/identity.ts";
import { createCluster } from "#cluster/membership/join.ts";
import { defaultSettings } from "#cluster/state/defaults.ts";
import { ensureNodePki } from "./pki.ts";
import { SimulatedTime } from "#sim/simulated-time.ts";
import { scheduleRenewal } from "./renewal-schedule.ts";
import { apiChain, renewNodeCertificates } from "./renewal.ts";

const dayMs = 24 * 60 * 60 * 1000;

test("a running node renews its certificates 90 days before expiry, and new connections use them", async (t) => {
  const startMs = Date.now();
  const { dataDir, identity } = await newNode(t);
  const currentPki = new CurrentPki(await ensureNodePki(dataDir, identity, startMs));
  const first = currentPki.pki;
  const server = createTlsServer({ cert: apiChain(first), key: first.apiServer.key });
  const port = await listenOnFreePort(server);
  t.after(() => server.close());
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

test("warns a year before a CA expires", async (t) => {
  const startMs = Date.now();
  const { dataDir, identity } = await newNode(t);
  const {
    trust: { signer: authorities },
  } = await ensureNodePki(dataDir, identity, startMs);
  const expiring = { "the authority": authorities.peer.certificate };
  assert.deepEqual(expiryWarnings(expiring, startMs), []);
  assert.deepEqual(expiryWarnings(expiring, startMs + 3_349.5 * dayMs), [
    'the authority expires in 300 days, and all its certificates with it; run "trivet rotate-keys" on a control-plane node before then',
  ]);
  assert.deepEqual(expiryWarnings(expiring, startMs + 3_651 * dayMs), [
    'the authority has expired; restore a backup with "trivet restore FILE --new-keys"',
  ]);
});

test("checks certificates daily, even after a failure", async () => {
  const time = new SimulatedTime();
  const clock: Clock = {
    nowMs: () => time.nowMs,
    monotonicMs: () => time.nowMs,
    setTimer: (delayMs, callback) => time.after(delayMs, callback),
  };
  const checks: number[] = [];
  const schedule = scheduleRenewal({
    clock,
    logger: silentLogger,
    renew: async (nowMs) => {
      checks.push(nowMs / dayMs);
      if (checks.length === 2) throw new Error("the datastore has no leader");
      return [];
    },
  });
  for (let day = 1; day <= 3; day++) {
    await new Promise(setImmediate);
    time.step(day * dayMs);
  }
  await schedule.close();
  time.step(10 * dayMs);
  assert.deepEqual(checks, [0, 1, 2, 3]);
});

async function newNode(t: TestContext): Promise<{ dataDir: string; identity: NodeIdentity }> {
  const dataDir = temporaryDirectory(t);
  const ports = { api: 16443, peer: 19001, agent: 10250 };
  const identity = await createCluster(
    { dataDir, name: "n1", address: "127.0.0.1", failureDomain: "", ports },
    defaultSettings,
  );
  return { dataDir, identity };
}

/** Returns the certificate (PEM) that a listener presents. It is not verified, because it may not be valid yet. */
async function servedCertificate(port: number): Promise<string> {
  return new Promise((resolve, reject) => {
    const socket = connect({ host: "127.0.0.1", port, rejectUnauthorized: false });
    socket.once("error", reject);
    socket.once("secureConnect", () => {
      resolve(socket.getPeerX509Certificate()?.toString() ?? "");
      socket.destroy();
    });
  });
}
