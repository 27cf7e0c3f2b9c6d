/** The garbage collector must start to watch a new custom resource promptly. All times are simulated. */
import assert from "node:assert/strict";
import { test } from "node:test";
import type { TestContext } from "node:test";
import type { ApiClient } from "#kube/client/types.ts";
import { TestApi } from "#apiserver/server/test-api.test-support.ts";
import { systemRandom } from "#lib/async/system-clock.ts";
import { silentLogger } from "#lib/testing/silent-logger.test-support.ts";
import { SimulatedClock } from "#sim/control-plane/simulated-clock.ts";
import { startManager } from "./manager.ts";

test("a CRD that is established during discovery is not missed", async (t) => {
  const cluster = await start(t, 300);
  await cluster.establish("widgets");
  await cluster.advance(600);
  await cluster.establish("gadgets");
  await cluster.advance(2000);
  assert.ok(cluster.isWatched("widgets"));
  assert.ok(cluster.isWatched("gadgets"));
});

test("a steady stream of CRD changes does not postpone discovery", async (t) => {
  const cluster = await start(t, 0);
  for (let index = 0; index < 10; index++) {
    await cluster.establish(`widgets${index}`);
    await cluster.advance(200);
  }
  assert.ok(cluster.isWatched("widgets0"));
});

/** Starts a leader whose discovery responses are `latencyMs` old when they arrive. */
async function start(t: TestContext, latencyMs: number) {
  const clock = new SimulatedClock();
  const api = new TestApi(clock);
  const getPath: ApiClient["getPath"] = async (path, options) => {
    const response = await api.client.getPath(path, options);
    if (path === "/apis/example.com/v1") await clock.sleep(latencyMs);
    return response as never;
  };
  const manager = startManager({
    client: { ...api.client, getPath },
    onLeadership(callback) {
      callback({ leading: true, term: 1 });
      return () => {};
    },
    clock,
    random: systemRandom,
    logger: silentLogger,
    nodeName: "node-a",
    clusterCidr: "10.42.0.0/16",
    serviceCidr: "10.43.0.0/16",
    trust: { rootCa: () => "CA" },
  });
  t.after(() => manager.close());
  const advance = (durationMs: number) =>
    clock.runUntil(clock.monotonicMs() + durationMs, () => api.requests.length);
  await advance(2000);
  return {
    advance,
    async establish(plural: string): Promise<void> {
      const version = {
        name: "v1",
        served: true,
        storage: true,
        schema: { openAPIV3Schema: { type: "object" } },
      };
      await api.client.create(
        { group: "apiextensions.k8s.io", version: "v1", plural: "customresourcedefinitions" },
        {
          metadata: { name: `${plural}.example.com` },
          spec: {
            group: "example.com",
            scope: "Namespaced",
            names: { plural, kind: `My${plural}` },
            versions: [version],
          },
        },
      );
    },
    isWatched: (plural: string) =>
      api.requests.some((request) => request.startsWith(`GET /apis/example.com/v1/${plural}?`)),
  };
}
