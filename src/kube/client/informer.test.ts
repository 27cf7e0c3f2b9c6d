import assert from "node:assert/strict";
import { test } from "node:test";
import type { TestContext } from "node:test";
import { StatusError } from "#lib/base/errors.ts";
import type { Clock } from "#lib/base/ports.ts";
import { clockWithFastTimers } from "#lib/testing/clocks.test-support.ts";
import { silentLogger } from "#lib/testing/silent-logger.test-support.ts";
import { until } from "#lib/testing/until.test-support.ts";
import type { KubeObject } from "#kube/kinds/object.ts";
import { TestApi } from "#apiserver/server/test-api.test-support.ts";
import { SimulatedClock } from "#sim/control-plane/simulated-clock.ts";
import { createInformer } from "./informer.ts";
import type { IndexedInformer } from "./informer.ts";

const pods = { group: "", version: "v1", plural: "pods" };
/** A clock whose timers run a thousand times faster than real time. */
const fastClock: Clock = { ...clockWithFastTimers(1000), monotonicMs: () => performance.now() * 1000 };

function pod(name: string, nodeName?: string): KubeObject {
  return { metadata: { name, namespace: "default" }, spec: { nodeName } };
}

function start(context: TestContext, api: TestApi): IndexedInformer {
  const nodeOf = (object: KubeObject): string[] => {
    const { nodeName } = object["spec"] as { nodeName?: string };
    return nodeName === undefined ? [] : [nodeName];
  };
  const informer = createInformer({
    client: api.client,
    resource: pods,
    clock: fastClock,
    logger: silentLogger,
    freeze: true,
    idleTimeoutMs: 300_000,
    indexes: { node: nodeOf },
  });
  context.after(() => informer.stop());
  return informer;
}

test("lists, watches and maintains indexes", async (context) => {
  const api = new TestApi();
  api.put("pods", pod("a", "n1"));
  const informer = start(context, api);
  await informer.whenSynced();
  assert.deepEqual(
    informer.byIndex("node", "n1").map((each) => each.metadata.name),
    ["a"],
  );
  const seen: string[] = [];
  informer.onChange((object, old) =>
    seen.push(`${old?.metadata.name ?? "-"}>${object?.metadata.name ?? "-"}`),
  );
  api.put("pods", pod("b", "n1"));
  api.put("pods", pod("a", "n2"));
  api.remove("pods", "default/b");
  await until(() => seen.length === 3, "three changes");
  assert.deepEqual(seen, ["->b", "a>a", "b>-"]);
  assert.deepEqual(informer.byIndex("node", "n1"), []);
  assert.equal(informer.list("default").length, 1);
});

test("relists after an expired watch and removes objects that were deleted in the meantime", async (context) => {
  const clock = new SimulatedClock();
  const api = new TestApi(clock);
  api.put("pods", pod("a"));
  const informer = start(context, api);
  await until(() => api.watchCount === 1, "the watch");
  api.fault = () => new StatusError("ServiceUnavailable", "down");
  api.breakWatches();
  await until(() => api.watchCount === 0, "the end of the watch");
  api.remove("pods", "default/a");
  api.put("pods", pod("b"));
  // The server first drops the changes from its own cache.
  await clock.runUntil(180_000, () => 0);
  await api.backend.compact(await api.backend.readRevision());
  api.fault = undefined;
  const recoveredAt = api.requests.length;
  await until(() => informer.get("default/b") !== undefined, "the second pod");
  assert.equal(informer.get("default/a"), undefined);
  assert.ok(api.requests.slice(recoveredAt).some((each) => !each.includes("watch=1")));
});

test("bookmarks advance the resource version from which a broken watch resumes", async (context) => {
  const clock = new SimulatedClock();
  const api = new TestApi(clock);
  const informer = start(context, api);
  await until(() => api.watchCount === 1, "the watch");
  api.put("configmaps", { metadata: { name: "x", namespace: "default" } });
  const revision = await api.backend.readRevision();
  await clock.runUntil(60_000, () => 0);
  await until(() => informer.resourceVersion === String(revision), "the bookmark");
  api.breakWatches();
  await until(() => api.requests.filter((each) => each.includes("watch=1")).length === 2, "a second watch");
  assert.match(api.requests.at(-1)!, new RegExp(`resourceVersion=${revision}\\b`));
  assert.equal(api.requests.filter((each) => !each.includes("watch=1")).length, 1);
});

test("reads its own writes, and stale events do not undo them", async (context) => {
  const api = new TestApi();
  api.put("pods", pod("a"));
  const informer = start(context, api);
  await until(() => api.watchCount === 1, "the watch");
  const newer = {
    ...pod("a", "n9"),
    metadata: { ...pod("a").metadata, uid: "a", resourceVersion: "100" },
  };
  informer.apply(newer);
  api.put("pods", pod("a", "n1"));
  api.put("pods", pod("b"));
  await until(() => informer.get("default/b") !== undefined, "the second pod");
  assert.deepEqual(informer.get("default/a")?.["spec"], { nodeName: "n9" });
  informer.forget(informer.get("default/b")!);
  api.put("pods", pod("b", "n1"));
  api.put("pods", pod("c"));
  await until(() => informer.get("default/c") !== undefined, "the third pod");
  assert.equal(informer.get("default/b"), undefined);
});
