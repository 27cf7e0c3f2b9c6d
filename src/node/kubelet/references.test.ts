import assert from "node:assert/strict";
import { test } from "node:test";
import { TestApi } from "#apiserver/server/test-api.test-support.ts";
import { silentLogger } from "#lib/testing/silent-logger.test-support.ts";
import { runWithClock } from "#ops/upgrade/cluster.test-support.ts";
import { SimulatedClock } from "#sim/control-plane/simulated-clock.ts";
import { podOf } from "./plan/pod-fixture.test-support.ts";
import { ReferenceCache } from "./references.ts";

test("a pull secret whose name is malformed counts as missing, and does not block the pod", async (t) => {
  const api = new TestApi();
  api.put("secrets", { metadata: { namespace: "shop", name: "good" } });
  const clock = new SimulatedClock();
  const references = new ReferenceCache(api.client, clock, silentLogger);
  t.after(() => references.close());
  const use = (...names: string[]) =>
    references.use(podOf({ imagePullSecrets: names.map((name) => ({ name })) }));
  await use("good");
  await runWithClock(clock, use("good", "first,second"));
  assert.deepEqual(
    ["good", "first,second"].map((name) => references.secret("shop", name)?.metadata.name),
    ["good", undefined],
  );
  // The clock stands still, so a second wait would never end.
  await use("first,second");
  const volumes = [{ name: "v", secret: { secretName: "first,second", optional: true } }];
  await assert.rejects(runWithClock(clock, references.use(podOf({ volumes }))), /failed to sync/);
});
