import assert from "node:assert/strict";
import { test } from "node:test";
import type { TestContext } from "node:test";
import { TestApi, backgroundClock as clock } from "#apiserver/server/test-api.test-support.ts";
import { create, on, self, splitKey } from "#control-plane/controllers/controller.ts";
import type { Controller } from "#control-plane/controllers/controller.ts";
import { createClient } from "#kube/client/client.ts";
import { configMaps, secrets } from "#kube/kinds/resources.ts";
import type { HttpHandler } from "#lib/base/http.ts";
import { silentLogger } from "#lib/testing/silent-logger.test-support.ts";
import { until } from "#lib/testing/until.test-support.ts";
import { AddonSession } from "./addon-session.ts";
import { yieldToEventLoop } from "./control-loop.ts";
import { SharedView } from "./shared-view.ts";

/** Copies each Secret's data, which the leader's own view does not have, into a ConfigMap. */
const copier: Controller = {
  name: "copier",
  triggers: [on(secrets, self)],
  writes: [configMaps],
  *plan(view, key) {
    const metadata = splitKey(key);
    const data = view.get(secrets, metadata.namespace, metadata.name)?.data ?? {};
    yield* create(configMaps, { metadata, data });
  },
};

function start(t: TestContext, controller: Controller, beforeWrite = async (): Promise<void> => undefined) {
  const api = new TestApi();
  const transport: HttpHandler = async (request) => {
    if (request.method !== "GET") await beforeWrite();
    return api.handler(request);
  };
  const deps = { client: createClient({ transport, userAgent: "test" }), clock, logger: silentLogger };
  const view = new SharedView({ ...deps, cachingOf: () => ({}) });
  t.after(() => view.stop());
  api.backend.term = 1;
  const session = new AddonSession({ ...deps, view, fenceTerm: 1, fieldManager: "add-on" }, [controller]);
  const putSecret = (name: string) =>
    api.put("secrets", { metadata: { namespace: "default", name }, data: { key: "dmFsdWU=" } });
  return { api, view, session, putSecret };
}

test("controllers read the add-on's view, and write as its field manager until the term ends", async (t) => {
  const { api, session, putSecret } = start(t, copier);
  putSecret("a");
  const copy = await until(() => api.get("configmaps", "default/a"), "the copy");
  assert.deepEqual(copy["data"], { key: "dmFsdWU=" });
  assert.equal(copy.metadata.managedFields?.[0]?.manager, "add-on");
  await session.close();
  await session.runOnce({ ...copier, initialKeys: ["default/b"] });
  await until(() => api.get("configmaps", "default/b"), "the last write");
  api.backend.term = 2;
  await assert.rejects(session.runOnce({ ...copier, initialKeys: ["default/c"] }), /fenced/);
});

test("closing waits for a write in progress, and unsubscribes from the view", async (t) => {
  const [started, released] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()];
  const seen: string[] = [];
  const triggers = [on(secrets, (secret) => (seen.push(...self(secret)), self(secret)))];
  const { view, session, putSecret } = start(t, { ...copier, triggers }, () => {
    started.resolve();
    return released.promise;
  });
  putSecret("a");
  await started.promise;
  const closed = session.close().then(() => "closed");
  assert.equal(await Promise.race([closed, yieldToEventLoop()]), undefined);
  released.resolve();
  await closed;
  putSecret("b");
  await until(() => view.get(secrets, "default", "b"), "the second Secret");
  assert.deepEqual(seen, ["default/a"]);
});
