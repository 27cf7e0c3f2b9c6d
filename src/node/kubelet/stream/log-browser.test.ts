import assert from "node:assert/strict";
import { mkdir, symlink, writeFile } from "node:fs/promises";
import { createServer } from "node:http";
import { join } from "node:path";
import { test } from "node:test";
import { createFifo, createEscapeFixture } from "#lib/host/escape-fixture.test-support.ts";
import { listenOnFreePort } from "#lib/testing/free-port.test-support.ts";
import { sendNodeLogs } from "./log-browser.ts";

test("lists and serves the node's logs, and no other files", async (t) => {
  const { inside, outside } = await createEscapeFixture(t);
  await mkdir(join(inside, "apt"));
  await writeFile(join(inside, "apt/<a b>"), "0123456789");
  await symlink(join(inside, "apt/<a b>"), join(inside, "within"));
  await symlink(outside, join(inside, "out"));
  createFifo(join(inside, "fifo"));
  await using server = createServer((request, response) => sendNodeLogs(inside, request, response));
  const port = await listenOnFreePort(server);
  const get = async (path: string, options?: RequestInit) => {
    const reply = await fetch(`http://127.0.0.1:${port}/logs${path}`, options);
    return `${reply.status} ${await reply.text()}`;
  };
  assert.match(await get(""), /<pre>\n<a href="apt\/">apt\/<\/a>\n/);
  assert.match(await get("/apt"), /<a href="%3Ca%20b%3E">&#60;a b&#62;</);
  assert.equal(await get("/apt/%3Ca%20b%3E"), "200 0123456789");
  assert.equal(await get("/within", { headers: { range: "bytes=-3" } }), "206 789");
  assert.equal(await get("/within", { headers: { range: "bytes=0-1" } }), "206 01");
  assert.match(await get("/within", { headers: { range: "bytes=10-" } }), /^416/);
  assert.match(await get("/within", { method: "DELETE" }), /^405/);
  for (const path of [
    "/out/",
    "/out/precious",
    "/..%2foutside/precious",
    "/fifo",
    "/missing",
    "/%00",
    "/%ff",
  ])
    assert.equal(await get(path), "404 404 page not found\n", path);
});
