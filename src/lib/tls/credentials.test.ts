import assert from "node:assert/strict";
import { once } from "node:events";
import net from "node:net";
import { test } from "node:test";
import type { TestContext } from "node:test";
import tls from "node:tls";
import { createAuthority, issueCertificate } from "#cluster/pki/certificates.ts";
import { listenOnFreePort } from "#lib/testing/free-port.test-support.ts";
import { replaceableCredentials } from "./credentials.ts";
import type { TlsCredentials } from "./credentials.ts";
import { strongTls } from "./server.ts";

async function credentialsOf(name: string): Promise<TlsCredentials> {
  const authority = await createAuthority(`${name}-ca`, 1);
  const { certificate, key } = await issueCertificate(authority, {
    commonName: name,
    hosts: ["127.0.0.1"],
    usages: ["server", "client"],
    validDays: 1,
  });
  return { ca: authority.certificate, cert: certificate, key };
}

const [old, next] = await Promise.all([credentialsOf("old"), credentialsOf("next")]);
const both = old.ca + next.ca;

/** The server responds to any data with the client's name. */
async function start(t: TestContext) {
  const options = { ...old, ...strongTls, requestCert: true, rejectUnauthorized: false };
  const server = tls.createServer(options, (socket) => {
    socket.on("error", () => socket.destroy());
    socket.on("data", () =>
      socket.write(socket.authorized ? String(socket.getPeerCertificate().subject.CN) : "anonymous"),
    );
  });
  const replace = replaceableCredentials(server, old.ca);
  const port = await listenOnFreePort(server);
  t.after(() => server.close());
  const address = { host: "127.0.0.1", port };
  const connect = (client: tls.ConnectionOptions): tls.TLSSocket => {
    const socket = tls.connect({ ...address, ...client, ca: both }).on("error", () => socket.destroy());
    t.after(() => socket.destroy());
    return socket;
  };
  return { server, replace, address, connect };
}

function nameOf(socket: tls.TLSSocket): Promise<string> {
  return new Promise((resolve) => {
    socket.once("data", (data) => resolve(String(data))).once("close", () => resolve("closed"));
    socket.write("?");
  });
}

test("retiring a CA closes only the connections that it authenticated", async (t) => {
  const { replace, connect } = await start(t);
  const sockets = [connect(old), connect({})];
  await Promise.all(sockets.map(nameOf));
  replace({ ...next, ca: both });
  sockets.push(connect(next));
  assert.deepEqual(await Promise.all(sockets.map(nameOf)), ["old", "anonymous", "next"]);
  assert.equal(sockets[2]!.getPeerCertificate().subject.CN, "next");
  replace(next);
  sockets.push(connect(old));
  assert.deepEqual(await Promise.all(sockets.map(nameOf)), ["closed", "anonymous", "next", "anonymous"]);
});

for (const maxVersion of ["TLSv1.2", "TLSv1.3"] as const)
  test(`a ${maxVersion} session does not outlive its CA, even if its connection was accepted before`, async (t) => {
    const { server, replace, address, connect } = await start(t);
    const [session] = (await once(connect({ ...old, maxVersion }).resume(), "session")) as [Buffer];
    assert.equal(await nameOf(connect({ session, maxVersion })), "old");
    const socket = net.connect(address);
    await once(server, "connection");
    replace(next);
    assert.equal(await nameOf(connect({ session, maxVersion })), "anonymous");
    assert.equal(await nameOf(connect({ session, maxVersion, socket })), "closed");
  });

test("a handshake that spans a replacement is checked against the new bundle", async (t) => {
  const { server, replace, address, connect } = await start(t);
  for (const [client, expected] of [
    [old, "closed"],
    [next, "next"],
  ] as const) {
    replace({ ...next, ca: both });
    const socket = net.connect(address);
    await once(server, "connection");
    replace(next);
    assert.equal(await nameOf(connect({ ...client, socket })), expected);
  }
});

test("a client cannot renegotiate, which would let it change its certificate", async (t) => {
  const socket = (await start(t)).connect({ ...old, maxVersion: "TLSv1.2" });
  await nameOf(socket);
  const outcome = await new Promise((resolve) => socket.once("error", resolve).renegotiate({}, resolve));
  assert.match(String(outcome), /no renegotiation/);
});
