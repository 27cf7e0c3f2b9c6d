import assert from "node:assert/strict";
import { test } from "node:test";
import type { Clock } from "#lib/base/ports.ts";
import { systemRandom } from "#lib/async/system-clock.ts";
import { silentLogger } from "#lib/testing/silent-logger.test-support.ts";
import { jsonClient, testServer } from "../server.test-support.ts";
import { ServerLease, leaseName } from "./server-lease.ts";

test("each API server has a Lease, and expired Leases are deleted", async (t) => {
  const api = testServer();
  t.after(() => api.close());
  const send = jsonClient(api);
  let nowMs = Date.parse("2026-12-18T00:00:00Z");
  const clock: Clock = {
    nowMs: () => nowMs,
    monotonicMs: () => nowMs,
    setTimer: () => ({ cancel() {} }),
  };
  const server = (name: string) =>
    new ServerLease({
      handler: api.handler,
      clock,
      random: systemRandom,
      logger: silentLogger,
      hostname: () => Promise.resolve(name),
    });
  const list = async () =>
    (
      (await send("GET", "/apis/coordination.k8s.io/v1/namespaces/kube-system/leases")).body as {
        items: { metadata: { name: string; labels: object }; spec: Record<string, unknown> }[];
      }
    ).items;
  const [one, two] = [server("one"), server("two")];
  await one.renew();
  await two.renew();
  assert.deepEqual(
    (await list()).map((each) => each.metadata.name).sort(),
    ["one", "two"].map(leaseName).sort(),
  );
  const [lease] = (await list()).filter((each) => each.metadata.name === leaseName("one"));
  assert.deepEqual(lease?.metadata.labels, {
    "apiserver.kubernetes.io/identity": "kube-apiserver",
    "kubernetes.io/hostname": "one",
  });
  assert.equal(lease?.spec["leaseDurationSeconds"], 3600);
  assert.equal(lease?.spec["renewTime"], "2026-12-18T00:00:00.000000Z");
  nowMs += 50 * 60_000;
  await one.renew();
  assert.equal((await list()).length, 2);
  nowMs += 20 * 60_000;
  await one.renew();
  assert.deepEqual(
    (await list()).map((each) => each.metadata.name),
    [leaseName("one")],
  );
});
