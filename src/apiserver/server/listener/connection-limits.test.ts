import assert from "node:assert/strict";
import { once } from "node:events";
import http2 from "node:http2";
import net from "node:net";
import { test } from "node:test";
import type { TestContext } from "node:test";
import tls from "node:tls";
import { createAuthority, issueCertificate } from "#cluster/pki/certificates.ts";
import { unauthorizedError } from "#lib/base/status.ts";
import { connectionGuard } from "#lib/tls/connection-guard.ts";
import { SimulatedClock } from "#sim/control-plane/simulated-clock.ts";
import { jsonClient, testServer } from "../server.test-support.ts";

const host = "127.0.0.1";
const authority = await createAuthority("test", 1);
const ca = authority.certificate;
const admin = await issue("admin", "system:masters");
const limited = { timeout: 60_000 };

async function issue(commonName: string, group: string) {
  const { certificate, key } = await issueCertificate(authority, {
    commonName,
    organizations: [group],
    hosts: [host],
    usages: ["server", "client"],
    validDays: 1,
  });
  return { cert: certificate, key };
}

/** Uses no timer, because the tests mock them. */
async function untilGuarded(t: TestContext, count: number): Promise<void> {
  while (connectionGuard.size !== count && !t.signal.aborted) await new Promise(setImmediate);
}

async function start(t: TestContext) {
  const clock = new SimulatedClock();
  const api = testServer({ clock, verifyNode: () => Promise.reject(unauthorizedError()) });
  t.after(() => api.close());
  const { address } = await api.listen({ host, port: 0, ...admin, clientCa: ca });
  const accounts = "/api/v1/namespaces/default/serviceaccounts";
  await jsonClient(api)("POST", accounts, { metadata: { name: "robot" } });
  const { token } = (await jsonClient(api)("POST", `${accounts}/robot/token`, { spec: {} })).body.status;
  await untilGuarded(t, 0);
  const ignore = (): void => undefined;
  return {
    clock,
    authorization: `Bearer ${token}`,
    tcp: (localAddress = host) => net.connect({ ...address, localAddress }).on("error", ignore),
    http1: (options: tls.ConnectionOptions = {}) =>
      tls.connect({ ...address, ca, ...options }).on("error", ignore),
    session: (options = {}) =>
      http2.connect(`https://${host}:${address.port}`, { ca, ...options }).on("error", ignore),
  };
}

function closed(emitter: NodeJS.EventEmitter): Promise<unknown> {
  return new Promise((resolve) => emitter.once("close", resolve));
}

async function statusOf(session: http2.ClientHttp2Session, headers = {}): Promise<number> {
  return (await once(session.request({ ":path": "/version", ...headers }).resume(), "response"))[0][
    ":status"
  ];
}

async function exchange(socket: net.Socket, headers = ""): Promise<string> {
  socket.write(`GET /version HTTP/1.1\r\nhost: x\r\n${headers}\r\n`);
  return String((await once(socket, "data"))[0]);
}

test("a flood displaces only its own oldest connections", limited, async (t) => {
  const { tcp, http1, session, authorization } = await start(t);
  const pod = session();
  await statusOf(pod, { authorization });
  const slowLink = tcp("127.0.0.2");
  const oldest = closed(tcp());
  for (let count = 0; count < 1500; count++) await once(tcp(), "connect");
  await oldest;
  assert.ok(connectionGuard.size <= 1365);
  assert.equal(await statusOf(pod, { authorization }), 200);
  assert.equal(await statusOf(session(admin)), 200);
  assert.equal(await statusOf(session()), 200);
  assert.match(await exchange(http1({ socket: slowLink })), /^HTTP\/1.1 200/);
});

test("open requests count towards the budget, and finished ones do not", limited, async (t) => {
  const { http1, session } = await start(t);
  // On a slow machine, the anonymous connections would otherwise reach their time limit.
  t.mock.timers.enable({ apis: ["setTimeout"] });
  const [healthCheck, plainHealthCheck] = [session(), http1()];
  const padding = "x".repeat(50_000);
  for (let count = 0; count < 700; count++) {
    await statusOf(healthCheck, { padding });
    await exchange(plainHealthCheck, `padding: ${padding}\r\n`);
  }
  const floods = Array.from({ length: 8 }, () => session());
  for (const flood of floods)
    for (let count = 0; count < 1000; count++)
      flood.request({ ":method": "POST" }).on("error", () => undefined);
  await Promise.race(floods.map(closed));
  assert.equal(await statusOf(healthCheck), 200);
  assert.match(await exchange(plainHealthCheck), /^HTTP\/1.1 200/);
});

test("unfinished HTTP/1.1 trailers count towards the budget", limited, async (t) => {
  const { http1 } = await start(t);
  const sockets = Array.from({ length: 5 }, () => http1().resume());
  for (const socket of sockets)
    socket.write(
      `POST / HTTP/1.1\r\nhost: x\r\ntransfer-encoding: chunked\r\n\r\n0\r\n${"a:b\r\n".repeat(200_000)}`,
    );
  const before = connectionGuard.closed.budget;
  await Promise.race(sockets.map(closed));
  assert.ok(connectionGuard.closed.budget > before);
});

test("only valid credentials keep a connection open", limited, async (t) => {
  const removedNode = await issue("system:node:removed", "system:nodes");
  const { tcp, http1, session, authorization } = await start(t);
  t.mock.timers.enable({ apis: ["setTimeout"] });
  const [silent, anonymous, plain, invalid, revoked, pod] = [
    tcp(),
    session(),
    http1(),
    session(),
    session(removedNode),
    http1(),
  ];
  assert.equal(await statusOf(anonymous), 200);
  assert.equal(await statusOf(invalid, { authorization: "Bearer wrong" }), 401);
  assert.equal(await statusOf(revoked), 401);
  assert.match(await exchange(plain), /Connection: keep-alive/);
  await exchange(pod, `authorization: ${authorization}\r\n`);
  await untilGuarded(t, 5);

  t.mock.timers.tick(30_000);
  await closed(silent);
  assert.match(await exchange(plain), /^HTTP\/1.1 200.*Connection: close/s);
  assert.equal((await Promise.all([statusOf(anonymous), closed(anonymous)]))[0], 200);
  t.mock.timers.tick(270_000);
  await Promise.all([invalid, revoked].map(closed));
  assert.match(await exchange(pod), /Connection: keep-alive/);
});

test(
  "an idle HTTP/2 connection is closed, but not one with a quiet watch or recent requests",
  limited,
  async (t) => {
    const { session } = await start(t);
    t.mock.timers.enable({ apis: ["setInterval"] });
    const [idle, watching, polling] = [session(admin), session(admin), session(admin)];
    const isClosed = closed(idle);
    await statusOf(idle);
    await statusOf(watching, { ":path": "/api/v1/pods?watch=true" });
    for (let round = 0; round < 5; round++) {
      await statusOf(polling);
      t.mock.timers.tick(90_000);
    }
    await isClosed;
    assert.deepEqual([await statusOf(watching), await statusOf(polling)], [200, 200]);
  },
);

test("an HTTP/2 request whose body never begins times out", limited, async (t) => {
  const { session, clock } = await start(t);
  const client = session(admin);
  const response = once(client.request({ ":method": "POST" }), "response");
  await statusOf(client);
  await clock.runUntil(70_000, () => 0);
  assert.equal((await response)[0][":status"], 408);
});
