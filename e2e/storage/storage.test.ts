/** Tests local volumes on a worker with real loop devices. Each test builds on the state of the previous one. */
import assert from "node:assert/strict";
import { existsSync, readdirSync, statfsSync } from "node:fs";
import { after, before, describe, test } from "node:test";
import { nodes, persistentVolumeClaims, persistentVolumes } from "#kube/kinds/resources.ts";
import { needs } from "#lib/testing/needs.test-support.ts";
import { demoImage } from "#ops/setup/demo.ts";
import { findExecutable } from "#lib/host/paths.ts";
import { openLab } from "#lab/lab.ts";
import { snapshots } from "#storage/local/plan/snapshot-api.ts";
import { runCrashTest } from "../node/crashes/crashes.ts";
import {
  must,
  skipUnlessCurrentKubectl,
  skipUnlessSlow,
  skipUnlessRoot,
  waitFor,
} from "../harness/harness.ts";
import { TestLab, ownDisks } from "../harness/lab.ts";

const hasTools = ["mkfs.ext4", "mkfs.xfs"].every(findExecutable);
const skip = skipUnlessRoot || skipUnlessCurrentKubectl || (!hasTools && needs.debianPackages);
const worker = "n2";

function claim(name: string, storage: string, spec: object = {}): object {
  const fullSpec = { accessModes: ["ReadWriteOnce"], resources: { requests: { storage } }, ...spec };
  return { apiVersion: "v1", kind: "PersistentVolumeClaim", metadata: { name }, spec: fullSpec };
}

/** Builds a pod that mounts the PVC of the same name at /data. */
function pod(
  name: string,
  securityContext: object = {},
  use: object = { volumeMounts: [{ name: "data", mountPath: "/data" }] },
): object {
  const volumes = [{ name: "data", persistentVolumeClaim: { claimName: name } }];
  const containers = [{ name: "main", image: demoImage, ...use }];
  const spec = { nodeSelector: { "kubernetes.io/hostname": worker }, securityContext, containers, volumes };
  return { apiVersion: "v1", kind: "Pod", metadata: { name }, spec };
}

