/**
 * Tests how Trivet's kubelet handles CSI driver failures, its own restarts, hung file systems and local block devices.
 * `csi.test.ts` runs each case with its own namespace and test driver.
 */
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { existsSync } from "node:fs";
import { mkdir, readFile, readdir, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { VolumeLayout } from "#node/volumes/layout.ts";
import { isMounted, mountsBelow } from "#node/volumes/mounts.ts";
import { pods } from "#kube/kinds/resources.ts";
import { must, root, waitFor } from "../../harness/harness.ts";
import { imageBytes, rpcError } from "./driver.ts";
import { waitForCalls, methodsOf } from "./fixture.ts";
import type { VolumeFixture } from "./fixture.ts";
import { anywhere, device } from "./scenarios.ts";

type Cases = Record<string, (fixture: VolumeFixture) => Promise<void>>;

const hang = () => new Promise(() => undefined);

export const concurrentCases: Cases = {
  async "a hung call blocks neither other volumes nor its pod's deletion, and its effects are undone"(
    fixture,
  ) {
    await fixture.open({});
    const first = await fixture.driver();
    first.faults.set("NodeStageVolume", ({ volumeId }, proceed) =>
      proceed().then(() => (volumeId.endsWith("stuck") ? hang() : {})),
    );
    await fixture.create("stuck", await fixture.claim("stuck"));
    await waitForCalls(first, "Stage");
    const claim = await fixture.claim("fine");
    await Promise.all([fixture.start("one", claim), fixture.start("two", claim), fixture.remove("stuck")]);
    assert.deepEqual(methodsOf(first), ["Stage", "Stage", "Publish", "Publish"]);
    await first.close();
    const second = await fixture.driver();
    await waitForCalls(second, "Unstage");
    assert.equal(second.calls[0]?.request.volumeId, `${fixture.name}-stuck`);
    for (const pod of ["one", "two"]) await fixture.remove(pod);
    await waitForCalls(second, "Unstage", 2);
    assert.deepEqual(methodsOf(second), ["Unstage", "Unpublish", "Unpublish", "Unstage"]);
    assert.deepEqual([...first.violations, ...second.violations], []);
  },

  async "a driver with seLinuxMount receives the pod's label for a ReadWriteOncePod volume"(fixture) {
    await fixture.open({ seLinuxMount: true });
    const driver = await fixture.driver();
    const securityContext = { seLinuxOptions: { level: "s0:c1,c2" } };
    const flagsFor = async (name: string, mode: string) => {
      const claim = await fixture.claim(name, { accessModes: [mode], mountOptions: ["noatime"] });
      await fixture.start(name, claim, { securityContext });
      const calls = driver.calls.filter(
        ({ method, request }) => /^Node(Stage|Publish)/.test(method) && request.volumeId === claim,
      );
      await fixture.remove(name);
      return calls.map(({ request }) => request.volumeCapability.mount?.mountFlags);
    };
    const labelled = ["noatime", 'context="system_u:object_r:container_file_t:s0:c1,c2"'];
    assert.deepEqual(
      await Promise.all([flagsFor("own", "ReadWriteOncePod"), flagsFor("any", "ReadWriteOnce")]),
      [
        [labelled, labelled],
        [["noatime"], ["noatime"]],
      ],
    );
    const stages = join(fixture.kubeletDir, "plugins/kubernetes.io/csi", fixture.name);
    await waitFor("both are unstaged", async () => (await readdir(stages)).length === 0);
  },

  async "a read-only inline volume stays read-only if its driver ignores the flag"(fixture) {
    await fixture.open({ volumeLifecycleModes: ["Ephemeral"] });
    const driver = await fixture.driver();
    driver.faults.set("NodePublishVolume", (request, proceed) => {
      request.readonly = false;
      return proceed();
    });
    await fixture.start("reader", { csi: { driver: fixture.name, readOnly: true } });
    assert.match(await fixture.sh("reader", "touch /data/x"), /Read-only file system/);
    await fixture.remove("reader");
  },

  async "a driver that falsely reports success starts no pod on the node's disk, and loses no data"(fixture) {
    await fixture.open({});
    const driver = await fixture.driver();
    driver.faults.set("NodePublishVolume", () => ({})).set("NodeUnpublishVolume", () => ({}));
    await fixture.create("db", await fixture.claim("a"));
    await fixture.event("db", /NodePublishVolume has succeeded, but .* does not exist/);
    driver.faults.delete("NodePublishVolume");
    await fixture.running("db");
    await fixture.sh("db", "echo precious > /data/file");
    await fixture.client.delete(pods, fixture.name, "db");
    await waitForCalls(driver, "Unpublish", 2);
    assert.ok((await fixture.pod("db")).metadata.deletionTimestamp);
    driver.faults.clear();
    await fixture.remove("db");
    await waitForCalls(driver, "Unstage");
    assert.equal(await readFile(join(fixture.storeDir, `${fixture.name}-a/file`), "utf8"), "precious\n");
    assert.deepEqual(driver.violations, []);
  },

  async "a file system that hangs keeps only its own containers from starting"(fixture) {
    await fixture.open({ volumeLifecycleModes: ["Ephemeral"] });
    const driver = await fixture.driver();
    // This FUSE server never responds.
    const script = `exec 3<>/dev/fuse; mount -i -t fuse -o fd=3,rootmode=40000,user_id=0,group_id=0 mute "$0"; exec sleep 3600`;
    const servers: ReturnType<typeof spawn>[] = [];
    fixture.stack.defer(() => servers.forEach((each) => each.kill("SIGKILL")));
    driver.faults.set("NodePublishVolume", async ({ targetPath, volumeContext }, proceed) => {
      if (!volumeContext["mute"]) return proceed();
      await mkdir(targetPath);
      servers.push(spawn("sh", ["-ec", script, targetPath], { stdio: "ignore" }));
      await waitFor("the mount", () => isMounted(targetPath));
      return;
    });
    driver.faults.set("NodeUnpublishVolume", ({ targetPath }) =>
      must("umount", ["-cil", targetPath]).then(() => ({})),
    );
    // Use more hung volumes than there are threads in the file I/O pool.
    const names = ["a", "b", "c", "d", "e"];
    const hungVolume = { csi: { driver: fixture.name, volumeAttributes: { mute: "yes" } } };
    const volumes = names.map((name) => ({ name, ...hungVolume }));
    const containers = names.map((name) => ({ volumeMounts: [{ name, mountPath: "/data", subPath: "x" }] }));
    for (const [index, name] of names.entries())
      await fixture.create(name, {}, { volumes: [volumes[index]!] }, containers[index]);
    await waitForCalls(driver, "Publish", names.length);
    await fixture.start(
      "fine",
      { csi: { driver: fixture.name } },
      {},
      { volumeMounts: [{ name: "data", mountPath: "/data", subPath: "x" }] },
    );
    assert.equal(await fixture.sh("fine", "touch /data/y; ls /data"), "y");
    await fixture.event("a", /the file system at .* is not responding/);
    await Promise.all([...names, "fine"].map((name) => fixture.remove(name)));
  },

  async "a pod is rejected when its driver reaches the attach limit, and the node's limit is updated"(
    fixture,
  ) {
    await fixture.open({ attachRequired: true, nodeAllocatableUpdatePeriodSeconds: 3600 });
    fixture.attach({ attached: false, attachError: { message: "full", errorCode: 8 } });
    const info = { maxVolumesPerNode: 5 };
    await fixture.driver({ info });
    info.maxVolumesPerNode = 2;
    await fixture.create("db", await fixture.claim("a"));
    await waitFor(
      "the rejection",
      async () => (await fixture.pod("db")).status?.reason === "VolumeAttachmentLimitExceeded",
    );
    assert.deepEqual((await fixture.registration())?.allocatable, { count: 2 });
    await waitFor("the volume is not in use", async () => (await fixture.inUse()).length === 0);
  },

  async "tokens are passed in secrets if the driver requests it"(fixture) {
    await fixture.open({
      volumeLifecycleModes: ["Ephemeral"],
      tokenRequests: [{ audience: "vault" }],
      serviceAccountTokenInSecrets: true,
    });
    const driver = await fixture.driver();
    await fixture.start("app", { csi: { driver: fixture.name } });
    const { secrets, volumeContext } = driver.calls[0]!.request;
    assert.match(secrets["csi.storage.k8s.io/serviceAccount.tokens"]!, /^\{"vault":\{"token":"eyJ/);
    assert.deepEqual(volumeContext, {});
    await fixture.remove("app");
  },

  async "a driver is polled for the node's volume limit"(fixture) {
    await fixture.open({ nodeAllocatableUpdatePeriodSeconds: 10 });
    const info = { maxVolumesPerNode: 5 };
    await fixture.driver({ info });
    info.maxVolumesPerNode = 3;
    await waitFor("the new limit", async () => (await fixture.registration())?.allocatable?.count === 3);
  },

  async "a local device is formatted only if it is empty, and a block volume is passed unchanged"(fixture) {
    await fixture.open();
    await mkdir(fixture.storeDir, { recursive: true });
    const claimOf = async (name: string, content: Buffer, more = {}) => {
      await writeFile(join(fixture.storeDir, name), Buffer.concat([content], imageBytes));
      const path = (await must("losetup", ["--find", "--show", join(fixture.storeDir, name)])).trim();
      return fixture.claim(name, { csi: null, local: { path }, nodeAffinity: anywhere, ...more });
    };
    const table = Buffer.alloc(512);
    table.write("0000000083000000000800000008000000", 446, "hex");
    table.write("55aa", 510, "hex");
    await fixture.create("parted", await claimOf("parted", table));
    await fixture.start("raw", await claimOf("raw", Buffer.from("raw"), { volumeMode: "Block" }), {}, device);
    assert.equal(await fixture.sh("raw", "head -c 3 /dev/data"), "raw");
    const claim = await claimOf("empty", Buffer.alloc(0), { mountOptions: ["noexec"] });
    await fixture.start("first", claim);
    assert.match(
      await fixture.sh("first", "echo kept > /data/file; grep /data /proc/mounts"),
      / ext4 .*noexec/,
    );
    await fixture.remove("first");
    const staged = join(fixture.kubeletDir, "plugins/kubernetes.io/local-volume/mounts", claim);
    await waitFor("the device is unmounted", () => !existsSync(staged));
    await fixture.start("second", { persistentVolumeClaim: { claimName: claim, readOnly: true } });
    assert.equal(
      await fixture.sh("second", "cat /data/file; touch /data/file"),
      "kept\ntouch: /data/file: Read-only file system",
    );
    await fixture.event(
      "parted",
      /MountDevice failed .* it already contains unknown data, probably partitions/,
    );
    await Promise.all(["parted", "raw", "second"].map((name) => fixture.remove(name)));
    await waitFor("the device is unmounted", () => !existsSync(staged));
  },

  async "a driver in a pod, with the mounts of real drivers' manifests, serves other pods"(fixture) {
    await fixture.open({});
    const { name, kubeletDir, storeDir } = fixture;
    await mkdir(storeDir, { recursive: true });
    // The host's file system replaces the driver's image.
    const staging = `plugins/kubernetes.io/csi/${name}`;
    const shared = ["pods", staging, `plugins/${name}`, "plugins_registry"].map((each) =>
      join(kubeletDir, each),
    );
    const paths = ["/", ...shared, storeDir];
    const volumes = paths.map((path, index) => ({
      name: `v${index}`,
      hostPath: { path, type: path.endsWith(name) ? "DirectoryOrCreate" : "Directory" },
    }));
    const volumeMounts = paths.map((path, index) => ({
      name: `v${index}`,
      mountPath: join("/host", path),
      mountPropagation: shared.includes(path) ? "Bidirectional" : "None",
    }));
    const program = [
      process.execPath,
      `${root}/e2e/storage/csi/driver.ts`,
      JSON.stringify({ name, kubeletDir, storeDir }),
    ];
    const env = [{ name: "NODE_COMPILE_CACHE", value: process.env["NODE_COMPILE_CACHE"] ?? "" }];
    const container = {
      command: ["chroot", "/host", ...program],
      env,
      volumeMounts,
      securityContext: { privileged: true },
    };
    await fixture.create("db", await fixture.claim("a"));
    await fixture.start(
      "driver",
      {},
      { volumes, hostPID: true, terminationGracePeriodSeconds: 30 },
      container,
    );
    // The second pod checks that the driver's directories still work after their last volume was cleaned up.
    for (const pod of ["db", "next"]) {
      await (pod === "db" ? fixture.running(pod) : fixture.start(pod, `${name}-a`));
      await fixture.sh(pod, `echo ${pod} > /data/file`);
      assert.equal(await readFile(join(storeDir, `${name}-a/file`), "utf8"), `${pod}\n`);
      await fixture.remove(pod);
      await waitFor(
        "the volume is unstaged",
        async () => (await readdir(join(kubeletDir, staging))).length === 0,
      );
    }
    await fixture.remove("driver");
    await waitFor("the deregistration", async () => !(await fixture.registration()));
  },
};

/** These cases restart the kubelet, so they cannot run concurrently. */
export const serialCases: Cases = {
  async "a restarted kubelet keeps existing mounts, restores missing mounts and removes orphaned mounts"(
    fixture,
  ) {
    await fixture.open({ attachRequired: true });
    fixture.attach();
    const driver = await fixture.driver();
    const names = ["kept", "rebooted", "deleted"];
    for (const name of names) await fixture.create(name, await fixture.claim(name));
    const before = await Promise.all(names.map((name) => fixture.running(name)));
    const targetOf = (name: string) =>
      driver.calls.findLast(({ request }) => request.volumeId.endsWith(name))!.request.targetPath;
    driver.faults.set("NodePublishVolume", (_, proceed) =>
      proceed().then(() => Promise.reject(rpcError(4, "late"))),
    );
    await fixture.create("uncertain", await fixture.claim("uncertain"));
    await fixture.event("uncertain", /DeadlineExceeded/);
    await fixture.node.withoutAgent(async () => {
      await must("umount", [targetOf("rebooted")]);
      for (const name of ["deleted", "uncertain"])
        await fixture.client.delete(pods, fixture.name, name, { gracePeriodSeconds: 0 });
      driver.faults.clear();
      driver.calls.length = 0;
    });
    await waitFor("two volumes are in use", async () => (await fixture.inUse()).length === 2);
    await waitForCalls(driver, "Publish");
    const calls = Object.groupBy(driver.calls, ({ request }) =>
      request.volumeId.replace(`${fixture.name}-`, ""),
    );
    assert.deepEqual(
      Object.fromEntries(
        Object.entries(calls).map(([name, each]) => [name, methodsOf({ ...driver, calls: each! }).join()]),
      ),
      { rebooted: "Stage,Publish", deleted: "Unpublish,Unstage", uncertain: "Unpublish,Unstage" },
    );
    assert.deepEqual(
      (await fixture.pod("kept")).status?.containerStatuses,
      before[0]?.status?.containerStatuses,
    );
    for (const name of ["kept", "rebooted"]) await fixture.remove(name);
    await waitFor("no volume is in use", async () => (await fixture.inUse()).length === 0);
    assert.deepEqual(driver.violations, []);
  },

  async "a restarted kubelet completes a partially created emptyDir"(fixture) {
    await fixture.open();
    await fixture.node.withoutAgent(async () => {
      const { metadata } = await fixture.create(
        "app",
        { emptyDir: {} },
        { securityContext: { fsGroup: 77 } },
      );
      const parent = join(
        fixture.node.directory,
        "agent/pods",
        metadata.uid!,
        "volumes/kubernetes.io~empty-dir",
      );
      await mkdir(parent, { recursive: true });
      await mkdir(join(parent, "data"), 0);
    });
    await fixture.running("app");
    assert.equal(await fixture.sh("app", "stat -c '%g %a' /data"), "77 2777");
    await fixture.remove("app");
  },

  async "no files or mounts are left behind"({ kubeletDir, node }) {
    const layout = new VolumeLayout(kubeletDir, node.directory);
    const leftovers = async () => [
      ...(await readdir(join(node.directory, "agent/volumes"))),
      ...(await readdir(join(kubeletDir, "pods"))),
      ...(await layout.prunePermanent().then(() => readdir(join(kubeletDir, "plugins")))).filter(
        (name) => name === "kubernetes.io",
      ),
      ...(await mountsBelow(kubeletDir)).filter((point) => point !== kubeletDir),
    ];
    await waitFor(
      "the cleanup",
      async () => (await leftovers()).length === 0 || Promise.reject(new Error((await leftovers()).join())),
    );
  },
};
