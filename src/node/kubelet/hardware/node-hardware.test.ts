import assert from "node:assert/strict";
import { join } from "node:path";
import { test } from "node:test";
import { TestApi } from "#apiserver/server/test-api.test-support.ts";
import { resourceSlices } from "#kube/kinds/resources.ts";
import { silentLogger } from "#lib/testing/silent-logger.test-support.ts";
import { temporaryDirectory } from "#lib/testing/temporary-directory.test-support.ts";
import { until } from "#lib/testing/until.test-support.ts";
import { defaultSettings } from "#node/config/settings.ts";
import { startDriver } from "#node/resource-managers/plugins.test-support.ts";
import { SimulatedClock } from "#sim/control-plane/simulated-clock.ts";
import type { HardwareHost } from "./hardware-host.ts";
import { NodeHardware } from "./node-hardware.ts";

test("the ResourceSlices of a driver that never registers are deleted, without a checkpoint", async (t) => {
  await using stack = new AsyncDisposableStack();
  const directory = temporaryDirectory(t);
  const [clock, api] = [new SimulatedClock(), new TestApi()];
  const hardware = new NodeHardware({
    client: api.client,
    clock,
    logger: silentLogger,
    paths: { dataDir: directory, kubeletDir: directory },
    settings: { current: defaultSettings, onChange() {} },
    machine: { bootId: "first" },
    nodeName: "n",
    pods: () => [],
    onAmounts() {},
    onDriver() {},
  } as unknown as HardwareHost);
  stack.defer(() => hardware.close());
  const publish = (driver: string, nodeName: string) =>
    api.put("resourceslices", {
      metadata: { name: driver },
      spec: { nodeName, driver, pool: { name: "p" } },
    });
  const slices = async () =>
    (await api.client.list(resourceSlices)).items.map(({ metadata }) => metadata.name).join();
  const advance = (ms: number) => clock.runUntil(clock.monotonicMs() + ms, () => 0);

  publish("elsewhere.test", "other");
  await hardware.expectPublishedDrivers();
  assert.ok(!hardware.loaded);
  for (const name of ["gone.test", "late.test"]) publish(name, "n");
  await hardware.expectPublishedDrivers();
  await advance(10_000);
  stack.adopt(await startDriver(directory, "late.test", "x.test/d=1"), (each) => each.close());
  const { drivers } = (await hardware.for({ spec: { containers: [] } } as never))!.managers;
  const endpoint = join(directory, "plugins/late.test/dra.sock");
  await drivers.register({ type: "", name: "late.test", endpoint, supportedVersions: ["v1.DRAPlugin"] });
  await until(() => drivers.find("late.test")?.isConnected, "the connection");
  assert.equal(await slices(), "elsewhere.test,gone.test,late.test");
  await advance(21_000);
  assert.equal(await slices(), "elsewhere.test,late.test");
});
