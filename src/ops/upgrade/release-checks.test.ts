import assert from "node:assert/strict";
import { test } from "node:test";
import { TestApi } from "#apiserver/server/test-api.test-support.ts";
import { pods, serviceAccounts } from "#kube/kinds/resources.ts";
import { checkCluster } from "./release-checks.ts";

test("the checks name the static pods from which the previous release dropped a volume source", async () => {
  const { client } = new TestApi();
  await client.create(serviceAccounts, { metadata: { namespace: "default", name: "default" } });
  const mirror = { "kubernetes.io/config.mirror": "hash" };
  for (const [name, annotations, source] of [
    ["dropped", mirror, {}],
    ["complete", mirror, { downwardAPI: {} }],
    ["not-static", {}, {}],
  ] as const) {
    const volumes = [{ name: "v", projected: { sources: [source] } }];
    const spec = { nodeName: "n1", containers: [{ name: "a", image: "a" }], volumes };
    await client.create(pods, { metadata: { namespace: "default", name, annotations }, spec });
  }
  const { risks } = await checkCluster(client);
  assert.match(risks.join("\n"), /^the static pods default\/dropped will stop: remove the volume sources/m);
});
