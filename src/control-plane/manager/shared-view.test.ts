import assert from "node:assert/strict";
import { test } from "node:test";
import { systemClock, systemRandom } from "#lib/async/system-clock.ts";
import type { ApiClient } from "#kube/client/types.ts";
import { configMaps } from "#kube/kinds/resources.ts";
import { silentLogger } from "#lib/testing/silent-logger.test-support.ts";
import { SharedView } from "./shared-view.ts";

test("an object that is recreated with the same name is reported as a deletion and an addition", () => {
  const client = { list: () => new Promise(() => undefined) } as unknown as ApiClient;
  const view = new SharedView({ client, clock: systemClock, random: systemRandom, logger: silentLogger });
  view.ensure(configMaps);
  const changes: string[] = [];
  view.onAnyChange((_resource, object, old) =>
    changes.push(`${old?.metadata.uid ?? "-"} ${object?.metadata.uid ?? "-"}`),
  );
  for (const [index, uid] of ["first", "first", "second"].entries()) {
    const metadata = { namespace: "default", name: "owner", uid, resourceVersion: String(index + 1) };
    view.apply(configMaps, { apiVersion: "v1", kind: "ConfigMap", metadata });
  }
  view.stop();
  assert.deepEqual(changes, ["- first", "first first", "first -", "- second"]);
});

test("a metadata-only object keeps its creation time, which the garbage collector needs to back off", () => {
  const client = { list: () => new Promise(() => undefined) } as unknown as ApiClient;
  const view = new SharedView({ client, clock: systemClock, random: systemRandom, logger: silentLogger });
  view.ensure(configMaps, true);
  const creationTimestamp = "2026-01-01T00:00:00Z";
  const metadata = { namespace: "default", name: "a", uid: "a", resourceVersion: "1", creationTimestamp };
  view.apply(configMaps, { apiVersion: "v1", kind: "ConfigMap", metadata, data: { key: "value" } });
  const cached = view.get(configMaps, "default", "a");
  view.stop();
  assert.deepEqual(cached, { apiVersion: "v1", kind: "ConfigMap", metadata });
});
