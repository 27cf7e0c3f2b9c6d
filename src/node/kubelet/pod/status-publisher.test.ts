import assert from "node:assert/strict";
import { test } from "node:test";
import { testServer } from "#apiserver/server/server.test-support.ts";
import { createClient } from "#kube/client/client.ts";
import { pods, serviceAccounts } from "#kube/kinds/resources.ts";
import { systemClock } from "#lib/async/system-clock.ts";
import { silentLogger } from "#lib/testing/silent-logger.test-support.ts";
import { runWithClock } from "#ops/upgrade/cluster.test-support.ts";
import { SimulatedClock } from "#sim/control-plane/simulated-clock.ts";
import { podOf } from "../plan/pod-fixture.test-support.ts";
import type { Pod, PodStatus } from "../types.ts";
import { StatusPublisher } from "./status-publisher.ts";

const readiness = (status: string) => ({ phase: "Running", conditions: [{ type: "Ready", status }] });

for (const [title, isOverwritten, writes] of [
  ["a status that is overwritten before the response arrives is written again", true, 2],
  ["an older version of the pod that arrives during a write causes no second write", false, 1],
] as const)
  test(title, async (t) => {
    const api = testServer();
    t.after(() => api.close());
    await api.ready();
    const user = { name: "admin", groups: ["system:masters"] };
    const client = createClient({ transport: api.handler, userAgent: "test", user });
    await client.create(serviceAccounts, { metadata: { namespace: "default", name: "web" } });
    const pod = await client.create<Pod>(pods, {
      metadata: { uid: "1", namespace: "default", name: "web" },
      spec: { serviceAccountName: "web", containers: [{ name: "web", image: "web" }] },
    });
    const publisher = new StatusPublisher(client, systemClock, silentLogger, pod);
    const patch = client.patch.bind(client);
    const markNotReady = () =>
      patch<Pod>(pods, "default", "web", "merge", { status: readiness("False") }, { subresource: "status" });
    const { mock } = t.mock.method(client, "patch");
    mock.mockImplementationOnce((async (...args: Parameters<typeof patch>) => {
      const response = await patch(...args);
      publisher.observe(isOverwritten ? await markNotReady() : pod);
      return response;
    }) as typeof patch);

    publisher.publish(readiness("True"));
    await publisher.flush();
    assert.equal((await client.get<Pod>(pods, "default", "web")).status?.conditions?.[0]?.status, "True");
    assert.equal(mock.callCount(), writes);
  });

test("an added condition is retried, and is written before the terminal phase", async () => {
  const attempts: (string | undefined)[] = [];
  const patch = async (...args: unknown[]) => {
    const { status } = args[4] as { status: PodStatus };
    if (attempts.push(status.phase ?? status.conditions?.[0]?.type) === 1)
      throw new Error("connection refused");
    return { metadata: {} };
  };
  const clock = new SimulatedClock();
  const publisher = new StatusPublisher({ patch } as never, clock, silentLogger, podOf({}));
  publisher.addCondition({ type: "DisruptionTarget", status: "True" });
  publisher.publish({ phase: "Failed" });
  await runWithClock(clock, publisher.flush());
  assert.deepEqual(attempts, ["DisruptionTarget", "DisruptionTarget", "Failed"]);
});
