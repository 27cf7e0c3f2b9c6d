import assert from "node:assert/strict";
import http from "node:http";
import https from "node:https";
import { connect } from "node:net";
import { test } from "node:test";
import { freePort, listenOnFreePort } from "#lib/testing/free-port.test-support.ts";
import { hostAddress as ownAddress } from "#lib/testing/host-address.test-support.ts";
import { needs } from "#lib/testing/needs.test-support.ts";
import { text } from "node:stream/consumers";
import { createAuthority } from "#cluster/pki/certificates.ts";
import { jsonClient, testServer } from "../server.test-support.ts";

test("a log request survives a kubelet restart, and its boolean parameters are normalized", async (t) => {
  const agent = http.createServer((request, response) => response.end(request.url));
  const port = await listenOnFreePort(agent);
  // The first connection is dropped and the second is refused, as in a crash and restart.
  agent.once("connection", (socket) => socket.destroy());
  const ports = [port, await freePort()];
  const dial = async () => ({ socket: connect(ports.shift() ?? port, "127.0.0.1"), host: "agent" });
  const api = testServer({ agentDialer: { dial } });
  t.after(async () => {
    await api.close();
    agent.close();
  });
  const send = (
    method: string,
    path: string,
    query: string,
    object: object,
  ): ReturnType<typeof api.handler> =>
    api.handler({
      method,
      path,
      query,
      headers: { "content-type": "application/json" },
      body: method === "GET" ? new Uint8Array() : Buffer.from(JSON.stringify(object)),
      signal: new AbortController().signal,
      user: { name: "admin", groups: ["system:masters"] },
    });
  const namespace = "/api/v1/namespaces/default";
  await send("POST", "/api/v1/nodes", "", {
    metadata: { name: "n" },
    status: { addresses: [{ type: "InternalIP", address: "192.0.2.1" }] },
  });
  await send("POST", `${namespace}/serviceaccounts`, "", { metadata: { name: "default" } });
  const spec = { nodeName: "n", containers: [{ name: "c", image: "i" }] };
  assert.equal((await send("POST", `${namespace}/pods`, "", { metadata: { name: "p" }, spec })).status, 201);
  const { status, body } = await send(
    "GET",
    `${namespace}/pods/p/log`,
    "follow=True&timestamps=1&previous=False",
    {},
  );
  assert.equal(status, 200);
  const target = await text(body as AsyncIterable<Uint8Array>);
  assert.equal(target, "/containerLogs/default/p/c?follow=true&timestamps=true&previous=false");
});

test(
  "the pod proxy supports every method over HTTP and HTTPS",
  { skip: ownAddress === undefined && needs.address },
  async (t) => {
    const page: http.RequestListener = (request, response) => {
      response.setHeader("content-type", "text/html; charset=utf-8");
      if (request.url === "/away") response.writeHead(302, { location: "/home" });
      response.end(`<a href="/rewriteme">${request.method} ${request.url}</a>`);
    };
    const authority = await createAuthority("nobody", 1);
    const { key, certificate } = authority;
    const servers = [http.createServer(page), https.createServer({ key, cert: certificate }, page)];
    const api = testServer();
    t.after(async () => {
      await api.close();
      for (const each of servers) each.close();
    });
    const ports: number[] = [];
    for (const each of servers) ports.push(await listenOnFreePort(each, ownAddress));
    const send = jsonClient(api);
    const namespace = "/api/v1/namespaces/default";
    const spec = { containers: [{ name: "c", image: "i" }] };
    await api.ready();
    await send("POST", `${namespace}/serviceaccounts`, { metadata: { name: "default" } });
    await send("POST", `${namespace}/pods`, { metadata: { name: "p" }, spec });
    await send("PATCH", `${namespace}/pods/p/status`, { status: { podIP: ownAddress } });
    const call = async (method: string, path: string, query = "") => {
      const { status, headers, body } = await api.handler({
        method,
        path,
        query,
        headers: {},
        body: new Uint8Array(),
        signal: new AbortController().signal,
        user: { name: "admin", groups: ["system:masters"] },
      });
      const content = body instanceof Uint8Array ? Buffer.from(body).toString() : await text(body);
      return [status, headers["location"] ?? content];
    };
    for (const [index, scheme] of ["", "https:"].entries()) {
      const proxy = `${namespace}/pods/${scheme}p:${ports[index]}/proxy`;
      for (const method of ["DELETE", "GET", "OPTIONS", "PATCH", "POST", "PUT"])
        assert.deepEqual(await call(method, `${proxy}/a/b`, "c=d"), [
          200,
          `<a href="${proxy}/rewriteme">${method} /a/b?c=d</a>`,
        ]);
      assert.deepEqual(await call("HEAD", `${proxy}/a`), [200, ""]);
      assert.deepEqual(await call("GET", proxy, "c=d"), [301, `${proxy}/?c=d`]);
      assert.deepEqual(await call("GET", `${proxy}/away`), [302, `${proxy}/home`]);
    }
    const [status, errorBody] = await call("GET", `${namespace}/pods/p:1/proxy/`);
    assert.equal(status, 503);
    assert.match(
      String(errorBody),
      /error trying to reach service: dial tcp .*: connect: connection refused/,
    );
  },
);

test("invalid log options and proxy targets are rejected without connecting", async (t) => {
  const api = testServer();
  t.after(() => api.close());
  await api.ready();
  const send = jsonClient(api);
  const namespace = "/api/v1/namespaces/default";
  const message = async (path: string) => (await send("GET", `${namespace}${path}`)).body.message as string;
  assert.equal(
    await message("/pods/p/log?tailLines=-1&limitBytes=0"),
    'PodLogOptions "p" is invalid: [tailLines: Invalid value: -1: must be greater than or equal to 0, limitBytes: Invalid value: 0: must be greater than 0]',
  );
  assert.equal(await message("/pods/a:b:c:d/proxy/"), 'invalid pod request "a:b:c:d"');
  assert.equal(await message("/services/ftp:s:21/proxy/"), 'invalid service request "ftp:s:21"');
  await send("POST", `${namespace}/services`, { metadata: { name: "s" }, spec: { ports: [{ port: 80 }] } });
  assert.equal(await message("/services/s:81/proxy/"), 'no service port 81 found for service "s"');
  assert.equal(await message("/services/s/proxy/"), 'services "s" not found');
  await send("POST", `${namespace}/endpoints`, { metadata: { name: "s" } });
  assert.equal(await message("/services/s:80/proxy/"), 'no endpoints available for service "s"');
});
