import assert from "node:assert/strict";
import { existsSync, mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import type { TestContext } from "node:test";
import { TestApi } from "#apiserver/server/test-api.test-support.ts";
import { silentLogger } from "#lib/testing/silent-logger.test-support.ts";
import { temporaryDirectory } from "#lib/testing/temporary-directory.test-support.ts";
import { container, podOf } from "#node/kubelet/plan/pod-fixture.test-support.ts";
import { serveOnSocket } from "#node/plugin-registry/plugin-server.test-support.ts";
import { defaultSettings } from "#node/config/settings.ts";
import { until } from "#lib/testing/until.test-support.ts";
import { SimulatedClock } from "#sim/control-plane/simulated-clock.ts";
import { resourceSlices } from "#kube/kinds/resources.ts";
import type { AllocationResult } from "./allocation-manager.ts";
import { cdiInjection } from "./cdi-files.ts";
import { Checkpoint } from "./checkpoint.ts";
import { ResourceManagers } from "./resource-managers.ts";
import { hugePageLimits, readHugePages } from "./huge-pages.ts";
import { readTopology } from "./host-topology.ts";
import { services } from "./plugin-grpc.ts";
import { FakePlugin, callKubelet, startDriver } from "./plugins.test-support.ts";
import { listenAsKubelet } from "./sockets.ts";

const gpu = "x.test/gpu";
const gpuPod = (uid: string) =>
  podOf({ containers: [container("main", { resources: { limits: { [gpu]: "1" } } })] }, { uid });

async function setUp(t: TestContext) {
  const stack = new AsyncDisposableStack();
  t.after(() => stack.disposeAsync());
  const kubeletDir = temporaryDirectory(t);
  const [clock, api] = [new SimulatedClock(), new TestApi()];
  const path = join(kubeletDir, "hardware.json");
  const open = async (bootId: string) =>
    new ResourceManagers(
      {
        client: api.client,
        clock,
        logger: silentLogger,
        nodeName: "n",
        kubeletDir,
        bootId,
        topology: readTopology(),
        settings: () => ({ settings: defaultSettings, reserved: { milliCpu: 0, memoryBytes: 0 } }),
        pods: () => [],
        onDevices() {},
        onDriver() {},
        onCpus: () => Promise.resolve(),
      },
      await Checkpoint.open(path, silentLogger),
    );
  const node = {
    stack,
    api,
    kubeletDir,
    path,
    hardware: await open("first"),
    advance: (ms: number) => clock.runUntil(clock.monotonicMs() + ms, () => 0),
    async reboot(whileDown?: () => void) {
      await node.hardware.close();
      whileDown?.();
      node.hardware = await open("second");
    },
    async startPlugin() {
      const plugin = stack.adopt(new FakePlugin(kubeletDir, gpu, ["a", "b"]), (each) => each.close());
      await plugin.start();
      await until(() => node.hardware.amounts().allocatable[gpu] === "2", "the devices");
      return plugin;
    },
  };
  stack.defer(() => node.hardware.close());
  stack.defer(
    await listenAsKubelet(join(kubeletDir, "device-plugins"), (socket) =>
      node.hardware.serve("device-plugins", socket),
    ),
  );
  return node;
}

test("rejects an invalid registration, and a second kubelet does not take over the socket", async (t) => {
  const directory = join((await setUp(t)).kubeletDir, "device-plugins");
  await assert.rejects(
    listenAsKubelet(directory, () => undefined),
    /another process is listening/,
  );
  const register = (overrides: object) =>
    callKubelet(directory, "registration", "Register", {
      version: "v1beta1",
      endpoint: "x.sock",
      resourceName: gpu,
      ...overrides,
    });
  await assert.rejects(register({ version: "v1" }), /requested API version "v1" is not supported by kubelet/);
  await assert.rejects(register({ resourceName: "cpu" }), /the ResourceName "cpu" is invalid/);
  await assert.rejects(register({ endpoint: "../x.sock" }), /is not a file in/);
});

test("a failing plugin rejects one pod, and a hanging plugin blocks only pods that need devices", async (t) => {
  const { hardware, startPlugin } = await setUp(t);
  const plugin = await startPlugin();
  plugin.access = () => Promise.reject(new Error("on fire"));
  assert.deepEqual(await hardware.allocations.admit(gpuPod("1")), {
    rejection: {
      reason: "UnexpectedAdmissionError",
      message: "Allocate failed due to rpc error: code = Unknown desc = on fire, which is unexpected",
    },
  } satisfies AllocationResult);
  plugin.access = () => new Promise(() => undefined);
  const hanging = assert.rejects(hardware.allocations.admit(gpuPod("2")), { name: "AbortError" });
  assert.deepEqual(await hardware.allocations.admit(podOf({})), {});
  await hardware.close();
  await hanging;
  assert.equal(hardware.holders.size, 0);
});

test("after a reboot containers wait for the plugin and get the same devices; a missing plugin expires", async (t) => {
  const node = await setUp(t);
  const plugin = await node.startPlugin();
  await node.hardware.allocations.admit(gpuPod("1"));
  await plugin.close();
  await node.reboot();
  assert.deepEqual(node.hardware.amounts(), { capacity: { [gpu]: "2" }, allocatable: { [gpu]: "0" } });
  assert.deepEqual(await node.hardware.allocations.admit(gpuPod("2")), { waitMs: 1000 });
  await assert.rejects(
    node.hardware.prepareContainer(gpuPod("1"), "main"),
    /the device plugin of x.test\/gpu is not registered/,
  );
  const next = await node.startPlugin();
  await node.hardware.prepareContainer(gpuPod("1"), "main");
  assert.deepEqual(next.calls, ["Allocate b", "PreStart b"]);

  await next.close();
  await until(() => node.hardware.amounts().allocatable[gpu] === "0", "the disconnect");
  await node.advance(30_000);
  assert.match(
    (await node.hardware.allocations.admit(gpuPod("2"))).rejection?.message ?? "",
    /no healthy devices present/,
  );
  await node.advance(270_000);
  assert.equal(node.hardware.amounts().capacity[gpu], "0");
  node.hardware.allocations.release("1");
  await node.reboot(() => assert.ok(!existsSync(node.path)));
  await node.reboot(() => writeFileSync(node.path, "{"));
  assert.ok(existsSync(`${node.path}.damaged`));
});

test("with a v1beta1 DRA driver, a failed prepare is undone, health expires, and stale slices are deleted", async (t) => {
  const { api, hardware, kubeletDir, advance, stack } = await setUp(t);
  const name = "dra.test";
  const pod = podOf({
    resourceClaims: [{ name: "own", resourceClaimName: "c" }],
    containers: [container("main", { resources: { claims: [{ name: "own" }] } })],
  });
  const status = {
    reservedFor: [{ uid: pod.metadata.uid }],
    allocation: { devices: { results: [{ driver: name }] } },
  };
  api.put("resourceclaims", { metadata: { name: "c", namespace: "shop" }, status });
  for (const driver of [name, "other.test"])
    api.put("resourceslices", {
      metadata: { name: driver },
      spec: { nodeName: "n", driver, pool: { name: "pool" } },
    });
  await assert.rejects(hardware.claims.prepare(pod, false), /DRA driver dra.test is not registered/);
  assert.equal(hardware.holders.size, 0);

  const driver = stack.adopt(await startDriver(kubeletDir, name, "x.test/d=1", "v1beta1.DRAPlugin"), (each) =>
    each.close(),
  );
  const endpoint = join(kubeletDir, "plugins", name, "dra.sock");
  await hardware.drivers.register({ type: "", name, endpoint, supportedVersions: ["v1beta1.DRAPlugin"] });
  driver.response.error = "cold";
  await assert.rejects(
    hardware.claims.prepare(pod, false),
    /NodePrepareResources failed for ResourceClaim c: cold/,
  );
  delete driver.response.error;
  await hardware.claims.unprepare("u-1");
  await hardware.claims.prepare(pod, false);
  assert.deepEqual(driver.calls, ["+c", "-c", "+c"]);

  const health = () => hardware.healthOf(pod, "main")[0]?.resources?.[0]?.health;
  driver.setHealth("Unhealthy", 0);
  await until(() => health() === "Unhealthy", "the report");
  await advance(30_000);
  assert.equal(health(), "Unknown");
  const slices = async () =>
    (await api.client.list(resourceSlices)).items.map(({ metadata }) => metadata.name).join();
  assert.equal(await slices(), "dra.test,other.test");
  await driver.close();
  await until(() => hardware.drivers.find(name)?.isConnected === false, "the disconnect");
  await advance(31_000);
  assert.equal(await slices(), "other.test");
});

test("a DRA driver that lists the v1 health service reports through it, in whichever position", async (t) => {
  const { hardware, kubeletDir, stack } = await setUp(t);
  const name = "dra.test";
  stack.adopt(
    await startDriver(kubeletDir, name, "x.test/d=1", "v1.DRAPlugin", services.driverHealth),
    (each) => each.close(),
  );
  const endpoint = join(kubeletDir, "plugins", name, "dra.sock");
  const supportedVersions = ["v1alpha1.DRAResourceHealth", "v1.DRAPlugin", "v1.DRAResourceHealth"];
  await hardware.drivers.register({ type: "", name, endpoint, supportedVersions });
  const device = { driver: name, poolName: "pool", deviceName: "one" };
  assert.deepEqual(await until(() => hardware.drivers.health.of(device), "the report"), {
    health: "Healthy",
  });
});

test("a device keeps its health until its timeout, despite partial reports and a second instance", async (t) => {
  const { hardware, kubeletDir, advance, stack } = await setUp(t);
  const name = "dra.test";
  const driver = stack.adopt(await startDriver(kubeletDir, name, "x.test/d=1"), (each) => each.close());
  const plugin = {
    type: "",
    name,
    endpoint: join(kubeletDir, "plugins", name, "dra.sock"),
    supportedVersions: ["v1.DRAPlugin"],
  };
  const health = (deviceName: string) =>
    hardware.drivers.health.of({ driver: name, poolName: "pool", deviceName })?.health;
  driver.setHealth("Unhealthy", 0);
  await hardware.drivers.register(plugin);
  await until(() => health("one"), "the first report");
  await advance(1000);
  driver.setHealth("Healthy", 3600, "two");
  await until(() => health("two"), "the second report");
  const endpoint = join(kubeletDir, "silent.sock");
  stack.adopt(await serveOnSocket(endpoint, services.driver, {}), (each) => each.close());
  const older = hardware.drivers.find(name);
  await hardware.drivers.register({ ...plugin, endpoint });
  await until(() => hardware.drivers.find(name) !== older, "the second instance");
  await advance(28_000);
  assert.equal(health("one"), "Unhealthy");
  await advance(2000);
  assert.deepEqual([health("one"), health("two")], [undefined, "Healthy"]);
  await hardware.drivers.deregister(plugin);
  assert.equal(health("two"), undefined);
});

test("a DRA driver without a health service is asked again after it restarts", async (t) => {
  const { hardware, kubeletDir, advance, stack } = await setUp(t);
  const name = "dra.test";
  // The kubelet asks for the older service, which this instance lacks.
  const first = await startDriver(kubeletDir, name, "x.test/d=1", "v1.DRAPlugin", services.driverHealth);
  const endpoint = join(kubeletDir, "plugins", name, "dra.sock");
  await hardware.drivers.register({ type: "", name, endpoint, supportedVersions: ["v1.DRAPlugin"] });
  await hardware.drivers.find(name)?.call("NodePrepareResources", { namespace: "shop", name: "c", uid: "c" });
  await first.close();
  await until(() => hardware.drivers.find(name)?.isConnected === false, "the disconnect");
  stack.adopt(await startDriver(kubeletDir, name, "x.test/d=1"), (each) => each.close());
  await advance(1000);
  const device = { driver: name, poolName: "pool", deviceName: "one" };
  assert.deepEqual(await until(() => hardware.drivers.health.of(device), "the report"), {
    health: "Healthy",
  });
});

test("a recreated ResourceClaim is prepared only after its predecessor has been unprepared", async (t) => {
  const { api, hardware, kubeletDir, stack } = await setUp(t);
  const name = "dra.test";
  const driver = stack.adopt(await startDriver(kubeletDir, name, "x.test/d=1", "v1.DRAPlugin"), (each) =>
    each.close(),
  );
  const endpoint = join(kubeletDir, "plugins", name, "dra.sock");
  await hardware.drivers.register({ type: "", name, endpoint, supportedVersions: ["v1.DRAPlugin"] });
  const createPodAndClaim = (uid: string) => {
    const status = { reservedFor: [{ uid }], allocation: { devices: { results: [{ driver: name }] } } };
    api.put("resourceclaims", {
      metadata: { name: "c", namespace: "shop", uid: `c-${uid}` },
      status,
    });
    return podOf({ resourceClaims: [{ name: "own", resourceClaimName: "c" }] }, { uid });
  };
  await hardware.claims.prepare(createPodAndClaim("old"), false);
  api.remove("resourceclaims", "shop/c");
  const pod = createPodAndClaim("new");
  await assert.rejects(
    hardware.claims.prepare(pod, false),
    /same name c and different UID c-old still exists/,
  );
  await hardware.claims.unprepare("old");
  await hardware.claims.prepare(pod, false);
  assert.deepEqual(driver.calls, ["+c", "-c", "+c"]);
});

test("CDI: the later directory wins, an invalid file is skipped, and an unknown device is reported", async (t) => {
  const [etc, run] = [temporaryDirectory(t), temporaryDirectory(t)];
  const spec = (value: string) =>
    `kind: x.test/d\ndevices: [{name: "0", containerEdits: {env: [A=${value}], deviceNodes: [{path: /dev/null}]}}]`;
  writeFileSync(join(etc, "a.yaml"), spec("etc"));
  writeFileSync(join(run, "a.yaml"), spec("run"));
  writeFileSync(join(run, "b.json"), "{");
  const oci = { process: { env: ["A=pod", "B=pod"], user: { uid: 7, gid: 8 } }, linux: {} };
  (await cdiInjection({ annotations: { "cdi.k8s.io/x": "x.test/d=0" } }, [etc, run]))!(oci);
  assert.deepEqual(oci.process.env, ["B=pod", "A=run"]);
  assert.deepEqual(oci.linux, {
    devices: [{ path: "/dev/null", type: "c", major: 1, minor: 3, fileMode: 0o666, uid: 7, gid: 8 }],
    resources: { devices: [{ allow: true, type: "c", major: 1, minor: 3, access: "rwm" }] },
  });
  await assert.rejects(
    cdiInjection({ cdiDevices: [{ name: "x.test/d=1" }], annotations: {} }, [etc, run]),
    /^Error: CDI device injection failed: unresolvable CDI devices x.test\/d=1 \(invalid CDI files: .*b.json\)$/,
  );
});

test("huge pages are read by size, and a size that is not requested has a limit of zero", (t) => {
  const root = temporaryDirectory(t);
  for (const [kibibytes, count] of [
    [64, 0],
    [2048, 3],
    [1048576, 1],
  ]) {
    mkdirSync(join(root, `hugepages/hugepages-${kibibytes}kB`), { recursive: true });
    writeFileSync(join(root, `hugepages/hugepages-${kibibytes}kB/nr_hugepages`), `${count}\n`);
  }
  const pages = readHugePages(root);
  assert.deepEqual(pages, { "hugepages-64Ki": 0, "hugepages-2Mi": 6 * 2 ** 20, "hugepages-1Gi": 2 ** 30 });
  assert.deepEqual(hugePageLimits(pages, {}, { resources: { limits: { "hugepages-2Mi": "4Mi" } } }), [
    { pageSize: "1GB", limit: 0 },
    { pageSize: "2MB", limit: 4 * 2 ** 20 },
  ]);
});
