/** Tests that the ControllerRevisions that controllers write reach clients with the same bytes as upstream's. */
import assert from "node:assert/strict";
import { test } from "node:test";
import type { TestContext } from "node:test";
import { jsonClient, testServer } from "#apiserver/server/server.test-support.ts";
import { MemoryBackend } from "#lib/backend/memory-backend.ts";
import { silentLogger } from "#lib/testing/silent-logger.test-support.ts";
import { until } from "#lib/testing/until.test-support.ts";
import { createClient } from "#kube/client/client.ts";
import { systemClock, systemRandom } from "#lib/async/system-clock.ts";
import { startManager } from "./manager.ts";

const apps = "/apis/apps/v1/namespaces/default";
const user = { name: "admin", groups: ["system:masters"] };
const labels = { app: "a", 9: "x", 10: "y" };
const spec = {
  selector: { matchLabels: { app: "a" } },
  template: {
    metadata: { labels },
    spec: { containers: [{ name: "c", image: "i", args: ["a && b <c >ü\u2028"] }] },
  },
};
/** The revision data that kube-controller-manager produces from this spec, for both kinds. */
const upstreamData =
  '{"spec":{"template":{"$patch":"replace","metadata":{"labels":{"10":"y","9":"x","app":"a"}},' +
  '"spec":{"containers":[{"args":["a \\u0026\\u0026 b \\u003cc \\u003eü\\u2028"],"image":"i","imagePullPolicy":"Always",' +
  '"name":"c","resources":{},"terminationMessagePath":"/dev/termination-log","terminationMessagePolicy":"File"}],' +
  '"dnsPolicy":"ClusterFirst","restartPolicy":"Always","schedulerName":"default-scheduler","securityContext":{},' +
  '"terminationGracePeriodSeconds":30}}}}';

async function start(t: TestContext) {
  const backend = new MemoryBackend();
  const api = testServer({ backend, bootstrap: false });
  t.after(() => api.close());
  const send = jsonClient(api);
  await send("POST", "/api/v1/namespaces", { metadata: { name: "default" } });
  const listRevisions = async (accept: string): Promise<string> => {
    const request = { method: "GET", query: "", body: new Uint8Array(), signal: t.signal, user };
    const { body } = await api.handler({
      ...request,
      path: `${apps}/controllerrevisions`,
      headers: { accept },
    });
    return Buffer.from(body as Uint8Array).toString();
  };
  const runUntilObserved = async (path: string): Promise<void> => {
    const manager = startManager({
      client: createClient({ transport: api.handler, userAgent: "test", user }),
      onLeadership: (callback) => backend.onLeadership(callback),
      clock: systemClock,
      random: systemRandom,
      logger: silentLogger,
      nodeName: "node",
      clusterCidr: "10.42.0.0/16",
      serviceCidr: "10.96.0.0/16",
      trust: { rootCa: () => "CA" },
    });
    const isObserved = async () => (await send("GET", path)).body.status.observedGeneration === 1;
    await until(isObserved, "the controller to observe the object").finally(() => manager.close());
  };
  return { backend, send, listRevisions, runUntilObserved };
}

for (const plural of ["daemonsets", "statefulsets"])
  for (const isStored of [false, true])
    test(`${plural}: ${isStored ? "a revision stored unsorted stays the current one, and" : "a new revision"} has upstream's bytes`, async (t) => {
      const { backend, send, listRevisions, runUntilObserved } = await start(t);
      const { body: owner } = await send("POST", `${apps}/${plural}`, { metadata: { name: "w" }, spec });
      if (isStored) {
        const ownerReferences = [
          { apiVersion: "apps/v1", kind: owner.kind, name: "w", uid: owner.metadata.uid, controller: true },
        ];
        const metadata = {
          name: "w-old",
          namespace: "default",
          uid: "1",
          labels: { ...labels, "controller-revision-hash": "old" },
          ownerReferences,
        };
        const data = { spec: { template: { ...owner.spec.template, $patch: "replace" } } };
        const value = Buffer.from(
          JSON.stringify({ kind: "ControllerRevision", apiVersion: "apps/v1", metadata, data, revision: 1 }),
        );
        const key = "/registry/controllerrevisions/default/w-old";
        await backend.transact({ compare: [], success: [{ type: "put", key, value }], failure: [] });
      }
      await runUntilObserved(`${apps}/${plural}/w`);
      for (const accept of ["application/json", "application/vnd.kubernetes.protobuf"]) {
        const list = await listRevisions(accept);
        assert.deepEqual(list.match(/\{"spec":\{"template".*?\}{4}/gs), [upstreamData]);
        assert.equal(list.includes("w-old"), isStored);
      }
    });

test("revision data from other clients keeps its key order", async (t) => {
  const { send, listRevisions } = await start(t);
  await send("POST", `${apps}/controllerrevisions`, { metadata: { name: "own" }, data: { z: "<", a: 1 } });
  assert.match(await listRevisions("application/json"), /"data":\{"z":"\\u003c","a":1\}/);
});
