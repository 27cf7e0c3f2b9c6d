import assert from "node:assert/strict";
import { test } from "node:test";
import type { TestContext } from "node:test";
import { jsonClient, testServer } from "#apiserver/server/server.test-support.ts";
import { clusterSettings } from "#kube/contracts/cluster-settings.ts";
import { MemoryBackend } from "#lib/backend/memory-backend.ts";
import { silentLogger } from "#lib/testing/silent-logger.test-support.ts";
import { until } from "#lib/testing/until.test-support.ts";
import { watchClusterName } from "./cluster-name.ts";

async function startNode(t: TestContext, backend: MemoryBackend) {
  const api = testServer({ backend });
  await api.ready();
  const names: string[] = [];
  const watcher = await watchClusterName(api.registry, silentLogger, (name) => names.push(name));
  t.after(async () => {
    await watcher.close();
    await api.close();
  });
  return { names, send: jsonClient(api) };
}

test("each cluster has a name of its own on all of its nodes, until its owner chooses another", async (t) => {
  const backend = new MemoryBackend();
  const [first, second] = [await startNode(t, backend), await startNode(t, backend)];
  assert.match(first.names.join(), /^[\da-f]{8}$/);
  assert.notDeepEqual((await startNode(t, new MemoryBackend())).names, first.names);
  const choose = (name: string) =>
    first.send("POST", "/api/v1/namespaces/kube-system/configmaps", {
      metadata: { name: "trivet-settings" },
      data: { "cluster-name": name },
    });
  for (const invalid of ["lab", "lab-dev", "a.b", "it's", "auto"])
    assert.equal(clusterSettings.clusterName.type.parse(invalid), undefined);
  await choose("prod");
  await until(() => second.names.length === 2, "the new name");
  assert.deepEqual(second.names, [first.names[0], "prod"]);
});
