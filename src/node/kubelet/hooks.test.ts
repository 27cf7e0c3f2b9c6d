import assert from "node:assert/strict";
import { test } from "node:test";
import { systemClock as clock } from "#lib/async/system-clock.ts";
import { listenOnFreePort } from "#lib/testing/free-port.test-support.ts";
import type { RuntimeClient } from "./cri/runtime-client.ts";
import { runHook } from "./hooks.ts";

test("an HTTPS hook falls back to HTTP without its Authorization header", async (t) => {
  const seen: unknown[] = [];
  const server = process.getBuiltinModule("node:http").createServer(({ url, headers }, response) => {
    seen.push(url, headers.authorization, headers["why"]);
    response.end();
  });
  const port = await listenOnFreePort(server);
  t.after(() => server.close());
  const httpHeaders = ["Authorization", "Why"].map((name) => ({ name, value: "given" }));
  await runHook({
    handler: { httpGet: { scheme: "HTTPS", port, path: "/drain", httpHeaders } },
    container: { name: "main" },
    containerId: "",
    podIp: "127.0.0.1",
    runtime: {} as RuntimeClient,
    clock,
    warn: (reason) => seen.push(reason),
    signal: t.signal,
  });
  assert.deepEqual(seen, ["/drain", undefined, "given", "LifecycleHTTPFallback"]);
});

test("an HTTP hook lasts until its response has ended", async (t) => {
  const order: string[] = [];
  const server = process.getBuiltinModule("node:http").createServer((_, response) => {
    response.write("draining\n");
    setTimeout(() => {
      order.push("response ended");
      response.end();
    }, 50);
  });
  const port = await listenOnFreePort(server);
  t.after(() => server.close());
  await runHook({
    handler: { httpGet: { port } },
    container: { name: "main" },
    containerId: "",
    podIp: "127.0.0.1",
    runtime: {} as RuntimeClient,
    clock,
    signal: t.signal,
  });
  assert.deepEqual([...order, "hook ended"], ["response ended", "hook ended"]);
});
