import assert from "node:assert/strict";
import type { RequestListener } from "node:http";
import { Socket } from "node:net";
import { test } from "node:test";
import type { HTTPGetAction } from "#kube/kinds/types/core-v1.d.ts";
import { kubernetesMinorVersion } from "#lib/base/version.ts";
import { listenOnFreePort } from "#lib/testing/free-port.test-support.ts";
import { runProbe } from "./probe-runner.ts";
import type { ProbeResult } from "./target.ts";

async function probe(
  handler: RequestListener,
  action: Partial<HTTPGetAction> = {},
  timeoutSeconds = 60,
): Promise<ProbeResult> {
  const server = process.getBuiltinModule("node:http").createServer(handler);
  const port = await listenOnFreePort(server);
  return runProbe({
    probe: { httpGet: { port, ...action }, timeoutSeconds },
    container: { name: "main" },
    containerId: "",
    podIp: "127.0.0.1",
    runtime: { execSync: () => assert.fail("not an exec probe") },
  }).finally(() => server.close());
}

function redirectTo(origin: string): RequestListener {
  return ({ url, socket }, response) =>
    void response
      .writeHead(url === "/" ? 302 : 500, { location: `${origin}:${socket.localPort}/next` })
      .end("moved");
}

test("follows a redirect on the same host, including to HTTPS", async () => {
  assert.deepEqual(await probe(redirectTo("http://127.0.0.1")), {
    outcome: "failed",
    message: "HTTP probe failed with statuscode: 500",
  });
  assert.match(
    (await probe(redirectTo("https://127.0.0.1"))).message,
    /^Get "https:.*: http: server gave HTTP response to HTTPS client$/,
  );
});

test("a redirect to another host is a warning", async () => {
  assert.deepEqual(await probe(redirectTo("http://localhost")), {
    outcome: "warning",
    message: "Probe terminated redirects, Response body: moved",
  });
});

test("request headers can be repeated, overridden and removed, and response headers may be large", async () => {
  const httpHeaders = Object.entries({ A: "1", a: "2", Accept: "", Host: "shop" }).map(([name, value]) => ({
    name,
    value,
  }));
  let seen = {};
  const handler: RequestListener = ({ headers }, response) => {
    seen = { ...headers };
    response.writeHead(200, { large: "x".repeat(50_000) }).end();
  };
  assert.equal((await probe(handler, { httpHeaders })).outcome, "succeeded");
  assert.deepEqual(seen, {
    a: "1, 2",
    host: "shop",
    connection: "close",
    "user-agent": `kube-probe/${kubernetesMinorVersion}`,
  });
});

test("a server that hangs up or switches protocols fails the probe", async () => {
  assert.match((await probe(({ socket }) => void socket.end())).message, /^Get ".*": EOF$/);
  const upgrade = "HTTP/1.1 101 Yes\r\nconnection: upgrade\r\nupgrade: other\r\n\r\n";
  assert.equal((await probe(({ socket }) => void socket.end(upgrade))).outcome, "failed");
});

test("accepts a response with bare LF line endings", async () => {
  const handler: RequestListener = ({ socket }) => void socket.end("HTTP/1.1 200 OK\nA: b\n\nfine\n");
  assert.deepEqual(await probe(handler), { outcome: "succeeded", message: "" });
});

test("a response whose body breaks off says nothing about the container", async () => {
  const handler: RequestListener = ({ socket }) =>
    void socket.end("HTTP/1.1 200 OK\r\ncontent-length: 9\r\n\r\nok");
  assert.deepEqual(await probe(handler), { outcome: "errored", message: "unexpected EOF" });
});

test("header values are sent in UTF-8", async () => {
  const seen: string[] = [];
  const handler: RequestListener = ({ headers }, response) => {
    seen.push(Buffer.from(String(headers["site"]), "latin1").toString());
    response.end();
  };
  for (const value of ["Zürich", "Łódź"]) await probe(handler, { httpHeaders: [{ name: "Site", value }] });
  assert.deepEqual(seen, ["Zürich", "Łódź"]);
});

test("the largest timeoutSeconds does not expire at once", async () => {
  const handler: RequestListener = (_, response) => void setTimeout(() => response.end(), 10);
  assert.deepEqual(await probe(handler, {}, 2 ** 31 - 1), { outcome: "succeeded", message: "" });
});

test("a probe that the node cannot send has not failed", async (t) => {
  const error = Object.assign(new Error("connect EMFILE"), { code: "EMFILE" });
  t.mock.method(Socket.prototype, "connect", function (this: Socket) {
    process.nextTick(() => this.destroy(error));
    return Object.assign(this, { connecting: true });
  });
  const target = { container: { name: "main" }, containerId: "", podIp: "127.0.0.1" };
  const runtime = { execSync: () => assert.fail("not an exec probe") };
  for (const kind of ["httpGet", "tcpSocket", "grpc"])
    assert.equal(
      (await runProbe({ ...target, runtime, probe: { [kind]: { port: 1 } } })).outcome,
      "errored",
      kind,
    );
});
