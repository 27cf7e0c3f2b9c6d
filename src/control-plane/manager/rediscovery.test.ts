/** The garbage collector must start to watch a new custom resource promptly. All times are simulated. */
import assert from "node:assert/strict";
import { test } from "node:test";
import type { TestContext } from "node:test";
import { createClient } from "#kube/client/client.ts";
import { createFakeApi } from "#kube/client/fake-api.test-support.ts";
import { systemRandom } from "#lib/async/system-clock.ts";
import { SimulatedClock } from "#sim/control-plane/simulated-clock.ts";
import { startManager } from "./manager.ts";

test("a CRD that is established during discovery is not missed", async (t) => {
  const cluster = await start(t, 300);
  cluster.establish("widgets");
  await cluster.advance(600);
  cluster.establish("gadgets");
  await cluster.advance(2000);
  assert.ok(cluster.isWatched("widgets"));
  assert.ok(cluster.isWatched("gadgets"));
});

test("a steady stream of CRD changes does not postpone discovery", async (t) => {
  const cluster = await start(t, 0);
  for (let index = 0; index < 10; index++) {
    cluster.establish(`widgets${index}`);
    await cluster.advance(200);
  }
  assert.ok(cluster.isWatched("widgets0"));
});

/** Starts a leader whose discovery responses are `latencyMs` old when they arrive. */
async function start(t: TestContext, latencyMs: number) {
  const api = createFakeApi();
  const clock = new SimulatedClock();
  const plurals: string[] = [];
  async function getPath(path: string): Promise<unknown> {
    if (path === "/api/v1") return {};
    if (path === "/apis") return { groups: [{ name: "example.com", versions: [{ version: "v1" }] }] };
    const verbs = ["list", "watch", "delete"];
    const resources = plurals.map((name) => ({ name, kind: name, namespaced: true, verbs }));
    await clock.sleep(latencyMs);
    return { resources };
  }
  const manager = startManager({
    client: Object.assign(createClient({ transport: api.handler, userAgent: "test" }), { getPath }),
    onLeadership(callback) {
      callback({ leading: true, term: 1 });
      return () => {};
    },
    clock,
    random: systemRandom,
    logger: { debug() {}, info() {}, warn() {}, error() {} },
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
    establish(plural: string): void {
      const name = `${plural}.example.com`;
      plurals.push(plural);
      api.put("/apis/apiextensions.k8s.io/v1/customresourcedefinitions", name, {
        apiVersion: "apiextensions.k8s.io/v1",
        kind: "CustomResourceDefinition",
        metadata: { name },
        status: { conditions: [{ type: "Established", status: "True" }] },
      });
    },
    isWatched: (plural: string) =>
      api.requests.some((request) => request.startsWith(`GET /apis/example.com/v1/${plural}?`)),
  };
}
