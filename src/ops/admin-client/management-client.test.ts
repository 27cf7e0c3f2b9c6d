import assert from "node:assert/strict";
import { createServer } from "node:http2";
import { test } from "node:test";
import { listenOnFreePort } from "#lib/testing/free-port.test-support.ts";
import { callManagementOver } from "./management-client.ts";

test("a call succeeds although the node is unresponsive for several seconds", async (t) => {
  t.mock.timers.enable({ apis: ["setTimeout", "setInterval"] });
  const server = createServer((_, response) => {
    // Advance time synchronously, so that no ping is answered in between.
    for (let second = 0; second < 10; second++) t.mock.timers.tick(1000);
    response.end('"done"');
  });
  t.after(() => void server.close());
  const port = await listenOnFreePort(server);
  const endpoints = [`http://127.0.0.1:${port}`];
  assert.equal(await callManagementOver({ endpoints }, "POST", "drill/writes", {}), "done");
});
