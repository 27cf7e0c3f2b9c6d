/** Tests how pod workers adopt finished pods, and how they react to eviction and preemption. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { until } from "#lib/testing/until.test-support.ts";
import { LiveSettings } from "#node/config/settings.ts";
import { SimulatedClock } from "#sim/control-plane/simulated-clock.ts";
import type { AgentContext } from "../context.ts";
import { AgentPaths } from "../paths.ts";
import { container, exited, instance, podOf, sandbox, viewOf } from "../plan/pod-fixture.test-support.ts";
import { noCapabilities } from "../plan/runtime-capabilities.ts";
import type { PodView } from "../plan/runtime-view.ts";
import { Evictor } from "../pressure/evictor.ts";
import type { Pod } from "../types.ts";
import { PodWorkers } from "./workers.ts";

/** Every pod has one running container, whose ID is the pod's UID. `stops` has each ID with its grace period. */
function setUp(patch: () => Promise<object> = async () => ({ metadata: {} })) {
  const stops: string[] = [];
  const ignoreCalls = new Proxy({}, { get: () => () => undefined });
  const view = (uid: string) => viewOf([instance("main", { id: uid })]);
  const context = {
    clock: new SimulatedClock(),
    settings: new LiveSettings(),
    client: { patch },
    admission: ignoreCalls,
    logger: ignoreCalls,
    meter: ignoreCalls,
    probes: ignoreCalls,
    recorder: ignoreCalls,
    hardware: {},
    node: () => ({ hostIps: [] }),
    cache: { view, refresh: async (uid: string) => view(uid), onChange() {}, onReconnect() {} },
    cgroups: {
      taskCount: async ({ metadata }: { metadata: { uid: string } }) => (metadata.uid === "hog" ? 9000 : 1),
      kill() {},
    },
    volumes: { plugins: { requestMounts: async () => true } },
    runtime: {
      capabilities: noCapabilities,
      stopContainer: (id: string, seconds: number) => new Promise(() => void stops.push(`${id} ${seconds}`)),
    },
  } as never;
  return { context, stops, workers: new PodWorkers(context) };
}

test("a hard threshold cuts short the grace period of the pod at fault, and spares the others", async () => {
  const { context, stops, workers } = setUp();
  workers.run(podOf({}, { name: "idle", uid: "idle" }));
  const deletion = { deletionTimestamp: "2030-01-01T01:00:00Z", deletionGracePeriodSeconds: 3600 };
  workers.run(podOf({}, { name: "hog", uid: "hog", ...deletion }));
  await until(() => stops.length === 1, "the graceful stop");

  const options = { workers, monitor: {}, warn() {}, signal: new AbortController().signal };
  const amounts = { threshold: { amount: 10 }, minimumReclaim: { amount: 0 } };
  const rule = { signal: "pid.available", ...amounts, graceMs: 0, isDefault: false } as const;
  void new Evictor(context, options as never).reclaim([{ rule, available: 5, threshold: 10, sinceMs: 0 }]);
  await until(() => stops.length === 2, "the eviction");
  assert.deepEqual(stops, ["hog 3600", "hog 1"]);
  assert.deepEqual(
    workers.evictablePods(true).map(({ metadata }) => metadata.uid),
    ["idle"],
  );
});

test("a pod is preempted even if the API server is unreachable", async () => {
  const { stops, workers } = setUp(() => Promise.reject(new Error("connection refused")));
  workers.run(podOf({}, { uid: "victim" }));
  workers.get("victim")!.preempt();
  await until(() => stops.length === 1, "the stop");
  assert.deepEqual(stops, ["victim 30"]);
});

test("only a hard threshold evicts a pod a second time", async () => {
  const { stops, workers } = setUp();
  workers.run(podOf({}, { uid: "hog" }));
  const evict = (graceSeconds: number) =>
    void workers
      .get("hog")!
      .evict({ failure: { reason: "Evicted", message: "" }, graceSeconds, isDisruption: true });
  evict(20);
  await until(() => stops.length === 1, "the soft eviction");
  assert.deepEqual([workers.evictablePods(false).length, workers.evictablePods(true).length], [0, 1]);
  evict(0);
  assert.deepEqual(stops, ["hog 20", "hog 1"]);
});

test("a shortened grace period also ends a preStop hook that sleeps", async () => {
  const { context, stops, workers } = setUp();
  (context as AgentContext).runtime.stopContainer = async (id, seconds) =>
    void stops.push(`${id} ${seconds}`);
  const containers = [container("main", { lifecycle: { preStop: { sleep: { seconds: 3000 } } } })];
  const deleteWithin = (deletionGracePeriodSeconds: number) =>
    workers.run(
      podOf(
        { containers },
        { uid: "slow", deletionTimestamp: "2030-01-01T01:00:00Z", deletionGracePeriodSeconds },
      ),
    );
  deleteWithin(3600);
  await new Promise(setImmediate);
  assert.equal(stops.length, 0);
  deleteWithin(1);
  await until(() => stops.length === 2, "the end of the hook");
  assert.equal(stops[0], "slow 1");
});

