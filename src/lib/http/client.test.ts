import assert from "node:assert/strict";
import { once } from "node:events";
import http from "node:http";
import https from "node:https";
import net from "node:net";
import { pipeline } from "node:stream";
import { text } from "node:stream/consumers";
import { test } from "node:test";
import type { TestContext } from "node:test";
import { setImmediate } from "node:timers/promises";
import { connect, setDefaultCACertificates } from "node:tls";
import { RemoteClient } from "#apiserver/webhook/remote.ts";
import { createAuthority, issueCertificate } from "#cluster/pki/certificates.ts";
import { AcmeSession } from "#ingress/acme/session.ts";
import { HttpClient } from "./client.ts";
import { listen, startProxy } from "./loopback-servers.test-support.ts";
import { asNewConnection, openRequest, responseTo } from "./request.ts";

const authority = await createAuthority("test", 1);
const hosts = ["site.test", "127.0.0.1"];
const { certificate: cert, key } = await issueCertificate(authority, {
  commonName: "site",
  hosts,
  usages: ["server"],
  validDays: 1,
});
setDefaultCACertificates([authority.certificate]);

const echo: http.RequestListener = ({ headers }, response) =>
  response.writeHead(418).end(headers["proxy-authorization"] ?? headers.host);

function startSite(t: TestContext): Promise<number> {
  return listen(t, https.createServer({ cert, key }, echo));
}

async function get(client: HttpClient, url: string, signal = new AbortController().signal): Promise<string> {
  return text(await responseTo(client.request(new URL(url), { signal })));
}

for (const scheme of ["", "https://"])
  test(`a proxy with the scheme "${scheme}" receives the credentials, and its tunnel is reused`, async (t) => {
    const port = await startSite(t);
    const proxy = await startProxy(t, port, scheme ? https.createServer({ cert, key }) : undefined);
    const setting = `${scheme}me:p%40ss@${proxy.address}`;
    const client = new HttpClient({ keepAlive: true }, { HTTPS_PROXY: setting, HTTP_PROXY: setting });
    for (const path of ["a", "b"]) assert.equal(await get(client, `https://site.test/${path}`), "site.test");
    assert.equal(await get(client, "http://site.test/a?b"), "http://site.test/a?b");
    assert.equal(await get(client, `https://127.0.0.1:${port}`), `127.0.0.1:${port}`);
    assert.deepEqual(proxy.requests, ["site.test:443 me:p@ss", "http://site.test/a?b me:p@ss"]);
    await assert.rejects(get(client, "https://other.test"), /not other.test/);
    await assert.rejects(get(client, "https://[2001:db8::1]"), /not 2001:db8::1/);
  });

test("a SOCKS5 proxy carries HTTP and HTTPS", async (t) => {
  const ports = { http: await listen(t, http.createServer(echo)), https: await startSite(t) };
  const received: string[] = [];
  const server = net.createServer(async (socket) => {
    for (const reply of ["0502", "0100", "05000001000000000000"]) {
      received.push((await once(socket, "data"))[0].toString("latin1"));
      socket.write(reply, "hex");
    }
    const port = received.at(-1)?.endsWith("\x50") ? ports.http : ports.https;
    pipeline(socket, net.connect(port, "127.0.0.1"), socket, () => {});
  });
  const setting = `socks5://me:pw@127.0.0.1:${await listen(t, server)}`;
  const client = new HttpClient({}, { HTTPS_PROXY: setting, HTTP_PROXY: setting });
  assert.equal(await get(client, "https://site.test"), "site.test");
  assert.deepEqual(received, ["\x05\x02\0\x02", "\x01\x02me\x02pw", "\x05\x01\0\x03\x09site.test\x01\xbb"]);
  assert.equal(await get(client, "http://site.test"), "site.test");
});

test("a proxy that stalls, disconnects or is down fails the request without exposing the password", async (t) => {
  const server = net.createServer((socket) => socket.resume());
  const address = `127.0.0.1:${await listen(t, server)}`;
  const environment = { HTTPS_PROXY: `me:pw@${address}`, HTTP_PROXY: address };
  const client = new HttpClient({}, environment);
  const failure = (cause: string) => ({ message: `failed to connect through proxy ${address}: ${cause}` });
  const stop = new AbortController();
  server.once("connection", () => stop.abort(new Error("cancelled")));
  await assert.rejects(get(client, "https://site.test", stop.signal), failure("cancelled"));
  server.once("connection", (socket) => socket.end("HTTP/1.1 2"));
  await assert.rejects(get(client, "https://site.test"), failure("the connection was closed"));
  await assert.rejects(get(new HttpClient({ timeout: 10 }, environment), "https://site.test"), /timeout/);
  server.close();
  for (const scheme of ["http", "https"])
    await assert.rejects(get(client, `${scheme}://site.test`), /ECONNREFUSED/);
});

test("OIDC, webhook and ACME requests use the host's proxy", async (t) => {
  const proxy = await startProxy(t, await startSite(t));
  t.mock.property(process, "env", { https_proxy: proxy.address, no_proxy: "other.test" });
  const url = new URL("https://site.test");
  assert.equal((await new RemoteClient({}).call({ url, timeoutMs: 60_000 })).status, 418);
  await assert.rejects(new AcmeSession({ directory: url.href }, key, t.signal).open(), /418: site.test/);
  assert.equal(proxy.requests.length, 2);
});

test("unread session tickets do not fail the first request on an established connection", async (t) => {
  const server = https.createServer({ cert, key }, echo);
  const socket = connect({ host: "127.0.0.1", port: await listen(t, server) });
  t.after(() => socket.destroy());
  await once(server, "secureConnection");
  // The server has now sent its tickets, and the client reads them only in the next turn of the event loop.
  await setImmediate();
  const request = openRequest({ protocol: "http:", createConnection: () => asNewConnection(socket) });
  assert.equal((await responseTo(request)).statusCode, 418);
});
