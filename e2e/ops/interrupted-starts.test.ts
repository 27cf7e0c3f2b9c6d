/**
 * Tests that Trivet cleans up the shims, bundles, snapshots and namespaces that interrupted starts leave in a real
 * containerd.
 */
import assert from "node:assert/strict";
import { execFileSync, spawn } from "node:child_process";
import { randomBytes, randomUUID } from "node:crypto";
import { existsSync, mkdirSync, mkdtempSync, readdirSync, rmSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { after, before, describe, test } from "node:test";
import type { TestContext } from "node:test";
import { Cgroups } from "#node/kubelet/cgroups.ts";
import type { Containerd } from "#node/kubelet/containerd/supervisor.ts";
import { bundlesIn, findShims, isAlive, killShims } from "#node/kubelet/containerd/processes.ts";
import { UnconfirmedStarts } from "#node/kubelet/cri/unconfirmed-starts.ts";
import { undoInterruptedStarts } from "#node/kubelet/cri/interrupted-starts.ts";
import type { ContainerConfig } from "#node/kubelet/cri/messages.ts";
import { removeWithMounts } from "#node/volumes/mounts.ts";
import { OrphanSweeper } from "#node/kubelet/containerd/sweeper.ts";
import { RuntimeCache } from "#node/kubelet/cri/runtime-cache.ts";
import { RuntimeClient } from "#node/kubelet/cri/runtime-client.ts";
import { sandboxConfig } from "#node/kubelet/cri/sandbox-config.ts";
import { demoImageName } from "#node/kubelet/images/images.ts";
import { AgentPaths } from "#node/kubelet/paths.ts";
import { until } from "#lib/testing/until.test-support.ts";
import { commandLineOf } from "#lib/host/processes.ts";
import { systemClock } from "#lib/async/system-clock.ts";
import { missingContainers, quiet, startContainers } from "../harness/containers.ts";
import { must, run, waitFor } from "../harness/harness.ts";

describe("interrupted starts", { skip: missingContainers }, () => {
  const cleanup = new AsyncDisposableStack();
  const cgroupParent = `/trivet-test-${process.pid}`;
  let dir: string;
  let containerd: Containerd;
  let socket: string;
  let runtime: RuntimeClient;
  const ctr = (...args: string[]) => ["--address", socket, "--namespace", "k8s.io", ...args];

  before(async () => {
    dir = cleanup.adopt(mkdtempSync("/tmp/trivet-starts-"), (path) => rmSync(path, { recursive: true }));
    cleanup.defer(() => new Cgroups(cgroupParent).removeAll());
    cleanup.defer(() => killShims(join(dir, "other.sock")));
    cleanup.defer(() => killShims(socket));
    ({ containerd } = cleanup.adopt(await startContainers(dir, "10.199.71.0/24"), (each) => each.close()));
    ({ socket } = containerd);
    runtime = cleanup.adopt(new RuntimeClient(socket), (each) => each.close());
  });
  after(() => cleanup.disposeAsync());

  /** Starts a shim as containerd would, but without registering it with containerd. */
  function startShim(
    address: string,
    namespace: string,
    id = randomBytes(32).toString("hex"),
  ): Promise<number> {
    const cwd = mkdtempSync(join(dir, "bundle-"));
    writeFileSync(join(cwd, "config.json"), "{}");
    execFileSync("mkfifo", ["log"], { cwd });
    const args = ["-namespace", namespace, "-id", id, "-address", address, "start"];
    execFileSync("containerd-shim-runc-v2", args, {
      cwd,
      env: { ...process.env, TTRPC_ADDRESS: `${address}.ttrpc` },
    });
    // "start" returns during the daemon's execve(2), when /proc does not show its command line yet.
    return waitFor("the shim", () => findShims(address).find((pid) => commandLineOf(pid).includes(id)));
  }

  async function runSandbox(name: string) {
    const config = sandboxConfig({
      pod: { metadata: { name, namespace: "default", uid: name }, spec: { containers: [] } },
      attempt: 0,
      logDirectory: dir,
      dns: { servers: [], searches: [], options: [] },
      clusterDomain: "cluster.local",
      cgroupParent,
    });
    return { config, id: await runtime.runSandbox(config) };
  }

  test("a pod's cgroups are removed even if an untracked process has joined only one hierarchy", async (t) => {
    const cgroups = new Cgroups(cgroupParent);
    const startIn = (uid: string) => {
      const hierarchy = cgroups.version === 2 ? "" : "cpu";
      const pod = join("/sys/fs/cgroup", hierarchy, cgroupParent, "besteffort", `pod${uid}`);
      const child = spawn("sleep", ["infinity"]);
      t.after(() => child.kill("SIGKILL"));
      mkdirSync(join(pod, "sandbox"), { recursive: true });
      writeFileSync(join(pod, "sandbox/cgroup.procs"), String(child.pid));
      return { pod, child };
    };
    const [orphan, neighbour] = [startIn("orphan"), startIn("neighbour")];
    await waitFor("the removal", () => cgroups.destroy("orphan"));
    assert.equal(existsSync(orphan.pod), false);
    await waitFor("the orphan's exit", () => orphan.child.signalCode === "SIGKILL");
    assert.ok(isAlive(neighbour.child.pid!));
  });

  test("orphaned shims and bundles are removed; those of running pods, starting pods and other clients stay", async () => {
    await runSandbox("running");
    for (const id of ["starting", "given-up"])
      await must("ctr", ctr("containers", "create", demoImageName, id));
    const staying = [
      ...findShims(socket),
      await startShim(socket, "k8s.io", "starting"),
      await startShim(socket, "moby"),
      await startShim(join(dir, "other.sock"), "k8s.io"),
    ];
    const stray = await startShim(socket, "k8s.io", "given-up");
    const bundles = bundlesIn(join(dir, "containerd"), "state");
    const kept = [...readdirSync(bundles), "starting"].toSorted();
    for (const id of ["starting", "given-up", ".half-removed"])
      mkdirSync(join(bundles, id, "rootfs"), { recursive: true });
    await must("mount", ["-t", "tmpfs", "tmpfs", join(bundles, "given-up/rootfs")]);
    await must("ctr", ctr("containers", "delete", "given-up"));
    await until(
      () => !isAlive(stray) && !existsSync(join(bundles, "given-up")),
      "the removal of the orphans",
    );
    assert.deepEqual(readdirSync(bundles), kept);
    assert.deepEqual(staying.map(isAlive), [true, true, true, true]);
  });

  test("after containerd crashes, orphaned snapshots and network namespaces are removed, and the others stay", async () => {
    const snapshots = async (): Promise<string[]> =>
      (await must("ctr", ctr("snapshots", "list"))).match(/^\w+(?= .* Active)/gm) ?? [];
    const prepare = (key: string) => must("ctr", ctr("snapshots", "prepare", key));
    const [stray, young] = [randomBytes(32).toString("hex"), randomBytes(32).toString("hex")];
    await prepare("others");
    const staying = [...(await snapshots()), young];
    await prepare(stray);
    const networks = join(dir, "containerd/state/io.containerd.grpc.v1.cri/netns");
    const inUse = readdirSync(networks);
    assert.equal(inUse.length, 1);
    writeFileSync(join(networks, "cni-stray"), "");
    await must("unshare", [`--net=${join(networks, "cni-stray")}`, "true"]);
    const { pid } = containerd;
    process.kill(pid, "SIGKILL");
    await until(() => containerd.pid !== pid, "the next containerd");
    await waitFor("containerd to respond", () => prepare(young));
    await waitFor("the removal of the orphaned snapshot", async () => !(await snapshots()).includes(stray));
    assert.deepEqual((await snapshots()).toSorted(), staying.toSorted());
    await until(() => !existsSync(join(networks, "cni-stray")), "the removal of the orphaned namespace");
    assert.deepEqual(readdirSync(networks), inUse);
  });

  test("a container's files are collected even if it is removed during containerd's garbage collection", async () => {
    const filesOf = async (key: string) =>
      /(?:upperdir=|bind )([^\s,]+)/.exec(await must("ctr", ctr("snapshots", "mounts", "/mnt", key)))![1]!;
    await must("ctr", ctr("snapshots", "prepare", "large"));
    await must("ctr", ctr("containers", "create", demoImageName, "last"));
    const [large, last] = [await filesOf("large"), await filesOf("last")];
    await must("sh", ["-c", `cd ${large} && seq 30000 | xargs touch`]);
    const { mtimeMs } = statSync(large);
    await runtime.removeSnapshot("large");
    await until(() => statSync(large, { throwIfNoEntry: false })?.mtimeMs !== mtimeMs, "its collection");
    await must("ctr", ctr("containers", "delete", "last"));
    await until(() => !existsSync(last), "the next collection");
  });

  test("in a shared directory, only the network namespaces that the runtime leaked are removed", async (t) => {
    const own = join(dir, "sharing");
    const networks = join(own, "netns");
    let isSwept = false;
    const none = () => Promise.resolve([]);
    const sweeper = new OrphanSweeper({
      dir: own,
      socket: join(own, "containerd.sock"),
      sharedNetnsDir: networks,
      runtime: {
        listSandboxes: none,
        listContainers: none,
        containerSnapshots: none,
        async triggerGarbageCollection() {
          isSwept = true;
          return join(own, "collected");
        },
      } as unknown as RuntimeClient,
      clock: { ...systemClock, setTimer: (_, run) => systemClock.setTimer(0, run) },
      logger: quiet,
    });
    t.after(() => sweeper.close());
    mkdirSync(networks, { recursive: true });
    const [lost, podman, young] = [`cni-${randomUUID()}`, `cni-${randomUUID()}`, `cni-${randomUUID()}`];
    const create = async (name: string, ...command: string[]): Promise<void> => {
      writeFileSync(join(networks, name), "");
      await must("unshare", [`--net=${join(networks, name)}`, ...command]);
      t.after(() => removeWithMounts(join(networks, name)));
    };
    for (const name of ["blue", "cni-blue", lost]) await create(name, "true");
    await create(podman, "ip", "link", "set", "lo", "up");
    writeFileSync(join(own, "containerd.pid"), "");
    sweeper.recordRestart();
    await create(young, "true");
    sweeper.sweepSoon();
    await until(() => isSwept, "the sweep");
    assert.deepEqual(new Set(readdirSync(networks)), new Set(["blue", "cni-blue", podman, young]));
  });

  /**
   * Simulates an interrupted start that leaves a task unknown to CRI, runs the recovery, and returns the pod's
   * remaining containers.
   */
  async function recoverInterruptedStart(
    t: TestContext,
    name: string,
    startTask: (id: string) => Promise<void>,
  ) {
    const sandbox = await runSandbox(name);
    const config = {
      metadata: { name: "main", attempt: 0 },
      image: { image: demoImageName },
      labels: sandbox.config.labels,
      command: ["sleep", "1000"],
    };
    const id = await runtime.createContainer(sandbox.id, config as ContainerConfig, sandbox.config);
    await startTask(id);
    const cutStarts = new UnconfirmedStarts(bundlesIn(join(dir, "containerd"), "state"), systemClock);
    await cutStarts.record(id);
    const cache = new RuntimeCache(runtime, new AgentPaths(dir, dir), systemClock, quiet, {
      unconfirmedStarts: cutStarts,
    });
    t.after(() => cache.close());
    await cache.start();
    await undoInterruptedStarts({ cache, runtime, clock: systemClock, logger: quiet });
    return cache.view(name).containers;
  }

  test("a container whose task was created but never started is removed with its task", async (t) => {
    const left = await recoverInterruptedStart(t, "half", async (id) => {
      // ctr writes the pid file between creating and starting the task, so a bad path stops it there.
      await run("ctr", ctr("tasks", "start", "--detach", "--null-io", "--pid-file", join(dir, "no/pid"), id));
      assert.match(await must("ctr", ctr("tasks", "list")), /CREATED/);
    });
    assert.deepEqual(left, []);
    assert.doesNotMatch(await must("ctr", ctr("tasks", "list")), /CREATED/);
  });

  test("a container whose process has started counts as failed, although CRI reports it as created", async (t) => {
    const left = await recoverInterruptedStart(t, "begun", async (id) => {
      await must("ctr", ctr("tasks", "start", "--detach", "--null-io", id));
      t.after(() => must("ctr", ctr("tasks", "delete", "--force", id)));
    });
    assert.partialDeepStrictEqual(left, [{ phase: "exited", reason: "StartError", exitCode: 128 }]);
  });
});
