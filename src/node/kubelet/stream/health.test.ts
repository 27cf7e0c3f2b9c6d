import assert from "node:assert/strict";
import { test } from "node:test";
import { systemClock } from "#lib/async/system-clock.ts";
import { freePort } from "#lib/testing/free-port.test-support.ts";
import { silentLogger } from "#lib/testing/silent-logger.test-support.ts";
import { LiveSettings } from "#node/config/settings.ts";
import { serveHealthPort } from "./health.ts";

test("the health port reports the runtime's state, and follows the settings", async (t) => {
  const healthzPort = await freePort();
  const settings = new LiveSettings({ healthzPort });
  const cache = { healthy: true };
  const server = serveHealthPort({ cache, settings, clock: systemClock, logger: silentLogger });
  t.after(() => server.close());
  const get = async (path: string, host = "127.0.0.1") => {
    const response = await fetch(`http://${host}:${healthzPort}${path}`);
    return `${response.status} ${await response.text()}`;
  };
  assert.equal(await get("/healthz"), "200 ok");
  assert.match(await get("/healthz?verbose"), /^200 .*\[\+\]syncloop ok\nhealthz check passed/s);
  for (const path of ["/pods", "/healthz/other"]) assert.match(await get(path), /^404 /);
  await assert.rejects(get("/healthz", "127.0.0.2"));

  cache.healthy = false;
  assert.match(await get("/healthz"), /^500 .*\[-\]syncloop failed/s);

  settings.apply({ healthzBindAddress: "127.0.0.2" });
  assert.equal(await get("/healthz/ping", "127.0.0.2"), "200 ok");
  await assert.rejects(get("/healthz"));
  settings.apply({ healthzBindAddress: "127.0.0.2", healthzPort: 0 });
  await assert.rejects(get("/healthz", "127.0.0.2"));
});
