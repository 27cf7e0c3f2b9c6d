/**
 * Tests a node whose root is read-only, with image and manifest folders. The node runs in a mount namespace in which
 * only its data directory, /run and /tmp are writable. The test changes the folders from outside.
 */
import assert from "node:assert/strict";
import { once } from "node:events";
import { existsSync, mkdirSync, readFileSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { open } from "node:fs/promises";
import { join } from "node:path";
import { after, before, describe, test } from "node:test";
import { nodePaths } from "#cluster/state/paths.ts";
import { startProcess } from "#lib/host/subprocess.ts";
import type { ChildProcess } from "#lib/host/subprocess.ts";
import { ImageStore } from "#node/kubelet/images/image-store.ts";
import { imageWith } from "../harness/custom-image.ts";
import { Kubectl, realLauncher, must, run, skipUnlessSlow, waitFor } from "../harness/harness.ts";
import type { Outcome } from "../harness/harness.ts";

const dataDir = "/var/lib/trivet-appliance";
const files = "/var/lib/trivet-appliance-files";
const mountPoints = ["/var/lib/kubelet", "/var/lib/cni", "/var/log/pods", "/var/log/containers"];
const image = "example.com/app:1";

/** With "bind", a remount changes only this namespace's mount, and not the file system. It fails for a hidden mount. */
const makeRootReadOnly = `for point in $(findmnt --list --noheadings --output TARGET | grep -Ev '^/(proc|sys|dev|run)(/|$)'); do
    mount -o remount,bind,ro "$point" 2>/dev/null || true
  done
  for path in ${dataDir} /tmp; do mount --bind $path $path; mount -o remount,bind,rw $path; done
  echo ready; exec sleep infinity`;

const application = `apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: data}
spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 64Mi}}}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: app}
spec:
  selector: {matchLabels: {app: app}}
  template:
    metadata: {labels: {app: app}}
    spec:
      terminationGracePeriodSeconds: 1
      volumes: [{name: data, persistentVolumeClaim: {claimName: data}}, {name: scratch, emptyDir: {}}]
      containers:
        - name: app
          image: ${image}
          command: [sh, -c, "echo start >>/data/starts; cat /data/starts; sleep 3600"]
          ports: [{containerPort: 80, hostPort: 8099}]
          volumeMounts: [{name: data, mountPath: /data}, {name: scratch, mountPath: /scratch, subPath: a}]
`;

describe("an appliance", { skip: skipUnlessSlow }, () => {
  const kubectl = new Kubectl(join(dataDir, "kubeconfig"));
  let holder: ChildProcess | undefined;
  const inside = (...argv: string[]): Promise<Outcome> =>
    run("nsenter", [`--target=${holder?.pid}`, "--mount", "env", `TRIVET_DATA_DIR=${dataDir}`, ...argv]);
  async function trivet(...args: string[]): Promise<string> {
    const { code, stdout, stderr } = await inside(realLauncher, ...args);
    assert.equal(code, 0, stdout + stderr);
    assert.doesNotMatch(stdout + stderr, /EROFS|read-only file system/i);
    return stdout;
  }
  const up = () => trivet("up", `--image-dir=${files}/images`, `--manifest-dir=${files}/manifests`);
  const waitForLog = (text: string) =>
    waitFor("the pod's log", async () => (await kubectl.ok(["logs", "deployment/app"])) === text);
  async function importedAtMs(): Promise<number | undefined> {
    using store = new ImageStore(nodePaths(dataDir).containerdSocket);
    return (await store.records()).find(({ name }) => name === image)?.updatedAtMs;
  }
  /** Returns once the node has handled its folders in their current state. */
  async function awaitPass(name: string): Promise<void> {
    writeFileSync(
      `${files}/manifests/${name}.yaml`,
      `{apiVersion: v1, kind: ConfigMap, metadata: {name: ${name}}}\n`,
    );
    await waitFor(`ConfigMap ${name}`, () => kubectl.ok(["get", "configmap", name]));
  }

  before(async () => {
    for (const path of [dataDir, `${files}/images`, `${files}/manifests`])
      mkdirSync(path, { recursive: true, mode: 0o700 });
    writeFileSync(`${files}/images/app.tar`, await imageWith(image, {}, "root:x:0:0::/:/bin/sh\n"));
    writeFileSync(`${files}/manifests/app.yaml`, application);
    await must(realLauncher, ["--compile"]);
    const child = await startProcess("unshare", ["--mount", "sh", "-ec", makeRootReadOnly], {
      stdio: ["ignore", "pipe", "inherit"],
    });
    holder = child;
    await once(child.stdout, "readable");
    assert.equal(String(child.stdout.read()), "ready\n");
    for (const path of ["/", "/var/lib", "/var/log", "/etc", "/opt/cni", "/usr/local/bin", realLauncher])
      assert.equal((await inside("test", "-w", path)).code, 1, `${path} is writable`);
  });

  after(async () => {
    await inside(realLauncher, "reset", "--yes");
    holder?.kill();
    for (const path of [dataDir, files]) rmSync(path, { recursive: true, force: true });
  });

  test("up names a read-only data directory and missing mount points", async () => {
    assert.match(
      (await inside(realLauncher, "up", "--data-dir", files)).stderr,
      /is on a read-only file system/,
    );
    rmSync("/var/lib/cni", { recursive: true, force: true });
    assert.match((await inside(realLauncher, "up")).stderr, /"mkdir -p [^"]*\/var\/lib\/cni/);
    assert.ok(!existsSync(join(dataDir, "node.json")));
    for (const path of mountPoints) mkdirSync(path, { recursive: true });
  });

  test("the node runs a pod with a volume from its folders", async () => {
    await up();
    await waitForLog("start\n");
    assert.match((await inside("sh", "-c", "cat /var/log/containers/app-*")).stdout, /start/);
  });

  test("status names bad files until they are gone, and no change of a file deletes anything", async () => {
    const importedAt = await importedAtMs();
    writeFileSync(`${files}/images/cut.tar`, readFileSync(`${files}/images/app.tar`).subarray(0, 5000));
    renameSync(`${files}/images/app.tar`, `${files}/images/renamed.tar`);
    writeFileSync(`${files}/manifests/app.yaml`, "");
    await using stalled = await open(`${files}/manifests/half.yaml`, "w", 0o644);
    await stalled.write("{apiVersion: v1, kind: ConfigMap, metadata: {name: half}}");
    await awaitPass("first");
    await waitFor("the warnings", async () => /cut\.tar: failed to import/.test(await trivet("status")));
    await waitFor("the open file's warning", async () => /half\.yaml: waiting/.test(await trivet("status")));
    assert.equal(await kubectl.ok(["get", "configmap", "half", "--ignore-not-found"]), "");
    await stalled.close();
    await waitFor("the closed file", () => kubectl.ok(["get", "configmap", "half"]));
    for (const path of ["images/cut.tar", "manifests/app.yaml"]) rmSync(join(files, path));
    await waitFor("no warning", async () => !(await trivet("status")).includes(files));
    await kubectl.ok(["get", "deployment/app", "pvc/data"]);
    assert.equal(await importedAtMs(), importedAt);
  });

  test("a restart keeps the pod, a shutdown keeps its data, and neither imports the archive again", async () => {
    const importedAt = await importedAtMs();
    await trivet("restart");
    await waitForLog("start\n");
    await trivet("shutdown");
    assert.doesNotMatch((await inside("cat", "/proc/self/mountinfo")).stdout, /host-paths/);
    await up();
    await waitFor("the second start", async () =>
      (await kubectl.ok(["logs", "--selector=app"])).includes("start\nstart\n"),
    );
    await awaitPass("second");
    assert.equal(await importedAtMs(), importedAt);
  });

  test("a changed archive is imported", async () => {
    const importedAt = await importedAtMs();
    writeFileSync(`${files}/images/renamed.tar`, await imageWith(image, {}, "root:x:0:0::/tmp:/bin/sh\n"));
    await waitFor("the new image", async () => (await importedAtMs()) !== importedAt);
  });

  test("the node has tried no write outside its data directory, and reset leaves nothing", async () => {
    assert.doesNotMatch(readFileSync(join(dataDir, "trivet.log"), "utf8"), /EROFS|read-only file system/i);
    await trivet("reset", "--yes");
    assert.equal((await inside("ls", "-A", dataDir)).stdout, "");
    assert.doesNotMatch((await inside("cat", "/proc/self/mountinfo")).stdout, /host-paths/);
  });
});
