import assert from "node:assert/strict";
import { after, test } from "node:test";
import { listenOnFreePort } from "#lib/testing/free-port.test-support.ts";
import { createHttpServer } from "./builtin.ts";
import { BodyTooLargeError, openRequest, RequestTimeoutError, send } from "./request.ts";

const server = createHttpServer((request, response) => {
  if (request.url === "/echo") request.pipe(response.writeHead(201));
  if (request.url === "/upgrade") response.writeHead(101, { connection: "upgrade", upgrade: "other" }).end();
  if (request.url === "/stalled") response.write("part");
  if (request.url === "/truncated") response.write("part", () => response.destroy());
});
const port = await listenOnFreePort(server);
after(() => server.close().closeAllConnections());

function post(path: string, options = {}) {
  const request = openRequest({ protocol: "http:", host: "127.0.0.1", port, path, method: "POST" });
  return send(request, { timeoutMs: 60_000, maxBytes: 5, ...options });
}

test("a response is read up to its size limit", async () => {
  const { status, body } = await post("/echo", { body: "12345" });
  assert.deepEqual([status, String(body)], [201, "12345"]);
  await assert.rejects(post("/echo", { body: "123456" }), BodyTooLargeError);
});

test("the timeout covers the headers and the body", async () => {
  for (const path of ["/silent", "/stalled"])
    await assert.rejects(post(path, { timeoutMs: 100 }), RequestTimeoutError);
});

test("a truncated body is an error", () => assert.rejects(post("/truncated"), { code: "ECONNRESET" }));

test("an unsolicited upgrade is an error", () => assert.rejects(post("/upgrade"), /EOF/));
