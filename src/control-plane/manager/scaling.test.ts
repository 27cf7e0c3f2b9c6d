/** Counts the work of all controllers and the scheduler at two cluster sizes. */
import assert from "node:assert/strict";
import { test } from "node:test";
import type { TestContext } from "node:test";
import { TestApi } from "#apiserver/server/test-api.test-support.ts";
import type { KubeObject } from "#kube/kinds/object.ts";
import { deployments, endpoints, podDisruptionBudgets, pods, services } from "#kube/kinds/resources.ts";
import { HollowAgents } from "#lab/hollow/agents.ts";
import { systemClock, systemRandom } from "#lib/async/system-clock.ts";
import { silentLogger } from "#lib/testing/silent-logger.test-support.ts";
import { until } from "#lib/testing/until.test-support.ts";
import { startManager } from "./manager.ts";
import { SharedView } from "./shared-view.ts";

const namespace = "default";
const spec = { containers: [{ name: "main", image: "web" }] };

test("no lookup for a new application or a replaced pod grows with the other applications", async (t) => {
  const ports = { clock: systemClock, random: systemRandom, logger: silentLogger };
  const api = new TestApi();
  const { client } = api;
  for (const name of [namespace, "kube-node-lease"])
    api.put("namespaces", { metadata: { name }, spec: {}, status: { phase: "Active" } });
  const manager = startManager({
    ...ports,
    client,
    onLeadership(callback) {
      callback({ leading: true, term: (api.backend.term = 1) });
      return () => undefined;
    },
    nodeName: "a",
    clusterCidr: "10.42.0.0/16",
    serviceCidr: "10.43.0.0/16",
    trust: { rootCa: () => "CA" },
  });
  t.after(() => manager.close());
  const agents = new HollowAgents({ ...ports, client, count: 1, delays: { startMs: 0, stopMs: 0 } });
  t.after(() => agents.stop());
  await agents.start();

  const servingPod = async (name: string) =>
    (await client.get(endpoints, namespace, name)).subsets?.[0]?.addresses?.[0]?.targetRef?.name;
  async function addApplication(name: string): Promise<void> {
    const metadata = { namespace, name };
    const labels = { shared: "by-all", tier: name };
    const selector = { matchLabels: labels };
    const template = { metadata: { labels }, spec };
    await client.create<KubeObject>(services, {
      metadata,
      spec: { selector: labels, ports: [{ port: 80 }] },
    });
    await client.create<KubeObject>(deployments, { metadata, spec: { selector, template } });
    await client.create<KubeObject>(podDisruptionBudgets, { metadata, spec: { selector, minAvailable: 1 } });
    await until(() => servingPod(name), `an endpoint of ${name}`);
  }
  const largest = recordLookups(t);
  async function lookupsAt(size: number): Promise<Record<string, number>> {
    const existing = (await client.list(deployments)).items.length;
    await Promise.all(
      Array.from({ length: size - existing }, (_, at) => addApplication(`a${existing + at}`)),
    );
    largest.clear();
    const name = `last-${size}`;
    await addApplication(name);
    const old = (await servingPod(name))!;
    await client.delete(pods, namespace, old);
    await until(async () => ((await servingPod(name)) ?? old) !== old, "the replacement");
    await client.create<KubeObject>(pods, { metadata: { namespace, name }, spec });
    await until(async () => (await client.get(pods, namespace, name)).spec.nodeName, "the binding");
    return Object.fromEntries(largest);
  }

  const [small, large] = [await lookupsAt(5), await lookupsAt(25)];
  assert.ok("pods by labels" in large && "services by selector" in large);
  // The pods of a node are bounded by its capacity.
  const grown = Object.keys(large).filter(
    (key) => key !== "pods by node" && large[key]! >= (small[key] ?? 0) + 10,
  );
  assert.deepEqual(grown, []);
});

/** Returns the size of the largest result of each kind of lookup in the shared view. */
function recordLookups(t: TestContext): Map<string, number> {
  const largest = new Map<string, number>();
  for (const method of ["list", "byIndex"] as const) {
    const original = SharedView.prototype[method] as (...args: unknown[]) => unknown[];
    t.mock.method(
      SharedView.prototype,
      method,
      function (this: SharedView, ...args: [{ plural: string }, string]) {
        const found = original.apply(this, args);
        const key = `${args[0].plural} by ${method === "list" ? "scan" : args[1]}`;
        largest.set(key, Math.max(largest.get(key) ?? 0, found.length));
        return found;
      },
    );
  }
  return largest;
}