describe("local volumes", { skip }, () => {
  let lab: TestLab;
  const kubectl = (...args: string[]): Promise<string> => lab.kubectl.ok(args);
  const sh = (name: string, script: string): Promise<string> =>
    kubectl("exec", name, "--", "sh", "-ec", script);
  const ready = (...names: string[]) => Promise.all(names.map((name) => lab.api.waitForReadyPod(name)));
  const volumeOf = async (name: string) => (await lab.api.get(persistentVolumeClaims, name)).spec.volumeName!;
  const listVolumes = async () =>
    (await lab.api.list(persistentVolumes)).map(({ metadata }) => metadata.name);
  const waitForDeletion = (volume: string) => lab.api.waitForDeletion(persistentVolumes, volume);
  const mebibytesOf = async (name: string) => Number((await sh(name, "df -Pm /data")).split(/\s+/).at(-6));
  const nobody = { runAsUser: 65534, runAsGroup: 65534 };
  const raw = { volumeDevices: [{ name: "data", devicePath: "/dev/data" }] };
  const volumeNames: string[] = [];

  async function expand(name: string, storage: string): Promise<void> {
    await lab.api.patch(persistentVolumeClaims, name, { spec: { resources: { requests: { storage } } } });
  }

  const waitForCapacity = (name: string, storage: string) =>
    lab.api.waitFor(
      persistentVolumeClaims,
      name,
      storage,
      ({ status }) => status.capacity?.["storage"] === storage,
    );

  async function trivet(node: string, ...command: string[]): Promise<string> {
    const { code, stdout, stderr } = await lab.exec(node, ...command);
    assert.equal(code, 0, stderr);
    return stdout.trim();
  }

  async function loopDevices(): Promise<string[]> {
    const all = (await must("losetup", ["--noheadings", "--output", "BACK-FILE"])).split("\n");
    return all.filter((file) => volumeNames.some((name) => file.includes(name)));
  }

  before(async () => void (lab = await TestLab.up(1, 1, 0, [], ownDisks)));
  after(() => TestLab.down());

  // DRBD does not work in a lab, even if the kernel has it.
  test("without DRBD, the command, status and a replicated PVC's events name the cause", async (t) => {
    const cause = /failed to (load DRBD|reach DRBD|download drbd-utils)/.source;
    const { code, stderr } = await lab.exec("n1", "enable", "replicated-storage");
    assert.equal(code, 1);
    assert.match(stderr, new RegExp(`node "n2": ${cause}`));
    assert.doesNotMatch(await trivet("n1", "status"), /fencing|replicated/i);
    // A cluster reaches this state if its nodes boot another kernel later.
    const setAddon = (state: string | null) =>
      kubectl(
        "patch",
        "-n",
        "kube-system",
        "configmap/trivet-addons",
        "-p",
        JSON.stringify({ data: { "replicated-storage": state } }),
      );
    t.after(() => Promise.all([setAddon(null), kubectl("delete", "pvc/mirrored", "--ignore-not-found")]));
    await setAddon("enabled");
    for (const { name } of lab.nodes)
      await lab.api.waitForCondition(nodes, name, "ReplicatedStorageReady", "False");
    await lab.api.apply(claim("mirrored", "8Mi", { storageClassName: "replicated" }));
    const status = await trivet("n1", "status");
    assert.match(status, new RegExp(`Node n2 cannot store replicated volumes: ${cause}`));
    assert.match(status, /cannot always fail over: The datastore needs 3 voters/);
    await waitFor("the event", async () =>
      new RegExp(`StorageUnavailable .*${cause}`).test(await kubectl("describe", "pvc", "mirrored")),
    );
  });

  test("a PVC without a class gets an empty volume that any user can fill up to its size", async () => {
    const parameters = { fsType: "xfs", enforcement: "image" };
    await lab.api.apply(
      {
        apiVersion: "storage.k8s.io/v1",
        kind: "StorageClass",
        metadata: { name: "xfs" },
        provisioner: "local.trivet.dev",
        volumeBindingMode: "WaitForFirstConsumer",
        allowVolumeExpansion: true,
        parameters,
      },
      claim("plain", "20Mi"),
      pod("plain", nobody),
      claim("xfs", "300Mi", { storageClassName: "xfs" }),
      pod("xfs", { ...nobody, fsGroup: 2000 }),
      claim("raw", "4Mi", { volumeMode: "Block" }),
      pod("raw", {}, raw),
    );
    await ready("plain", "xfs", "raw");
    volumeNames.push(...(await listVolumes()));
    assert.equal(
      await sh("plain", "ls -A /data; echo one > /data/file; head -c 20971520 /dev/zero > /data/big"),
      "",
    );
    await assert.rejects(
      sh("plain", "dd if=/dev/zero of=/data/big bs=1M count=21"),
      /No space left|quota exceeded/,
    );
    assert.equal(await sh("xfs", "touch /data/file; stat -c %g /data/file"), "2000\n");
    await sh("raw", "echo raw > /dev/data");
    assert.match(
      await kubectl("describe", "pvc", "plain"),
      /SizeEnforced .* The size of 20Mi is enforced by/,
    );
  });

  test("a snapshot of a volume in use is restored into a larger one, and a block volume is cloned", async () => {
    await sh("plain", "rm /data/big; echo two > /data/file");
    const spec = { source: { persistentVolumeClaimName: "plain" } };
    await lab.api.apply({
      apiVersion: "snapshot.storage.k8s.io/v1",
      kind: "VolumeSnapshot",
      metadata: { name: "moment" },
      spec,
    });
    await lab.api.waitFor(snapshots, "moment", "readyToUse", ({ status }) => status?.readyToUse);
    await sh("plain", "echo three > /data/file");
    const dataSource = { apiGroup: "snapshot.storage.k8s.io", kind: "VolumeSnapshot", name: "moment" };
    await lab.api.apply(
      claim("restored", "60Mi", { dataSource }),
      pod("restored", nobody),
      claim("twin", "4Mi", {
        volumeMode: "Block",
        dataSource: { kind: "PersistentVolumeClaim", name: "raw" },
      }),
      pod("twin", {}, raw),
    );
    await ready("restored", "twin");
    assert.equal(await sh("restored", "ls -A /data; cat /data/file"), "file\ntwo\n");
    assert.ok((await mebibytesOf("restored")) > 50);
    assert.equal(await sh("twin", "head -c 4 /dev/data"), "raw\n");
  });

  test("volumes expand online, or with the next pod if the kernel cannot expand a mounted ext4", async () => {
    await Promise.all([expand("xfs", "500Mi"), expand("raw", "8Mi"), expand("plain", "100Mi")]);
    await Promise.all([waitForCapacity("xfs", "500Mi"), waitForCapacity("raw", "8Mi")]);
    assert.ok((await mebibytesOf("xfs")) > 400);
    assert.equal(await sh("raw", "blockdev --getsize64 /dev/data"), `${8 << 20}\n`);
    const { status } = await lab.api.waitFor(
      persistentVolumeClaims,
      "plain",
      "an outcome",
      (each) =>
        (each.status.capacity?.["storage"] === "100Mi" ||
          JSON.stringify(each.status).includes("FileSystemResizePending")) &&
        each,
    );
    if (status.capacity?.["storage"] !== "100Mi") {
      await kubectl("delete", "pod", "plain");
      await lab.api.apply(pod("plain", nobody));
      await Promise.all([ready("plain"), waitForCapacity("plain", "100Mi")]);
    }
    assert.equal(
      await sh("plain", "head -c 104857600 /dev/zero > /data/big; rm /data/big; cat /data/file"),
      "three\n",
    );
  });

  test("a read-only file system is reported by event and in status, until its pod is replaced", async () => {
    const name = await volumeOf("plain");
    await lab.do("exec", worker, "--", "mount", "-o", "remount,ro", `/var/lib/trivet/storage/${name}/mount`);
    await lab.api.waitForCondition(persistentVolumeClaims, "plain", "VolumeReadOnly");
    await waitFor("the event", async () =>
      /Warning +VolumeReadOnly/.test(await kubectl("describe", "pod", "plain")),
    );
    assert.match(
      (await lab.exec("n1", "status")).stdout,
      /default\/plain has become read-only: on node "n2"/,
    );
    await kubectl("delete", "pod", "plain");
    await lab.api.apply(pod("plain", nobody));
    await ready("plain");
    await sh("plain", "touch /data/file");
    await lab.api.waitFor(
      persistentVolumeClaims,
      "plain",
      "the condition to be cleared",
      ({ status }) => !/ReadOnly/.test(JSON.stringify(status)),
    );
  });

  test("volumes keep their data after a power cut", async () => {
    await sh("plain", "echo four > /data/file; sync /data/file");
    await sh("raw", "sync /dev/data");
    await lab.do("kill", worker, "--power");
    await lab.do("start", worker);
    assert.equal(await waitFor("the pod", () => sh("plain", "cat /data/file")), "four\n");
    assert.equal(await waitFor("the pod", () => sh("raw", "head -c 4 /dev/data")), "raw\n");
  });

  test("deleted PVCs are undeleted with their data, also after a power cut", async () => {
    const volumes = await Promise.all(["plain", "raw"].map(volumeOf));
    await kubectl("delete", "pod,pvc", "plain", "raw", "--now");
    await Promise.all(volumes.map(waitForDeletion));
    await lab.do("kill", worker, "--power");
    await lab.do("start", worker);
    await waitFor("the trash", async () =>
      /default\/plain +100Mi +trashed: expires in 2[34]h/.test(await trivet("n1", "volumes")),
    );
    assert.match(
      await trivet("n1", "undelete", "pod,pvc", "plain", "raw", "--yes"),
      /its data is still on node n2, in the trash/,
    );
    await ready("plain", "raw");
    assert.equal(await sh("plain", "cat /data/file"), "four\n");
    assert.equal(await sh("raw", "head -c 4 /dev/data"), "raw\n");
    assert.match((await lab.exec("n1", "volumes", "purge", volumes[0]!, "--yes")).stderr, /not in the trash/);
    await kubectl("patch", "pv", ...volumes, "-p", "spec: {persistentVolumeReclaimPolicy: Delete}");
  });

  test("a disk that runs low loses its trash, and no pod", async () => {
    const volume = await volumeOf("xfs");
    await kubectl("delete", "pod,pvc", "xfs", "--now");
    await waitForDeletion(volume);
    const path = (await openLab()).pathOf(worker, `/var/lib/trivet/storage/${volume}`);
    const { bavail, bsize } = statfsSync(path);
    const threshold = `nodefs.available<${bavail * bsize + (200 << 20)}`;
    await kubectl("annotate", "node", worker, `trivet.dev/eviction-hard=${threshold}`);
    await waitFor("the purge", async () => !existsSync(path));
    await kubectl("annotate", "node", worker, "trivet.dev/eviction-hard-");
    assert.match(await trivet("n1", "undelete", "pvc/xfs", "--dry-run"), /its data cannot be restored/);
    // The power cuts of earlier tests can leave a TaintManagerEviction event, which is not the kubelet's.
    assert.doesNotMatch(await kubectl("get", "events"), /\bEvict|HasDiskPressure/);
  });

  test("purged PVCs leave nothing behind", async () => {
    await kubectl("delete", "pods,pvc,volumesnapshots", "--all");
    await lab.api.waitForDeletion(persistentVolumes, {});
    assert.match((await lab.exec("n1", "volumes", "purge", "--all")).stderr, /confirm with "--yes"/);
    assert.match(await trivet("n1", "volumes", "purge", "--all", "--yes"), /purged .* default\/plain/);
    assert.equal(readdirSync((await openLab()).pathOf(worker, "/var/lib/trivet/storage")).join(), "");
    assert.deepEqual(await loopDevices(), []);
  });

  test("kubelet and containerd crashes restart nothing and leak nothing", async () => {
    await runCrashTest({ node: worker, victims: ["agent", "containerd", "agent", "containerd"], pods: 6 });
  });

  test("a worker rejoins with its volumes, and an orphaned volume is adopted", async () => {
    await lab.api.apply(claim("kept", "8Mi"), pod("kept"));
    await ready("kept");
    await sh("kept", "echo precious >/data/file");
    const volume = await volumeOf("kept");
    const refusal = /--keep-volumes.*--discard-last-copy[^]*volume of PVC default\/kept/;
    assert.match((await lab.exec(worker, "reset", "--yes")).stderr, refusal);
    await trivet(worker, "reset", "--yes", "--keep-volumes");
    assert.match((await lab.exec("n1", "remove-node", worker)).stderr, refusal);
    await trivet("n1", "remove-node", worker, "--keep-volumes");
    assert.match(await trivet("n1", "volumes"), /default\/kept .* missing: the node is not in the cluster/);
    await kubectl("delete", "pod/kept", "--force", "--ignore-not-found");
    await kubectl("delete", "pvc/kept");
    await waitForDeletion(volume);
    await trivet(worker, "join", "--worker", await trivet("n1", "add-node", "--worker", "--format", "short"));
    await waitFor("the orphan in the status", async () =>
      (await trivet("n1", "status")).includes(`trivet volumes adopt ${worker}/${volume}`),
    );
    await trivet("n1", "volumes", "adopt", volume);
    await lab.api.apply(pod("kept"));
    await ready("kept");
    assert.match(await sh("kept", "cat /data/file"), /precious/);
    await kubectl("delete", "pod/kept", "pvc/kept", `pv/${volume}`, "--now");
    await trivet("n1", "volumes", "remove", volume, "--yes");
    assert.doesNotMatch(await trivet("n1", "volumes"), /kept/);
  });

  test(
    "reset lists the volumes that it deletes, and leaves no loop device",
    { skip: skipUnlessSlow },
    async () => {
      await lab.api.apply(
        claim("plain", "20Mi"),
        pod("plain"),
        claim("raw", "4Mi", { volumeMode: "Block" }),
        pod("raw", {}, raw),
      );
      await ready("plain", "raw");
      volumeNames.push(...(await listVolumes()));
      assert.equal((await loopDevices()).length, 2);
      assert.match((await lab.exec(worker, "reset")).stderr, /volume of PVC default\/plain/);
      const { code, stdout, stderr } = await lab.exec(worker, "reset", "--yes", "--discard-last-copy");
      assert.equal(code, 0, stderr);
      assert.match(stdout + stderr, /volume of PVC default\/raw \(4Mi\) is deleted/);
      assert.deepEqual(await loopDevices(), []);
      await lab.exec("n1", "remove-node", "--force", "--discard-last-copy", worker);
      await waitFor("the event", async () =>
        /VolumeNodeGone/.test(await kubectl("describe", "pvc", "plain")),
      );
    },
  );
});
