/** Tests a node with a KubeletConfiguration file: reloading, kubelet endpoints, graceful shutdown and restart. */
import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import {
  closeSync,
  mkdirSync,
  mkdtempSync,
  openSync,
  readFileSync,
  readdirSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import { join } from "node:path";
import { after, before, describe, test } from "node:test";
import { nodes, pods } from "#kube/kinds/resources.ts";
import { findShims } from "#node/kubelet/containerd/processes.ts";
import type { Pod, PodSpec } from "#node/kubelet/types.ts";
import { needs } from "#lib/testing/needs.test-support.ts";
import { mountTable } from "#lib/host/host-mounts.ts";
import { Kubectl, hasKubectl, launcher, must, run, skipUnlessRoot, waitFor } from "../harness/harness.ts";
import { container, exec, isReady, runs, ignoreSigterm } from "./pods/scenario.ts";

const skip = skipUnlessRoot || (hasKubectl ? false : needs.debianPackages);
const dataDir = "/var/lib/trivet-settings";
const agent = "/api/v1/nodes/n1/proxy";

describe("a node with a settings file", { skip }, () => {
  const home = mkdtempSync("/tmp/trivet-settings-");
  const [file, volumeDir] = [join(home, "kubelet.yaml"), join(home, "claimed")];
  const kubectl = new Kubectl(join(dataDir, "kubeconfig"));
  const trivet = (...args: string[]) =>
    run(launcher, args, { env: { TRIVET_DATA_DIR: dataDir, HOME: home }, timeoutMs: 300_000 });
  const configure = (...lines: string[]) =>
    writeFileSync(
      file,
      ["apiVersion: kubelet.config.k8s.io/v1beta1", "kind: KubeletConfiguration", ...lines].join("\n"),
    );
  const raw = (path: string) => kubectl.api.text(agent + path);
  const post = (path: string) => kubectl.run(["create", "--raw", agent + path, "-f", "-"], "");
  const allPods = (): Promise<Pod[]> => kubectl.api.list(pods);
  const events = (reason: string) => kubectl.ok(["get", "events", `--field-selector=reason=${reason}`]);
  const readSignalLog = () => readFileSync(join(home, "diary"), "utf8").trimEnd().split("\n");

  /**
   * Builds a pod that logs its preStop hook and SIGTERM to a host file. It exits on SIGTERM unless `ignoresSigterm` is
   * set.
   */
  function signalLogger(name: string, spec: Partial<PodSpec> = {}, ignoresSigterm = false): PodSpec {
    const note = (word: string) => `echo ${name} ${word} >> /host/diary`;
    const script = `trap '${note("term")}; ${ignoresSigterm ? "" : "exit"}' TERM; while :; do sleep 9 & wait; done`;
    const volumeMounts = [{ name: "host", mountPath: "/host" }];
    return {
      containers: [container("main", script, { volumeMounts, lifecycle: { preStop: exec(note("hook")) } })],
      volumes: [{ name: "host", hostPath: { path: home } }],
      ...spec,
    };
  }
  const pod = (name: string, spec: PodSpec) => ({ apiVersion: "v1", kind: "Pod", metadata: { name }, spec });

  before(async () => {
    configure("maxPods: 0.5");
    assert.match(
      (await trivet("up", "--kubelet-config", file)).stderr,
      /kubelet.yaml:3: maxPods: must be an integer/,
    );
    configure("systemReserved: {cpu: 1k}");
    assert.match(
      (await trivet("up", "--kubelet-config", file)).stderr,
      /kubelet.yaml: .* "cpu" has a reservation/,
    );
    configure("maxPods: 20", "podPidsLimit: 50", "volumeStatsAggPeriod: 1s", "readOnlyPort: 1");
    const up = await trivet("up", "--name", "n1", "--kubelet-config", file);
    assert.equal(up.code, 0, up.stderr);
    assert.match(up.stderr, /do not apply to Trivet, and are ignored: readOnlyPort/);
    mkdirSync(volumeDir);
    const size = { accessModes: ["ReadWriteOnce"], storageClassName: "" };
    const volumes = [
      { name: "scratch", emptyDir: {} },
      { name: "data", persistentVolumeClaim: { claimName: "data" } },
    ];
    const volumeMounts = volumes.map(({ name }) => ({ name, mountPath: `/${name}` }));
    const writer = container(
      "main",
      `echo hello; head -c 1m /dev/urandom > /scratch/file; ${ignoreSigterm}`,
      {
        volumeMounts,
      },
    );
    const labels = { app: "web" };
    await kubectl.api.apply(
      {
        apiVersion: "v1",
        kind: "PersistentVolume",
        metadata: { name: "data" },
        spec: { ...size, capacity: { storage: "1Gi" }, hostPath: { path: volumeDir } },
      },
      {
        apiVersion: "v1",
        kind: "PersistentVolumeClaim",
        metadata: { name: "data" },
        spec: { ...size, resources: { requests: { storage: "1Gi" } } },
      },
      {
        apiVersion: "apps/v1",
        kind: "Deployment",
        metadata: { name: "web" },
        spec: {
          selector: { matchLabels: labels },
          template: { metadata: { labels }, spec: signalLogger("web") },
        },
      },
      pod("writer", { containers: [writer], volumes, terminationGracePeriodSeconds: 1 }),
      pod("deaf", signalLogger("deaf", { terminationGracePeriodSeconds: 3600 }, true)),
      pod("once", signalLogger("once", { restartPolicy: "Never" })),
      pod("vital", signalLogger("vital", { priorityClassName: "system-node-critical" })),
    );
    await waitFor(
      "the pods",
      async () => (await allPods()).filter(({ status = {} }) => isReady(status)).length === 5,
    );
  });
  after(async () => {
    await trivet("reset", "--yes");
    rmSync(home, { recursive: true, force: true });
  });

  test("reloads the file without restarting pods, and keeps its settings if the file is invalid", async () => {
    const pidsLimit = async () => {
      const { uid } = (await kubectl.api.get(pods, "writer")).metadata;
      const tree = readdirSync("/sys/fs/cgroup").includes("pids") ? "pids" : "";
      return readFileSync(`/sys/fs/cgroup/${tree}/kubepods/besteffort/pod${uid}/pids.max`, "utf8").trim();
    };
    assert.equal(await pidsLimit(), "50");
    const good = [
      "volumeStatsAggPeriod: 1s",
      "shutdownGracePeriod: 6s",
      "shutdownGracePeriodCriticalPods: 3s",
    ];
    configure(...good, "maxPods: 30", "podPidsLimit: 60", "kubeReserved: {cpu: 250m}");
    await waitFor("the new allocatable", async () => {
      const { capacity = {}, allocatable = {} } = (await kubectl.api.get(nodes, "n1")).status ?? {};
      return (
        allocatable["pods"] === "30" && allocatable["cpu"] === `${Number(capacity["cpu"]) * 1000 - 250}m`
      );
    });
    await waitFor("the new limit", async () => (await pidsLimit()) === "60");
    configure(...good, "kubeReserved: {memory: 1Pi}");
    await waitFor("the warning event", async () =>
      /keeping the previous one.*Resource "memory"/.test(await events("ConfigReloadFailed")),
    );
    assert.match(await raw("/configz"), /"maxPods":30,.*"shutdownGracePeriod":"6s"/);
    assert.ok((await allPods()).every(({ status = {} }) => runs()(status)));
  });

  test("reports a pod's storage usage, even while the file system of its PVC hangs", async (context) => {
    type Usage = { name?: string; usedBytes: number; capacityBytes: number; pvcRef?: object };
    type Stats = {
      podRef: { name: string };
      volume: Usage[];
      "ephemeral-storage": Usage;
      containers: { logs: Usage }[];
    };
    const writer = async () =>
      (JSON.parse(await raw("/stats/summary")) as { pods: Stats[] }).pods.find(
        ({ podRef }) => podRef.name === "writer",
      )!;
    await waitFor("its volumes are measured", async () => {
      const stats = await writer();
      assert.ok(stats?.volume && stats.containers[0]?.logs && stats["ephemeral-storage"]);
      const { volume, containers, "ephemeral-storage": all } = stats;
      const [scratch, data] = ["scratch", "data"].map((name) => volume.find((each) => each.name === name));
      assert.deepEqual(data?.pvcRef, { name: "data", namespace: "default" });
      return (
        scratch !== undefined &&
        scratch.usedBytes >= 2 ** 20 &&
        containers[0]!.logs.usedBytes > 0 &&
        all.usedBytes > scratch.usedBytes
      );
    });
    // No FUSE server reads this descriptor, so the mount hangs.
    const fuse = openSync("/dev/fuse", "r+");
    context.after(async () => {
      closeSync(fuse);
      await must("umount", ["--lazy", "--no-canonicalize", volumeDir]);
    });
    const options = "fd=3,rootmode=40000,user_id=0,group_id=0";
    const mounted = spawnSync("mount", ["-i", "-c", "-t", "fuse", "-o", options, "dead", volumeDir], {
      stdio: [0, 1, 2, fuse],
    });
    assert.equal(mounted.status, 0);
    for (let round = 0; round < 6; round++) {
      assert.match(await raw("/metrics"), /kubelet_running_pods 5/);
      assert.ok((await writer()).volume.some(({ name }) => name === "scratch"));
    }
  });

  test("serves /run and /checkpoint only for POST, and serves log queries", async () => {
    assert.equal((await post("/run/default/writer/main?cmd=echo+it+runs")).stdout, "it runs\n");
    await assert.rejects(raw("/run/default/writer/main?cmd=true"), { reason: "MethodNotAllowed" });
    assert.match(
      (await post("/checkpoint/default/writer/main")).stderr,
      /checkpointing of default\/writer\/main failed/,
    );
    assert.match((await post("/checkpoint/default/writer/other")).stderr, /NotFound/);
    assert.match(await raw("/runningpods/"), /"name":"writer"/);
    writeFileSync("/var/log/backup.log", "all saved\n");
    assert.equal(await raw("/logs/?query=backup&query=absent"), "all saved\n\nlog not found for absent\n");
    assert.equal(await raw("/logs/?query=/backup.log"), "all saved\n");
    assert.match(await raw("/logs/?query=kubelet"), /node is serving/);
    await assert.rejects(raw("/logs/?query=backup&sinceTime=today"), { reason: "BadRequest" });
    await assert.rejects(raw("/logs/?query=/absent.log"), { reason: "NotAcceptable" });
  });

  test("shuts down pods by priority, with hooks and within the grace periods, and restarts them afterwards", async () => {
    const shutdown = await trivet("shutdown");
    assert.equal(shutdown.code, 0, shutdown.stderr);
    assert.deepEqual(readSignalLog().slice(-2), ["vital hook", "vital term"]);
    for (const name of ["web", "deaf", "once"])
      assert.deepEqual(
        readSignalLog().filter((line) => line.startsWith(name)),
        [`${name} hook`, `${name} term`],
      );
    assert.deepEqual(findShims(join(dataDir, "containerd/c.sock")), []);
    assert.deepEqual(
      mountTable().filter(({ point }) => point.startsWith(`${dataDir}/agent/`)),
      [],
    );

    assert.equal((await trivet("start")).code, 0);
    const podStates = async () =>
      (await allPods()).map(({ metadata, status = {} }) => {
        const state = isReady(status)
          ? `runs ${status.containerStatuses?.[0]?.restartCount}`
          : `${status.phase} ${status.reason}`;
        return `${metadata.name?.split("-")[0]} ${state}`;
      });
    const expected = [
      "deaf runs 1",
      "once Failed Terminated",
      "vital runs 1",
      "web Failed Terminated",
      "web runs 0",
      "writer runs 1",
    ];
    await waitFor("the pods again", async () => {
      assert.deepEqual((await podStates()).sort(), expected);
      return true;
    });
    const { status } = await kubectl.api.get(pods, "once");
    assert.equal(status?.message, "Pod was terminated in response to imminent node shutdown.");
    assert.ok(status.conditions?.some(({ reason }) => reason === "TerminationByKubelet"));
    assert.match(await events("Shutdown"), /Shutdown manager detected shutdown event/);
    assert.match(await raw("/configz"), /"maxPods":30,/, "the file is still broken");
  });

  test("terminates the pods of a stopped node in the same order", async () => {
    await kubectl.ok(["delete", "pod", "deaf", "--grace-period=1"]);
    await trivet("stop");
    rmSync(join(home, "diary"));
    assert.equal((await trivet("stop-pods")).code, 0);
    assert.deepEqual(readSignalLog(), ["web hook", "web term", "vital hook", "vital term"]);
  });
});
