import assert from "node:assert/strict";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { connect } from "node:http2";
import type { ClientHttp2Session } from "node:http2";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { buffer } from "node:stream/consumers";
import { test } from "node:test";
import type { TestContext } from "node:test";
import type { TLSSocket } from "node:tls";
import { createAuthorities, createSuccessor } from "#cluster/pki/authorities.ts";
import { daysLeft } from "#cluster/pki/certificates.ts";
import { CurrentPki } from "#cluster/pki/current-pki.ts";
import type { Phase } from "#cluster/pki/phases.ts";
import type { NodePki } from "#cluster/pki/pki.ts";
import { settledState, trustOf } from "#cluster/pki/trust.ts";
import { defaultSettings } from "#cluster/state/defaults.ts";
import type { NodeIdentity } from "#cluster/state/identity.ts";
import { MemoryBackend } from "#lib/backend/memory-backend.ts";
import { freePort } from "#lib/testing/free-port.test-support.ts";
import { silentLogger } from "#lib/testing/silent-logger.test-support.ts";
import { until } from "#lib/testing/until.test-support.ts";
import { startNodeEtcdApi } from "./etcd-api.ts";
import type { NodeEtcdApiOptions } from "./etcd-api.ts";

const first = await createAuthorities();
const generations = [first, await createSuccessor(first, 0)];
const allKeys = { key: "\0", end: "\0" };

async function startNode(t: TestContext, backend = new MemoryBackend()) {
  const dataDir = mkdtempSync(join(tmpdir(), "trivet-etcd-api-"));
  const settings = { ...defaultSettings, etcdApiPort: await freePort() };
  const currentPki = new CurrentPki({ trust: trustOf(settledState(first)) } as NodePki);
  const time = { nowMs: Date.now(), nextTimer: Promise.withResolvers<() => void>() };
  const options: NodeEtcdApiOptions = {
    dataDir,
    identity: { name: "n1", address: "127.0.0.1", settings } as NodeIdentity,
    currentPki,
    secrets: async () => ({ authorities: currentPki.pki.trust.settled }),
    replica: {
      backend,
      clusterId: "1",
      transferLeadership: async () => undefined,
      backup: async () => ({ info: {}, chunks: [] }) as never,
      metrics: async () => "",
    },
    clock: {
      nowMs: () => time.nowMs,
      monotonicMs: () => time.nowMs,
      setTimer: (_delayMs, callback) => (time.nextTimer.resolve(callback), { cancel() {} }),
    },
    logger: silentLogger,
  };
  const api = await startNodeEtcdApi(options);
  t.after(async () => {
    await api.close();
    rmSync(dataDir, { recursive: true });
  });
  const read = (name: string) => readFileSync(join(dataDir, "etcd", name), "utf8");
  const files = () => ({ ca: read("ca.crt"), cert: read("client.crt"), key: read("client.key") });
  const enter = (phase: Phase) =>
    currentPki.replace({
      ...currentPki.pki,
      trust: trustOf({ generations, position: { generation: 2, phase, isImmediate: true } }),
    });
  /** Resolves once the server has accepted the client's certificate. */
  const open = (tls: object = files()) =>
    new Promise<ClientHttp2Session>((resolve, reject) => {
      const session = connect(`https://127.0.0.1:${settings.etcdApiPort}`, tls);
      session
        .on("remoteSettings", () => resolve(session))
        .on("error", reject)
        .on("close", reject);
    });
  return { options, time, files, enter, open };
}

test("all nodes accept the same clients, and the datastore holds no key", async (t) => {
  const backend = new MemoryBackend();
  const [n1, n2] = [await startNode(t, backend), await startNode(t, backend)];
  await n2.open(n1.files());
  assert.deepEqual((await backend.range(allKeys)).kvs, []);
});

test("the CA works until it is retired", async (t) => {
  const { files, enter, open } = await startNode(t);
  const old = files();
  await enter("sign");
  const session = await open(old);
  await enter("retire");
  await until(() => session.destroyed, "the connection to close");
  await assert.rejects(open({ ...old, ca: files().ca }));
  await open();
});

test("a snapshot that is requested as the CA is retired does not contain the new keys", async (t) => {
  const { options, open } = await startNode(t);
  const session = await open();
  const headers = {
    ":method": "POST",
    ":path": "/etcdserverpb.Maintenance/Snapshot",
    "content-type": "application/grpc",
  };
  const snapshot = () => buffer(session.request(headers).end(Buffer.alloc(5)));
  assert.notEqual((await snapshot()).length, 0);
  options.secrets = async () => ({ authorities: generations[1]! });
  assert.equal((await snapshot()).length, 0);
});

test("the daily check installs a renewed certificate", async (t) => {
  const { time, files, open } = await startNode(t);
  const client = { ...files(), rejectUnauthorized: false };
  const check = await time.nextTimer.promise;
  time.nowMs += 300 * 86_400_000;
  time.nextTimer = Promise.withResolvers();
  check();
  await time.nextTimer.promise;
  const served = ((await open(client)).socket as TLSSocket).getPeerX509Certificate()!;
  assert.ok(daysLeft(served.toString(), time.nowMs) > 360);
});