test("a pod whose containers have succeeded is not failed by an eviction while its sidecar stops", async () => {
  const { context, stops, workers } = setUp();
  let view = viewOf([exited("main", 0), instance("proxy")]);
  const sidecarExit = Promise.withResolvers<void>();
  const { cache, runtime } = context as AgentContext;
  Object.assign(context, { hardware: { loaded: undefined }, paths: { podDirectory: () => "/nonexistent" } });
  Object.assign(cache, { view: () => view, refresh: async () => view });
  Object.assign(runtime, {
    stopContainer: (id: string) => (stops.push(id), sidecarExit.promise),
    stopSandbox: async () => undefined,
  });
  const initContainers = [container("proxy", { restartPolicy: "Always" })];
  workers.run(podOf({ restartPolicy: "Never", initContainers }, { uid: "job" }));
  await until(() => stops.length === 1, "the stop of the sidecar");

  const worker = workers.get("job")!;
  void worker.evict({ failure: { reason: "Evicted", message: "" }, graceSeconds: 0, isDisruption: false });
  view = viewOf([exited("main", 0), exited("proxy", 0)]);
  sidecarExit.resolve();
  await until(() => ["Succeeded", "Failed"].includes(worker.status?.phase ?? ""), "the final status");
  assert.deepEqual([worker.status?.phase, worker.status?.reason], ["Succeeded", undefined]);
});

/** Starts a kubelet with one finished pod for each entry of `views`. `calls` has its calls to the runtime and host. */
async function adoptFinished(
  views: Record<string, PodView>,
  { withFiles = [] as string[], withDevices = [] as string[], evicted = [] as string[] } = {},
) {
  const { context, workers } = setUp();
  const calls: string[] = [];
  const record = (action: string) => async (id: string) => (calls.push(`${action} ${id}`), true);
  const { cache, cgroups, runtime, volumes, probes: ignoreCalls } = context as AgentContext;
  const view = (uid: string) => views[uid] ?? viewOf([], []);
  Object.assign(cache, {
    view,
    all: () => [],
    refresh: async (uid: string) => (await record("refresh")(uid), view(uid)),
  });
  Object.assign(cgroups, { destroy: async () => true });
  Object.assign(volumes, { remove: record("release") });
  Object.assign(runtime, { stopSandbox: record("stop"), removeSandbox: record("remove") });
  Object.assign(context, {
    client: { delete: async (_resource: object, _namespace: string, name: string) => record("delete")(name) },
    hardware: { loaded: { managers: { holders: withDevices, claims: { unprepare: async () => {} } } } },
    meter: { podSynced() {}, cgroup: (_operation: string, work: () => unknown) => work() },
    paths: new AgentPaths("/nonexistent", "/nonexistent/logs"),
    references: ignoreCalls,
    tokens: ignoreCalls,
    images: ignoreCalls,
  });
  const pods = Object.keys(views).map((uid): Pod => ({
    ...podOf({}, { name: uid, uid }),
    status: evicted.includes(uid) ? { phase: "Failed", reason: "Evicted" } : { phase: "Succeeded" },
  }));
  await workers.follow({ whenSynced: async () => {}, list: () => pods, onChange() {} } as never, withFiles);
  return { calls, pods, workers };
}

const stopped = (id: string) => viewOf([], [sandbox({ id, ready: false })]);

test("a finished pod without files causes no work after a restart, until it is deleted", async () => {
  const { calls, pods, workers } = await adoptFinished({ gone: viewOf([], []), kept: stopped("s-kept") });
  workers.requestSyncAll();
  await new Promise(setImmediate);
  assert.deepEqual([calls.length, workers.pods().length], [0, 2]);

  const pod = pods[1]!;
  workers.run({ ...pod, metadata: { ...pod.metadata, deletionTimestamp: "2030-01-01T01:00:00Z" } });
  await until(() => workers.get("kept") === undefined, "the deletion");
  assert.deepEqual(calls, ["remove s-kept", "refresh kept", "release kept", "delete kept"]);
});

test("a restart completes the cleanup of a finished pod that still holds something", async () => {
  const { calls, workers } = await adoptFinished(
    {
      files: stopped("s-files"),
      devices: viewOf([], []),
      live: viewOf([], [sandbox({ id: "s-live" })]),
      evicted: stopped("s-evicted"),
    },
    { withFiles: ["files"], withDevices: ["devices"], evicted: ["evicted"] },
  );
  const callsOf = (action: string) => calls.filter((each) => each.startsWith(action)).toSorted();
  await until(() => callsOf("release").length === 4, "the cleanup");
  assert.deepEqual(callsOf("stop"), ["stop s-files", "stop s-live"]);
  assert.deepEqual(callsOf("remove"), ["remove s-evicted"]);

  await new Promise(setImmediate);
  workers.get("files")!.requestSync();
  await new Promise(setImmediate);
  assert.equal(callsOf("release files").length, 1, "a pod is released only once");
});

test("a deleted pod that the runtime fails to stop is killed, but only after its grace period", async () => {
  const { context, workers } = setUp();
  const { cgroups, runtime, clock } = context as AgentContext & { clock: SimulatedClock };
  const killedAtMs: number[] = [];
  const startMs = clock.monotonicMs();
  cgroups.kill = () => killedAtMs.push(clock.monotonicMs() - startMs);
  runtime.stopContainer = () => Promise.reject(new Error("fork/exec runc: resource temporarily unavailable"));
  const deletion = { deletionTimestamp: "2030-01-01T01:00:00Z", deletionGracePeriodSeconds: 20 };
  workers.run(podOf({}, { uid: "hog", ...deletion }));
  await clock.runUntil(startMs + 60_000, () => 0);
  assert.ok(killedAtMs[0]! >= 20_000, `killed at ${killedAtMs.join()}`);
});
